/** The guide starts with an empty directory, and needs a second server to move the database to. */
import { installRestic } from './lib/bucket.ts';
import type { Guide } from './lib/guide.ts';
import { prepareShop } from './lib/shop.ts';

export const guide: Guide = {
  page: 'docs/essentials/database.md',
  servers: 2,
  prepare: async (scene) => {
    await prepareShop(scene);
    await scene.sh('rm .env compose.yaml');
    await installRestic(scene);
    await scene.createCluster(1);
  },
  // It joins late, so that the data begins on server1.
  before: { 'swarmd down': (scene) => scene.sh('swarmd node add ssh://root@server2') },
};
