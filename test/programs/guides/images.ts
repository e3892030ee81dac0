/** The page writes the project's files itself. Only the base image is in a registry. */
import type { Guide } from './lib/guide.ts';
import { makeScriptImage, prepareShop } from './lib/shop.ts';

export const guide: Guide = {
  page: 'docs/guides/images.md',
  servers: 2,
  async prepare(scene) {
    await makeScriptImage(scene.on('server1'), 'busybox:1.37', 'sh');
    await prepareShop(scene, '');
    await scene.createCluster(1);
    await scene.sh('swarmd node add ssh://root@server2');
  },
};
