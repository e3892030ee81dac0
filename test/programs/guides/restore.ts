/** A shop with only its scheduled backups loses a file, then a table, then all three servers. */
import { waitFor } from '../../support/wait.ts';
import { BUCKET_URL, BUCKET_VALUES, startBucket, waitForBackup } from './lib/bucket.ts';
import type { Guide } from './lib/guide.ts';
import { prepareShop, SHOP_FILE } from './lib/shop.ts';

const WITH_UPLOADS = `${SHOP_FILE.replace('    ports:', '    volumes: ["uploads:/uploads"]\n$&')}  uploads:\n`;
const SQL = 'swarmd exec shop_db psql -U postgres -c';
const PATIENT = { timeoutMs: 180_000, everyMs: 5_000 };

export const guide: Guide = {
  page: 'docs/essentials/restore.md',
  servers: 4,
  prepare: async (scene) => {
    const credentials = await startBucket(scene);
    await prepareShop(scene, WITH_UPLOADS);
    await scene.createCluster(3);
    await scene.sh(`swarmd up; swarmd compose exec web sh -c 'seq 2000 >/uploads/logo.png'`);
    await waitFor('the table', () => scene.sh(`${SQL} "create table orders as select 'teapot' as item"`));
    await scene.sh('swarmd secret create s3-keys -', credentials);
    await scene.sh(`swarmd backup-target create --default offsite ${BUCKET_URL} --credentials s3-keys`);
    await scene.on('server4').write('s3.env', credentials);
    await scene.on('server4').write('offsite.key', await scene.sh('swarmd backup-target key offsite'));
    for (const volume of ['shop_data', 'shop_uploads']) await waitForBackup(scene, volume);
  },
  before: {
    'volume files': (scene) => scene.sh('swarmd compose exec web rm /uploads/logo.png'),
    'select item': (scene) =>
      scene.sh(`sed -i s/shop:1.0/shop:1.1/ compose.yaml; swarmd up; ${SQL} 'drop table orders'`),
    'swarmd-linux-x64 install': async (scene) => {
      await scene.sh('swarmd backup-target save offsite');
      await Promise.all(scene.servers.slice(0, 3).map((server) => server.die()));
    },
    'swarmd status': (scene) =>
      waitFor('the database', () => scene.on('server4').sh(`${SQL} 'select 1'`), PATIENT),
  },
  values: BUCKET_VALUES,
  reads: /select item/,
};
