/**
 * Named join tokens with real daemons, and the ports of those daemons as a worker sees them.
 *
 * @needs release
 */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { withImageLookup } from '../../../src/daemon/engine-lookup.ts';
import { withIdentityCalls } from '../../../src/membership/identity/duplicates.ts';
import { readIdentity } from '../../../src/membership/identity/identity.ts';
import { NO_HANDLERS } from '../../../src/membership/manager-client.ts';
import { withDoctorCalls } from '../../../src/daemon/member-doctor.ts';
import { withImageCalls } from '../../../src/daemon/member-images.ts';
import { parseAddress } from '../../../src/rpc/address.ts';
import { connect } from '../../../src/rpc/client.ts';
import { taskStreamHandlers } from '../../../src/worker/tasks/streams.ts';
import type { Daemon } from '../../e2e/lib/daemon.ts';
import { commandOf, releaseTree } from '../../support/release.ts';
import { waitFor } from '../../support/wait.ts';
import { addressOf, LocalCluster, NODE_FLAGS, waitUntilReady } from '../lib/cluster.ts';

const soon = () => ({ signal: AbortSignal.timeout(60_000) });
const cluster = new LocalCluster();
const [worker, old] = [cluster.daemon('w1'), cluster.daemon('old')];
let manager: Daemon;
let address: string;
let token: string;

const create = async (...flags: readonly string[]) =>
  (await manager.run('join-token', 'create', 'worker', '-q', ...flags)).trim();
const refusalOf = async (given: string) =>
  (await cluster.daemon('late').attempt('join', ...NODE_FLAGS, '--token', given, address)).stderr;

before(async () => {
  manager = await cluster.init('m1');
  address = await addressOf(manager);
  token = await create('--name', 'rack7', '--uses', '2', '--expires', '7d', '--label', 'rack=7');
  old.command = commandOf(releaseTree('0.1.0'));
  for (const daemon of [worker, old]) {
    await daemon.start('join', ...NODE_FLAGS, '--token', token, address);
    await waitUntilReady(daemon, manager);
  }
});
after(() => cluster.remove());

test('workers of this and 0.1.0 get the labels, and their joins name the token', async () => {
  const workers = (await manager.call('node.list', {})).filter(({ spec }) => spec.role === 'worker');
  assert.deepEqual(
    workers.map(({ spec }) => spec.labels),
    [{ rack: '7' }, { rack: '7' }],
  );
  assert.match(await manager.run('join-token', 'ls'), /rack7 +worker +used up +2\/2 +in [67] days +rack=7/);
  assert.equal((await manager.run('audit')).match(/join token rack7.*node\.join/g)?.length, 2);
  assert.match(await manager.run('join-token', '-q', 'worker'), /^SWMTKN-1-\S+\n$/);
});

test('a token that is used up, removed or expired says so', async () => {
  assert.match(await refusalOf(token), /join token rack7 is used up \(2 of 2 uses\)/);
  await manager.run('join-token', 'rm', 'rack7');
  assert.match(await refusalOf(token), /rotated or removed/);
  const brief = await manager.call('join-token.issue', { role: 'worker', name: 'brief', lifetimeMs: 1 });
  assert.match(await refusalOf(brief.token), /join token brief expired at/);
  assert.equal((await manager.call('node.list', {})).length, 3);
});

/** Connects with the certificate of the other worker. */
async function connectAsWorker(to: string) {
  const { credentials } = await readIdentity(old.dataDir);
  const options = { handlers: NO_HANDLERS, clock: systemClock(), log: silentLogger, ...soon() };
  return await connect({
    ...parseAddress(to).value,
    credentials: { kind: 'node', ...credentials },
    ...options,
  });
}

test('a node serves nothing that is meant for managers on its port, where another worker could call it', async () => {
  const served = withIdentityCalls(
    withDoctorCalls(withImageLookup(withImageCalls(taskStreamHandlers({})), null)),
  );
  assert.ok('doctor.examine' in served.calls && 'worker.channel' in served.streams);
  for (const daemon of [worker, manager]) {
    const connection = await connectAsWorker(await addressOf(daemon));
    for (const method of Object.keys(served.calls))
      await assert.rejects(connection.call(method, {}, soon()), /serves no call/);
    for (const method of Object.keys(served.streams))
      await assert.rejects(Array.fromAsync(connection.openStream(method, {}, soon())), /serves no stream/);
    connection.close('done');
  }
});

test('a worker takes no part in consensus, on either port', async () => {
  const asWorker = await connectAsWorker(address);
  await assert.rejects(asWorker.call('raft.endpoint', null, soon()), { code: 'PERMISSION_DENIED' });
  const { credentials } = await readIdentity(manager.dataDir);
  const options = { handlers: NO_HANDLERS, clock: systemClock(), log: silentLogger, ...soon() };
  const asManager = await connect({
    ...parseAddress(address).value,
    credentials: { kind: 'node', ...credentials },
    ...options,
  });
  const { port } = await asManager.call('raft.endpoint', null, soon());
  const direct = await connectAsWorker(`127.0.0.1:${port}`);
  const refused = async () => (await manager.call('info', {})).refused.frames;
  const earlier = await refused();
  for (const connection of [asWorker, direct]) connection.notify('raft', new Uint8Array([1]));
  await waitFor('two refused frames', async () => (await refused()) === earlier + 2);
  for (const connection of [asWorker, asManager, direct]) connection.close('done');
});
