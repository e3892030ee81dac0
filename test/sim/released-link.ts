/** The link to the managers of release 0.1.0, from the git history, for simulated workers that have not been upgraded. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { ManagerLink } from '../../src/worker/connection/manager-link.ts';
import { projectFolder } from '../../tools/imports/check.ts';
import { RELEASE_COMMIT } from '../support/needs.ts';

const FILES = ['manager-link.ts', 'session.ts', 'session-watch.ts'];

/** Loads its files. Their other imports lead to today's modules, so that both sides share one error class. */
export async function releasedLink(): Promise<typeof ManagerLink> {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-link-'));
  const resolve = (_match: string, path: string): string =>
    `from '${FILES.includes(path.slice(2)) ? path : pathToFileURL(join(projectFolder, 'src/worker', path)).href}'`;
  try {
    writeFileSync(join(directory, 'package.json'), '{"type":"module"}');
    for (const file of FILES) {
      const source = execFileSync('git', ['show', `${RELEASE_COMMIT}:src/worker/${file}`], {
        cwd: projectFolder,
        encoding: 'utf8',
      });
      writeFileSync(join(directory, file), source.replaceAll(/from '(\.[^']+)'/g, resolve));
    }
    const url = pathToFileURL(join(directory, 'manager-link.ts')).href;
    return ((await import(url)) as { readonly ManagerLink: typeof ManagerLink }).ManagerLink;
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}
