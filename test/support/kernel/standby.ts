/** Run by standby.test.ts in a network namespace of its own. Prints what happens to a standby connection. */
import { execFileSync } from 'node:child_process';
import { standBy } from '../../../src/rpc/standby.ts';
import type { RpcContext } from '../../../src/rpc/types.ts';
import { asNode, createCluster, noHandlers, soon, TestNet } from '../../unit/rpc/cluster.ts';

const TCP_TIMEOUT_MS = 1_000;

execFileSync('ip', ['link', 'set', 'lo', 'up']);
const [cluster, net] = [await createCluster('cluster1'), new TestNet()];
const calls = {
  standby: async (_params: unknown, { connection }: RpcContext) => standBy(connection),
  stall: async () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2.5 * TCP_TIMEOUT_MS),
};
const server = await net.listen(await cluster.issue('m1', 'manager'), { handlers: { ...noHandlers, calls } });
const client = await net.connect(server, asNode(await cluster.issue('w1', 'worker')));
await client.call('standby', null, { signal: soon() });
standBy(client);
client.setTcpTimeout?.(TCP_TIMEOUT_MS);
// It ends before the timeout of an idle connection would.
const outcome = (): Promise<string> =>
  client.call('stall', null, { signal: AbortSignal.timeout(20_000) }).then(
    () => 'answered',
    (error: { code: string }) => error.code,
  );
const stalled = await outcome();
execFileSync('nft', [
  'add table ip cut { chain inbound { type filter hook input priority 0; policy drop; }; }',
]);
process.stdout.write(JSON.stringify({ stalled, cut: await outcome() }), () => process.exit(0));
