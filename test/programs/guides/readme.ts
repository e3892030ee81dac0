/** The first screen of the README. */
import type { Guide } from './lib/guide.ts';
import { makeScriptImage, prepareShop, serving } from './lib/shop.ts';

export const guide: Guide = {
  page: 'README.md',
  servers: 1,
  async prepare(scene) {
    await makeScriptImage(scene.on('server1'), 'nginx:1.29', serving('Welcome'));
    await prepareShop(scene, '');
    await scene.createCluster();
  },
};
