/** Root file systems from Debian and environments from conda-forge. Both are kept between runs. */
import { hash } from 'node:crypto';
import { existsSync, mkdirSync, renameSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { execChecked } from '../e2e/lib/processes.ts';

export const CACHE = process.env['SWARMD_CI_CACHE'] || join(homedir(), '.cache/swarmd-ci');

/** Returns a tar archive for `docker import`. `hooks` are mmdebstrap's customize hooks. */
export async function debianArchive(suite: string, packages: string, hooks: string[] = []): Promise<string> {
  const archive = join(CACHE, `${suite}-${hash('sha256', packages + hooks.join()).slice(0, 12)}.tar`);
  if (existsSync(archive)) return archive;
  mkdirSync(CACHE, { recursive: true });
  const flags = [
    ...['--variant=apt', '--format=tar', `--include=${packages}`],
    ...[...hooks, 'rm "$1/etc/apt/sources.list"'].map((hook) => `--customize-hook=${hook}`),
  ];
  await execChecked(['mmdebstrap', ...flags, suite, `${archive}.partial`], { timeoutMs: 2_400_000 });
  renameSync(`${archive}.partial`, archive);
  return archive;
}

/** Installs a package into `prefix`, unless an earlier run has. */
export async function condaPrefix(prefix: string, ...args: string[]): Promise<string> {
  const create = ['micromamba', 'create', '-y', '-p', prefix, '--override-channels', '-c', 'conda-forge'];
  if (!existsSync(join(prefix, 'conda-meta')))
    await execChecked([...create, ...args], { timeoutMs: 900_000 });
  return prefix;
}
