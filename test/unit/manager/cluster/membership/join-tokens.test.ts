/** Named join tokens, on a log in memory. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { beforeEach, it } from 'node:test';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import type { NodeApiContext } from '../../../../../src/manager/calls/context.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { finishRotation } from '../../../../../src/manager/api/root-rotation.ts';
import { admitNode, parseJoinRequest } from '../../../../../src/manager/cluster/membership/join.ts';
import { JOIN_TOKENS_MAX, SPENT_JOIN_TOKEN_MS } from '../../../../../src/model/access/join-token.ts';
import { createCertificateAuthority } from '../../../../../src/pki/certificate-authority.ts';
import {
  createJoinSecret,
  formatJoinToken,
  parseJoinToken,
  rootDigest,
} from '../../../../../src/pki/join-token.ts';
import { generatePrivateKey } from '../../../../../src/pki/key-pair.ts';
import { createSigningRequest } from '../../../../../src/pki/signing-request.ts';
import { aCluster } from '../../../../support/fixtures/builders.ts';
import { apiContext, MemoryLog } from '../../../../support/fixtures/manager.ts';

const { signal } = new AbortController();
const authority = await createCertificateAuthority({ clusterId: 'cluster', nowMs: Date.now() });
const newCsr = async () => await createSigningRequest(await generatePrivateKey());
let log: MemoryLog;
let context: NodeApiContext;

function start(featureLevel: number): void {
  const random = seededRandom(5);
  log = new MemoryLog();
  log.nowMs = Date.now();
  const object = {
    ...aCluster(),
    featureLevel,
    rootCertificatePem: authority.certificatePem,
    rootKeyPem: authority.privateKeyPem,
    joinSecrets: { manager: createJoinSecret(random), worker: createJoinSecret(random) },
  };
  log.apply([{ kind: 'create', table: 'cluster', object }]);
  context = apiContext(log);
}
beforeEach(() => start(4));

const call = (method, params = {}) => runMethod(context, method, params, signal);
const issue = async (params = {}) => (await call('join-token.issue', { role: 'worker', ...params })).token;
const states = async () => (await call('join-token.list')).map(({ id, state, uses }) => [id, state, uses]);

async function join(token: string, over = {}, through = context) {
  const request = { token, csrPem: await newCsr(), address: '', port: 2377, hostname: 'new', ...over };
  return await admitNode(through, parseJoinRequest({ featureLevel: 4, ...request }), '192.0.2.8', signal);
}

it("gives a node the token's role and labels in the entry that counts the use, whatever it asks for", async () => {
  const token = await issue({ name: 'rack', labels: { rack: '7' } });
  const { nodeId, role } = await join(token, { labels: { pci: 'yes' }, role: 'manager' });
  assert.equal(role, 'worker');
  const [node, use] = log.batches.at(-1);
  assert.deepEqual([node.object.id, node.object.spec.labels], [nodeId, { rack: '7' }]);
  assert.deepEqual([use.table, use.object.uses], ['joinToken', 1]);
  assert.equal((await join(await issue({ role: 'manager' }))).role, 'manager');
});

it('neither stores nor lists the secret, and lists no hash', async () => {
  const { secret } = parseJoinToken(await issue()).value;
  assert.ok(!JSON.stringify(log.batches).includes(secret));
  assert.doesNotMatch(JSON.stringify(await call('join-token.list')), /hash|SWMTKN/);
});

for (const [how, contextOf] of Object.entries({
  'on one leader': () => context,
  'without a common lock': () => apiContext(log),
})) {
  it(`admits no more nodes than its uses when they join at once ${how}`, async () => {
    const token = await issue({ name: 'few', usesMax: 5 });
    log.before = () => new Promise(setImmediate);
    const joins = await Promise.allSettled(Array.from({ length: 12 }, () => join(token, {}, contextOf())));
    const refusals = joins.flatMap(({ reason }) => reason?.message ?? []);
    assert.equal(refusals.filter((text) => text.includes('few is used up (5 of 5 uses)')).length, 7);
    assert.equal(log.store.count('node'), 5);
    assert.deepEqual(await states(), [['few', 'used up', 5]]);
  });
}

it('counts a retried join once, also if it took the last use', async () => {
  const token = await issue({ name: 'one', usesMax: 1 });
  const csrPem = await newCsr();
  const [first, second] = await Promise.all([join(token, { csrPem }), join(token, { csrPem })]);
  const third = await join(token, { csrPem });
  assert.deepEqual([second.nodeId, third.nodeId], [first.nodeId, first.nodeId]);
  assert.deepEqual(await states(), [['one', 'used up', 1]]);
});

it("does not take an API client's change of a manager for an earlier attempt of a join", async () => {
  const manager = await join(await issue({ role: 'manager' }));
  const { spec, meta } = log.store.get('node', manager.nodeId);
  const csrPem = await newCsr();
  const once = createHash('sha256').update(csrPem).digest('hex');
  await call('node.update', { ref: manager.nodeId, version: meta.version, spec, once });
  assert.notEqual((await join(await issue(), { csrPem })).nodeId, manager.nodeId);
});

it('says whether a token has expired or is unknown, and counts no refused join', async () => {
  const token = await issue({ name: 'short', lifetimeMs: 60_000 });
  await assert.rejects(join(token, { csrPem: 'none' }), { code: 'INVALID_ARGUMENT' });
  log.nowMs += 60_000;
  await assert.rejects(join(token), { code: 'UNAUTHENTICATED', message: /join token short expired at 20/ });
  assert.deepEqual(await states(), [['short', 'expired', 0]]);
  await call('join-token.revoke', { name: 'short' });
  await assert.rejects(join(token), { code: 'UNAUTHENTICATED', message: /rotated or removed/ });
  await assert.rejects(call('join-token.revoke', { name: 'short' }), { code: 'NOT_FOUND' });
  assert.equal(log.store.count('node'), 0);
});

it('refuses a join whose token is removed while it is in flight', async () => {
  const token = await issue({ name: 'gone' });
  log.before = async () => void log.apply([{ kind: 'delete', table: 'joinToken', id: 'gone', expect: null }]);
  await assert.rejects(join(token), { message: /removed/ });
  assert.equal(log.store.count('node'), 0);
});

it('ends with the root, and cannot be rebuilt for the next one', async () => {
  const { secret } = parseJoinToken(await issue()).value;
  const [stored] = log.store.all('joinToken');
  await call('cluster.rotate-root');
  assert.equal(await finishRotation(context, signal), true);
  assert.deepEqual(await states(), []);
  // As if its creation had raced with the end of the rotation.
  log.apply([{ kind: 'create', table: 'joinToken', object: stored }]);
  const digest = rootDigest((await call('cluster.inspect')).rootCertificatePem);
  await assert.rejects(join(formatJoinToken({ digest, secret })), { code: 'UNAUTHENTICATED' });
});

it('collects a spent token after a day, or when its name is needed', async () => {
  await issue({ name: 'a', lifetimeMs: 1 });
  await join(await issue({ name: 'b', usesMax: 1 }));
  await issue({ name: 'b' });
  await assert.rejects(issue({ name: 'b' }), { code: 'ALREADY_EXISTS' });
  log.nowMs += SPENT_JOIN_TOKEN_MS + 1;
  assert.deepEqual(await states(), [['b', 'valid', 0]]);
  await issue({ name: 'c' });
  assert.equal(log.store.count('joinToken'), 2);
});

it('limits the valid tokens; spent ones make room', async () => {
  await issue({ lifetimeMs: 1_000 });
  const [stored] = log.store.all('joinToken');
  const copy = (_, i) => ({ kind: 'create', table: 'joinToken', object: { ...stored, id: `t${i}` } });
  log.apply(Array.from({ length: JOIN_TOKENS_MAX - 1 }, copy));
  await assert.rejects(issue(), { code: 'RESOURCE_EXHAUSTED' });
  log.nowMs += 1_000;
  await issue();
  assert.equal(log.store.count('joinToken'), 1);
});

it('rejects bad parameters by name, and a cluster below the level', async () => {
  for (const params of [
    { role: 'admin' },
    { name: 'a b' },
    { lifetimeMs: 0 },
    { usesMax: 1.5 },
    { labels: { '': 'x' } },
    { labels: { a: 1 } },
    { labels: { a: 'x'.repeat(5_000) } },
  ]) {
    await assert.rejects(issue(params), {
      code: 'INVALID_ARGUMENT',
      message: RegExp(Object.keys(params)[0]),
    });
  }
  start(3);
  await assert.rejects(issue(), { code: 'FAILED_PRECONDITION', message: /feature level 4/ });
});

it("a node takes a data path of the cluster's family, and is refused by name if it has none", async () => {
  const token = await issue({ name: 'many', usesMax: 5 });
  await join(token, { hostname: 'first' });
  const dual = await join(token, { address: '2001:db8::9', offeredAddresses: ['192.0.2.9', '2001:db8::9'] });
  assert.equal(dual.dataPathAddress, '192.0.2.9');
  const { status, rpcAddress } = context.view.get('node', dual.nodeId);
  assert.deepEqual([status.address, rpcAddress], ['192.0.2.9', '[2001:db8::9]:2377']);
  await assert.rejects(join(token, { address: '2001:db8::a', offeredAddresses: ['2001:db8::a'] }), {
    code: 'FAILED_PRECONDITION',
    message: /^first and the other nodes use IPv4 .* new has the IPv6 address 2001:db8::a/,
  });
  // A node with --data-path-addr, or of an older release, offers nothing.
  assert.equal((await join(token, { address: '2001:db8::a' })).dataPathAddress, undefined);
});
