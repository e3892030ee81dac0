/** The page writes the project's files itself. The commands for git are not run here; git.ts follows a repository. */
import type { Guide } from './lib/guide.ts';
import { prepareShop } from './lib/shop.ts';

export const guide: Guide = {
  page: 'docs/guides/environments.md',
  servers: 1,
  async prepare(scene) {
    await prepareShop(scene, '');
    await scene.createCluster();
  },
};
