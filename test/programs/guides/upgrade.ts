/**
 * This only imitates an upgrade: "0.3.0" is today's executable with another version number. It checks the
 * page's commands and the restarts. The feature level never rises and no old data is read, so the page's
 * "up to date" says nothing about a real 0.3.0. test/e2e/upgrade.test.ts runs a real release.
 */
import { join } from 'node:path';
import { copyWithVersion } from '../../e2e/lib/ssh-hosts.ts';
import { builtBinary } from '../../support/swarmd-command.ts';
import type { Guide } from './lib/guide.ts';
import { prepareShop } from './lib/shop.ts';

export const guide: Guide = {
  page: 'docs/essentials/upgrade.md',
  servers: 3,
  prepare: async (scene) => {
    await prepareShop(scene);
    copyWithVersion(join(scene.on('server1').home, 'swarmd-linux-x64'), '0.3.0');
    await scene.createCluster();
    await scene.sh(`swarmd up; cd; cp ${builtBinary()} swarmd-linux-x64`);
  },
  values: { '0.4.0': (scene) => scene.sh(`${builtBinary()} --version | cut -d' ' -f2`) },
};
