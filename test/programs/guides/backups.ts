/** The guide starts with a running shop and an empty bucket. */
import { BUCKET_VALUES, startBucket, waitForBackup } from './lib/bucket.ts';
import type { Guide } from './lib/guide.ts';
import { prepareShop } from './lib/shop.ts';

export const guide: Guide = {
  page: 'docs/essentials/backups.md',
  servers: 1,
  prepare: async (scene) => {
    await startBucket(scene);
    await prepareShop(scene);
    await scene.createCluster();
    await scene.sh('swarmd up; cd');
  },
  before: { 'swarmd volume ls': (scene) => waitForBackup(scene, 'shop_data') },
  values: { ...BUCKET_VALUES, YOUR_KEY_ID: 'test-access-key', YOUR_SECRET_KEY: 'test-secret-key' },
  reads: /^swarmd backup-target ls/,
};
