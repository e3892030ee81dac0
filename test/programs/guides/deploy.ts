/** The page writes the project's files itself. The laptop gets a copy of them. */
import type { Guide } from './lib/guide.ts';
import { prepareShop } from './lib/shop.ts';

export const guide: Guide = {
  page: 'docs/essentials/deploy.md',
  servers: 1,
  laptop: true,
  async prepare(scene) {
    await prepareShop(scene, '');
    await scene.createCluster();
  },
  before: { 'context create': (scene) => scene.on('laptop').sh('ssh server1 tar c shop | tar x; cd shop') },
  reads: /pg_isready/,
};
