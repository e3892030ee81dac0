/** Three versions of the shop with a program `migrate`, which fails in the last. */
import type { Guide } from './lib/guide.ts';
import { makeScriptImage, prepareShop, serving } from './lib/shop.ts';

const MIGRATIONS = {
  '2.0': 'echo migrated to 2.0',
  '2.1': 'echo migrated to 2.1',
  '2.2': `echo 'error: column "price" already exists' >&2; exit 1`,
};

export const guide: Guide = {
  page: 'docs/guides/workloads/dependencies.md',
  servers: 1,
  async prepare(scene) {
    for (const [version, script] of Object.entries(MIGRATIONS))
      await makeScriptImage(
        scene.on('server1'),
        `registry.example.com/shop:${version}`,
        serving(`Shop ${version}`),
        [{ kind: 'text', path: 'bin/migrate', text: `#!/bin/sh\n${script}\n`, mode: 0o755 }],
      );
    await prepareShop(scene, '');
    await scene.createCluster();
  },
};
