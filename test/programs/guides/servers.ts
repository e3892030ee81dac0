/** The shop starts on server1, and its database is on server2 by the time that server is retired. */
import type { Guide } from './lib/guide.ts';
import { deployWithOrders } from './lib/orders.ts';
import { prepareShop } from './lib/shop.ts';

export const guide: Guide = {
  page: 'docs/essentials/servers.md',
  servers: 4,
  prepare: async (scene) => {
    await prepareShop(scene);
    await scene.createCluster(1);
    await deployWithOrders(scene);
  },
  before: {
    'root@server4': (scene) =>
      scene.sh(`
        swarmd volume move shop_data server2
        for _ in $(seq 30); do kept=$(swarmd volume ls -q | grep kept) && break; sleep 1; done
        swarmd volume rm $kept`),
  },
  reads: /select count/,
};
