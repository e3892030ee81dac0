/** The page writes the project's files itself. */
import type { Guide } from './lib/guide.ts';
import { prepareShop } from './lib/shop.ts';

export const guide: Guide = {
  page: 'docs/guides/workloads/variables.md',
  servers: 1,
  async prepare(scene) {
    await prepareShop(scene, '');
    await scene.createCluster();
  },
};
