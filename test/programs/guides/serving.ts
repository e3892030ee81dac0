/** The cluster's CA stands in for Let's Encrypt. git.ts runs `stack hook`. */
import type { Guide } from './lib/guide.ts';
import { addRoutedNames } from './lib/tls.ts';

export const guide: Guide = {
  page: 'docs/guides/dashboard/serving.md',
  servers: 1,
  async prepare(scene) {
    await scene.createCluster();
  },
  before: { 'route settings': (scene) => addRoutedNames(scene, ['swarmd.example.com']) },
  reads: /route settings|swarmd info/,
};
