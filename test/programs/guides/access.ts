/** The shop runs on server1, and Ann's laptop has its files with a newer image. */
import type { Guide } from './lib/guide.ts';
import { prepareShop, SHOP_FILE } from './lib/shop.ts';

export const guide: Guide = {
  page: 'docs/essentials/access.md',
  servers: 1,
  laptop: true,
  prepare: async (scene) => {
    await prepareShop(scene);
    await scene.createCluster();
    await scene.sh('swarmd up');
    await scene.on('laptop').write('.env', await scene.sh('cat .env'));
    await scene.on('laptop').write('compose.yaml', SHOP_FILE.replace('shop:1.0', 'shop:1.1'));
  },
  before: {
    'context create': (scene) => scene.on('laptop').write('ann.token', `${scene.printed(/(SWMAPI-\S+)/)}\n`),
  },
};
