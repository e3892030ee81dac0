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
    // The drain of server2 may have chosen any server.
    'drain --wait server3': (scene) =>
      scene.sh(`
        swarmd volume ls -q --filter node=server3 | grep -x shop_data || swarmd volume move shop_data server3
        for _ in $(seq 60); do swarmd service ls | grep 'shop_db.* 1/1' && break; sleep 1; done`),
  },
  reads: /select count/,
};
