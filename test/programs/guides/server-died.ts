/** The database's server dies, returns, and dies again. Then two of the three managers die. */
import { waitFor } from '../../support/wait.ts';
import type { Guide } from './lib/guide.ts';
import { deployWithOrders } from './lib/orders.ts';
import type { Machine, Scene } from './lib/scene.ts';
import { prepareShop } from './lib/shop.ts';

/** Ends the daemon, the containers and the engine. Unlike after `die`, the machine can start them again. */
async function crash(machine: Machine): Promise<void> {
  await machine.sh('kill -KILL $(cat /run/systemd/stand-in/pid)');
  await machine.engine.stop();
}

async function untilDown(scene: Scene): Promise<void> {
  await waitFor('a node that is down', () => scene.sh('swarmd node ls | grep Down'), { everyMs: 2_000 });
}

export const guide: Guide = {
  page: 'docs/essentials/server-died.md',
  servers: 4,
  prepare: async (scene) => {
    await prepareShop(scene);
    await scene.createCluster(3);
    const setOthers = (state: string): Promise<string> =>
      scene.sh(`for node in server1 server2; do swarmd node update --availability ${state} $node; done`);
    await setOthers('pause');
    await deployWithOrders(scene);
    await setOthers('active');
    await scene.sh(`
      mkdir ${scene.bed.directory}/backups
      swarmd backup-target create --default offsite ${scene.bed.directory}/backups`);
    await waitFor('a backup', () => scene.sh('swarmd volume backup shop_data'), {
      everyMs: 2_000,
      timeoutMs: 120_000,
    });
    await crash(scene.on('server3'));
    await untilDown(scene);
  },
  before: {
    'systemctl start': (scene) => scene.on('server3').engine.start(),
    'volume ls': async (scene) => {
      await scene.on('server3').die();
      await untilDown(scene);
    },
    'swarmd status@3': (scene) => Promise.all(['server2', 'server4'].map((name) => scene.on(name).die())),
  },
  reads: /select count/,
};
