/** The shop's database runs on server3, which dies once its volume has a copy. */
import { waitFor } from '../../support/wait.ts';
import type { Guide } from './lib/guide.ts';
import { deployWithOrders } from './lib/orders.ts';
import { prepareShop } from './lib/shop.ts';

export const guide: Guide = {
  page: 'docs/guides/data/standby-copies.md',
  servers: 3,
  async prepare(scene) {
    await prepareShop(scene);
    await scene.createCluster();
    const setOthers = (state: string): Promise<string> =>
      scene.sh(`for node in server1 server2; do swarmd node update --availability ${state} $node; done`);
    await setOthers('pause');
    await deployWithOrders(scene);
    await setOthers('active');
  },
  before: {
    'swarmd status': async (scene) => {
      await scene.on('server3').die();
      await waitFor('a node that is down', () => scene.sh('swarmd node ls | grep Down'), { everyMs: 2_000 });
    },
  },
  reads: /select count/,
};
