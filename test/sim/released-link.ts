/** The link to the managers of release 0.1.0, from the git history, for simulated workers that have not been upgraded. */
import { cpSync, mkdtempDisposableSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ManagerLink, ManagerLinkDependencies } from '../../src/worker/connection/manager-link.ts';
import { importFrom, releaseTree } from '../support/release.ts';

/** Loads it from a copy of the release that uses today's error class, so that both sides recognize each other's errors. */
export async function releasedLink(): Promise<typeof ManagerLink> {
  using copy = mkdtempDisposableSync(join(tmpdir(), 'swarmd-link-'));
  for (const name of [
    'package.json',
    'src/base',
    'src/model',
    'src/pki',
    'src/rpc',
    'src/system',
    'src/worker',
  ])
    cpSync(join(releaseTree('0.1.0'), name), join(copy.path, name), { recursive: true });
  symlinkSync(join(releaseTree('0.1.0'), 'node_modules'), join(copy.path, 'node_modules'));
  const errors = new URL('../../src/base/errors.ts', import.meta.url).href;
  writeFileSync(join(copy.path, 'src/base/errors.ts'), `export * from '${errors}';`);
  const { ManagerLink: Released } = await importFrom<{ ManagerLink: ReleasedClass }>(
    copy.path,
    'src/worker/manager-link.ts',
  );
  return class extends Released {
    constructor(dependencies: ManagerLinkDependencies, addresses: readonly string[]) {
      super(withReleasedNames(dependencies), addresses);
    }

    override get isResponsive(): boolean {
      return this.isHeard;
    }
  };
}

type ReleasedClass = new (
  dependencies: object,
  addresses: readonly string[],
) => ManagerLink & { isHeard: boolean };

/** Adds the names by which the release knows the same dependencies. */
function withReleasedNames(dependencies: ManagerLinkDependencies): object {
  const { openKeepalive, onPartitioned } = dependencies;
  const openWatch =
    openKeepalive &&
    (async (address: string, token: string, signal: AbortSignal) => {
      const connection = await openKeepalive(address, token, signal);
      return { ...connection, ask: connection.ping };
    });
  return { ...dependencies, openWatch, onCutOff: onPartitioned };
}
