/**
 * Write downtime when the leader of three managers is killed: from the signal to a write that another manager
 * acknowledges. `bench/raft` measures the same for etcd.
 *
 * `npm run bench -- failover [--trials 10]`. Needs only Node. Each trial has a new cluster.
 */
import { parseArgs } from 'node:util';
import { LocalCluster } from '../test/integration/lib/cluster.ts';
import { waitFor } from '../test/support/wait.ts';
import { msText, print, printHeading, spreadOf } from './lib/results.ts';

const { values } = parseArgs({ options: { trials: { type: 'string', default: '10' } } });
/** Until the managers are connected to one another, milliseconds. */
const SETTLE_MS = 3_000;
/** Between two attempts to write, milliseconds. */
const APART_MS = 10;

async function trial(): Promise<number> {
  const cluster = new LocalCluster();
  try {
    const leader = await cluster.init('m1');
    const other = await cluster.join('m2', leader, 'manager');
    await cluster.join('m3', leader, 'manager');
    await new Promise((resolve) => setTimeout(resolve, SETTLE_MS));
    const killedMs = performance.now();
    await leader.kill();
    const write = async (): Promise<boolean> => {
      const { meta, spec } = await other.call('cluster.inspect', {});
      await other.call('cluster.update', {
        version: meta.version,
        spec: { ...spec, labels: { after: 'kill' } },
      });
      return true;
    };
    await waitFor('a write', () => write().catch(() => false), { everyMs: APART_MS });
    return performance.now() - killedMs;
  } finally {
    cluster.remove();
  }
}

printHeading('failover: SIGKILL of the leader to a write, three managers');
const times: number[] = [];
while (times.length < Number(values.trials)) times.push(await trial());
print(msText(spreadOf(times)));
print();
process.exit(0);
