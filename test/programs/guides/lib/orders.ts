/** A running shop whose database has three orders, for the guides in which its server goes away. */
import { execChecked } from '../../../e2e/lib/processes.ts';
import { waitFor } from '../../../support/wait.ts';
import type { Scene } from './scene.ts';

export async function deployWithOrders(scene: Scene): Promise<void> {
  const restic = (await execChecked(['sh', '-c', 'command -v restic'])).trim();
  await Promise.all(scene.servers.map((server) => server.sh(`ln -sf ${restic} /usr/local/bin`)));
  await scene.sh('swarmd up');
  const sql = 'create table orders as select generate_series(1, 3)';
  await waitFor('the database', () => scene.sh(`swarmd exec shop_db psql -U postgres -c '${sql}'`), {
    everyMs: 1_000,
  });
}
