/** Docker Compose runs the shop on server1, and Docker's Swarm mode runs it on server2. Both have orders. */
import { initSwarm } from '../../../bench/lib/swarm-mode.ts';
import { execChecked } from '../../e2e/lib/processes.ts';
import { waitFor } from '../../support/wait.ts';
import type { Guide } from './lib/guide.ts';
import { prepareShop, SHOP_FILE } from './lib/shop.ts';

/** Without virtual IPs, Swarm mode also runs on a kernel that lacks IPVS. */
const STACK_FILE = `version: "3.8"
services:
  web:
    image: registry.example.com/shop:1.0
    deploy: { endpoint_mode: dnsrr }
  db:
    image: postgres:15
    environment: { POSTGRES_PASSWORD_FILE: /run/secrets/db_password }
    secrets: [db_password]
    volumes: ["data:/var/lib/postgresql/data"]
    deploy: { endpoint_mode: dnsrr }
volumes: { data: {} }
secrets: { db_password: { external: true } }
`;
const ADD_ORDERS = `docker exec $(docker ps -qf name=shop.db) \
  psql -U postgres -c 'create table orders as select generate_series(1, 3)'`;

export const guide: Guide = {
  page: 'docs/essentials/migrate.md',
  servers: 2,
  async prepare(scene) {
    // Under Compose, replicas cannot share a published port.
    await prepareShop(scene, SHOP_FILE.replace('replicas: 2', 'replicas: 1'));
    const compose = (await execChecked(['sh', '-c', 'command -v docker-compose'])).trim();
    await scene.sh(
      `mkdir -p ~/.docker/cli-plugins; ln -s ${compose} ~/.docker/cli-plugins; docker compose up -d`,
    );
    const manager = scene.on('server2');
    await initSwarm(manager.engine);
    await manager.sh('docker secret create db_password -', 'example');
    await manager.sh('docker stack deploy -c - shop', STACK_FILE);
    for (const server of scene.servers) {
      await waitFor('the database', () => server.sh(ADD_ORDERS));
      await server.sh('~/swarmd-linux-x64 install');
    }
  },
  reads: /^docker ps|select count/,
};
