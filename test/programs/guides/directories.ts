/** A default backup target, and a second server to move the directory to. */
import { installRestic } from './lib/bucket.ts';
import type { Guide } from './lib/guide.ts';
import { prepareShop } from './lib/shop.ts';

export const guide: Guide = {
  page: 'docs/guides/data/directories.md',
  servers: 2,
  async prepare(scene) {
    await prepareShop(scene, '');
    await installRestic(scene);
    await scene.createCluster(1);
    await scene.sh(`
      swarmd node add ssh://root@server2
      mkdir ${scene.bed.directory}/backups
      swarmd backup-target create --default offsite ${scene.bed.directory}/backups`);
  },
  reads: /select item/,
};
