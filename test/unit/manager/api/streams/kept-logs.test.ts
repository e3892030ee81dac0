import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { logRetentionOf } from '../../../../../src/cli/flags/log-retention.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { TaskAccess } from '../../../../../src/manager/api/streams/task-access.ts';
import { changedSettings } from '../../../../../src/manager/cluster/dispatcher/settings.ts';
import { withLogDeletions } from '../../../../../src/manager/controllers/stacks/log-deletions.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import type { ServiceLogBatch, ServiceLogsParams } from '../../../../../src/model/api.ts';
import { defaultLogRetention } from '../../../../../src/model/logs/retention.ts';
import { SEARCH_LOGS_METHOD } from '../../../../../src/model/logs/search.ts';
import { STACK_LABEL, type Task } from '../../../../../src/model/objects.ts';
import { ONE_OFF_LABEL } from '../../../../../src/model/stack/one-off.ts';
import type { LogRecord, LogWish } from '../../../../../src/model/task-io.ts';
import { readLogSearch } from '../../../../../src/model/validation/log-search.ts';
import { createCertificateAuthority } from '../../../../../src/pki/certificate-authority.ts';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { aCluster, aNode, aService, aServiceSpec, aTaskSpec } from '../../../../support/fixtures/builders.ts';
import { aLoggingTask, lineAt, LoggingNode } from '../../../../support/fixtures/kept-logs.ts';
import { apiContext, MemoryLog } from '../../../../support/fixtures/manager.ts';

const DAY_MS = 86_400_000;
const { certificatePem: rootCertificatePem } = await createCertificateAuthority({ clusterId: 'c', nowMs: 0 });
const teamOf = (stack: string): Caller => ({ ...LOCAL_ADMIN, role: 'deployer', stacks: [stack] });

/** A leader, and the nodes n1 and n2. */
async function aSite({ clusterLevel = LEVEL_0_5, secondLevel = LEVEL_0_5 } = {}) {
  const clock = new ManualClock(1_000_000);
  const log = new MemoryLog();
  const [n1, n2] = [await new LoggingNode(clock).start(), await new LoggingNode(clock).start()];
  const connected = new Map([
    ['n1', n1],
    ['n2', n2],
  ]);
  const create = (table: string, object: object): void =>
    void log.apply([{ kind: 'create', table, object } as never]);
  create('cluster', { ...aCluster(), rootCertificatePem, featureLevel: clusterLevel });
  for (const [id, featureLevel] of [
    ['n1', LEVEL_0_5],
    ['n2', secondLevel],
  ] as const)
    create('node', { ...aNode(id), description: { ...aNode(id).description, hostname: id, featureLevel } });
  const openStream = (node: LoggingNode, method: string, params: unknown, signal: AbortSignal) => {
    const wishes: LogWish[] = [];
    async function* plain() {
      for (const { taskId, after = 0 } of wishes) {
        const records = (node.outputs.get(taskId) as LogRecord[]).slice(Number(after));
        yield await Promise.resolve({ kind: 'lines', taskId, records, position: 'end' });
      }
    }
    const messages = method === SEARCH_LOGS_METHOD ? node.search(readLogSearch(params), signal) : plain();
    return Object.assign(messages, {
      end() {},
      write: (more: LogWish[]) => Promise.resolve(wishes.push(...more)),
    });
  };
  const connectionOf = (id: string) => {
    const node = connected.get(id);
    if (node === undefined) return null;
    return {
      openStream: (method: string, params: unknown, { signal }: { signal: AbortSignal }) =>
        openStream(node, method, params, signal),
    };
  };
  const stop = new AbortController();
  const access = new TaskAccess({
    clock,
    stateMachine: { store: log.store, subscribe: () => () => {} },
    calls: { atLeader: (_signal: AbortSignal, { local }: { local: () => unknown }) => local() },
    leadership: () => ({ dispatcher: { connectionOf }, ended: stop.signal }),
  } as never);
  const stream = (params: Partial<ServiceLogsParams> = {}, caller = LOCAL_ADMIN) => {
    const all = { ref: 'shop_web', follow: false, tail: null, sinceMs: 0, kept: true, ordered: true };
    return access.serviceLogs({ ...all, ...params }, stop.signal, caller);
  };
  return {
    ...{ clock, log, n1, n2, connected, create, stream },
    read: async (params?: Partial<ServiceLogsParams>, caller?: Caller) =>
      (await Array.fromAsync(stream(params, caller))).flatMap(textsOf),
    addService: (id: string, stack: string, name = 'shop_web') =>
      create('service', aService(id, { spec: aServiceSpec(name, { labels: { [STACK_LABEL]: stack } }) })),
    run(task: Task, records: readonly LogRecord[]): void {
      create('task', task);
      connected.get(task.nodeId)?.run(task, records);
    },
    [Symbol.dispose](): void {
      stop.abort();
      for (const node of [n1, n2]) node[Symbol.dispose]();
    },
  };
}

function textsOf(batch: ServiceLogBatch): string[] {
  if (batch.kind === 'lines') return batch.records.map(({ line }) => line);
  return [`${batch.gap === undefined ? 'failure' : 'gap'}: ${batch.message}`];
}

test('a search reads all nodes in order: live tasks, removed ones, one-offs, and an earlier service of the name', async () => {
  using site = await aSite();
  site.addService('shop_web', 'shop');
  const earlier = { serviceId: 'removed', revision: 3 } as Partial<Task>;
  await site.n1.runAndRemove(aLoggingTask('t1', {}, earlier), [lineAt(1), lineAt(4)]);
  const oneOff = { name: 'shop_web-run-1', labels: { [ONE_OFF_LABEL]: 'shop_web' } };
  await site.n2.runAndRemove(aLoggingTask('t2', oneOff), [lineAt(2), lineAt(6)]);
  await site.n2.runAndRemove(aLoggingTask('db', { name: 'shop_db' }), [lineAt(8)]);
  site.n1.run(aLoggingTask('unsaved'), [lineAt(3)]);
  site.run(aLoggingTask('t3', { nodeId: 'n2' }), [lineAt(5), lineAt(7)]);
  const at = (...times: number[]): string[] => times.map((ms) => `at ${ms}`);
  assert.deepEqual(await site.read(), at(1, 2, 3, 4, 5, 6, 7));
  assert.deepEqual(await site.read({ sinceMs: 3, untilMs: 5 }), at(3, 4, 5));
  assert.deepEqual(await site.read({ ref: '*', stack: 'shop', contains: 'AT 8' }), at(8));
  assert.deepEqual(await site.read({ ref: 't3' }), at(5, 7));
  assert.deepEqual(await site.read({ kept: false }), at(5, 7));
  const [first] = await Array.fromAsync(site.stream());
  assert.partialDeepStrictEqual(first, { taskId: 't1', hostname: 'n1', revision: 3, isRemoved: true });
  assert.equal('secretIds' in (first ?? {}), false);
});

test('a follower goes on where the search has ended', async () => {
  using site = await aSite();
  site.addService('shop_web', 'shop');
  await site.n1.runAndRemove(aLoggingTask('t1'), [lineAt(1)]);
  const records = [lineAt(2)];
  site.run(aLoggingTask('t2'), records);
  const texts: string[] = [];
  for await (const batch of site.stream({ follow: true })) {
    texts.push(...textsOf(batch));
    if (batch.kind === 'lines' && batch.position === '1') records.push(lineAt(3));
    if (texts.length >= 3) break;
  }
  assert.deepEqual(texts, ['at 1', 'at 2', 'at 3']);
});

test('it names a missing node, and the time from which the log is complete', async () => {
  using site = await aSite();
  site.addService('shop_web', 'shop');
  site.clock.advance(20 * DAY_MS - site.clock.nowMs());
  site.connected.delete('n2');
  const missing = 'node n2 cannot be read: it is not connected';
  assert.deepEqual(await site.read({ sinceMs: 6 * DAY_MS }), [`gap: ${missing}`]);
  site.run(aLoggingTask('t1', { nodeId: 'n2' }), []);
  assert.deepEqual(await site.read(), [
    `failure: ${missing}`,
    'gap: the log is complete from 1970-01-07T00:00:00Z on; earlier lines may be missing',
  ]);
  await assert.rejects(site.read({ ref: 'typo' }), { code: 'NOT_FOUND', message: /typo.*node n2/ });
});

test('a removed service whose logs were all deleted for space still gets the note', async () => {
  using site = await aSite();
  await site.n1.runAndRemove(aLoggingTask('t1'), [lineAt(1)]);
  await site.n1.store.tidy(0);
  assert.match((await site.read()).join(), /^gap: the log is complete from /);
});

test("a team that takes a service's name gets none of its logs, and the former team keeps them", async () => {
  using site = await aSite();
  await site.n1.runAndRemove(aLoggingTask('t1'), [lineAt(1)]);
  assert.deepEqual(await site.read({}, teamOf('shop')), ['at 1']);
  await assert.rejects(site.read({}, teamOf('other')), { code: 'NOT_FOUND' });
  site.addService('taken', 'other');
  assert.deepEqual(await site.read({}, teamOf('other')), []);
  assert.deepEqual(await site.read({ stack: 'shop' }, teamOf('shop')), ['at 1']);
  await assert.rejects(site.read({}, teamOf('shop')), { code: 'PERMISSION_DENIED' });
  await assert.rejects(site.read({ ref: '*', stack: 'shop' }, teamOf('other')), {
    code: 'PERMISSION_DENIED',
  });
});

test("a stack's former logs stay with those who had it, when another team gets its name", async () => {
  using site = await aSite();
  const tokenAt = async (nowMs: number, name: string): Promise<Caller> => {
    site.log.nowMs = nowMs;
    const context = { ...apiContext(site.log), caller: LOCAL_ADMIN };
    const params = { name, role: 'deployer', stacks: ['sh*'] };
    const { identity } = await runMethod(context, 'identity.create', params, new AbortController().signal);
    assert.equal('tenures' in identity, false);
    return { ...teamOf('sh*'), identityId: identity.id };
  };
  const deployAt = async (nowMs: number, serviceId: string): Promise<void> => {
    site.log.nowMs = nowMs;
    site.addService(serviceId, 'shop');
    const task = aLoggingTask(`t${nowMs}`, { createdAt: nowMs }, { serviceId } as Partial<Task>);
    await site.n1.runAndRemove(task, [lineAt(nowMs)]);
  };
  const down = (id: string): void =>
    void site.log.apply([{ kind: 'delete', table: 'service', id, expect: null }]);
  const founder = await tokenAt(500, 'founder');
  await deployAt(1_000, 'first');
  const colleague = await tokenAt(2_000, 'colleague');
  site.n1.run(aLoggingTask('unsaved', { createdAt: 3_000 }, { serviceId: 'first' } as never), [
    lineAt(3_000),
  ]);
  down('first');
  const successor = await tokenAt(4_000, 'successor');
  const gap = 'gap: the log is complete from 1970-01-01T00:00:01Z on; earlier lines may be missing';
  for (const params of [{}, { ref: '*', stack: 'shop' }, { contains: 'at 1' }, { contains: 'a wrong guess' }])
    assert.deepEqual(await site.read(params, successor), [gap]);
  await deployAt(5_000, 'second');
  const latecomer = await tokenAt(6_000, 'latecomer');
  for (const isDeployed of [true, false]) {
    if (!isDeployed) down('second');
    for (const caller of [founder, colleague, LOCAL_ADMIN])
      assert.deepEqual(await site.read({}, caller), ['at 1000', 'at 3000', 'at 5000']);
    for (const caller of [successor, latecomer])
      assert.deepEqual(await site.read({}, caller), ['at 5000', gap]);
  }
});

test('logs go with a service that has moved to another stack', async () => {
  using site = await aSite();
  await site.n1.runAndRemove(aLoggingTask('t1'), [lineAt(1)]);
  site.addService('shop_web', 'other');
  assert.deepEqual(await site.read({}, teamOf('other')), ['at 1']);
  assert.deepEqual(await site.read({ ref: '*', stack: 'shop' }, teamOf('shop')), []);
});

test("a removed task's secrets are masked before the search, and its lines are withheld once a secret is gone", async () => {
  using site = await aSite();
  const value = 'k8Jq2mZx91-password';
  site.create('secret', {
    id: 'key',
    meta: aCluster().meta,
    spec: { name: 'key', labels: {}, data: btoa(value) },
  });
  const secrets = [{ id: 'key', name: 'key', file: { name: 'key', uid: '0', gid: '0', mode: 0o400 } }];
  const spec = { ...aTaskSpec(), container: { ...aTaskSpec().container, secrets } } as never;
  await site.n1.runAndRemove(aLoggingTask('t1', {}, { spec }), [
    { ...lineAt(1, `using ${value}`), attributes: 'a=b' },
  ]);
  const [masked = ''] = await site.read({ hideSecrets: true });
  assert.ok(masked.startsWith('using ') && !masked.includes(value), masked);
  assert.deepEqual(await site.read({ hideSecrets: true, contains: 'k8Jq' }), []);
  const viewer: Caller = { ...LOCAL_ADMIN, role: 'viewer' };
  await assert.rejects(site.read({ hideSecrets: true }, viewer), { code: 'PERMISSION_DENIED' });
  const shown = async (caller: Caller) =>
    JSON.stringify(await Array.fromAsync(site.stream({ details: true }, caller)));
  assert.deepEqual(
    [(await shown(LOCAL_ADMIN)).includes('a=b'), (await shown(viewer)).includes('a=b')],
    [true, false],
  );
  site.log.apply([{ kind: 'delete', table: 'secret', id: 'key', expect: null }]);
  assert.deepEqual(await site.read({ hideSecrets: true }), [
    'failure: a secret of the task was removed, so it cannot be hidden',
  ]);
});

test('during an upgrade, it reads what older nodes and managers can give, and says so', async () => {
  for (const [levels, expected] of [
    [
      { secondLevel: LEVEL_0_4 },
      ['at 1', 'at 2', 'at 3', 'gap: node n2 has an older swarmd, which keeps no logs of removed tasks'],
    ],
    [
      { clusterLevel: LEVEL_0_4 },
      ['gap: the logs of removed tasks are kept only once all managers are upgraded', 'at 1', 'at 3'],
    ],
  ] as const) {
    using site = await aSite(levels);
    site.addService('shop_web', 'shop');
    await site.n1.runAndRemove(aLoggingTask('t1'), [lineAt(2)]);
    site.run(aLoggingTask('t2', { nodeId: 'n2' }), [lineAt(1), lineAt(3), lineAt(4, 'other')]);
    assert.deepEqual(await site.read({ contains: 'at' }), expected);
  }
});

test('a deletion is remembered until every node has had it for a day', async () => {
  using site = await aSite();
  const remove = (stack: string, at: number): string[] => {
    site.log.apply(withLogDeletions(site.log.store, [{ stack, at }], at));
    return [...site.log.store.all('cluster')].flatMap(({ logDeletions = [] }) =>
      logDeletions.map((one) => one.stack),
    );
  };
  await site.n1.runAndRemove(aLoggingTask('t1'), [lineAt(1)]);
  site.create('node', { ...aNode('n3'), status: { ...aNode('n3').status, state: 'down' } });
  assert.deepEqual(remove('shop', 10 * DAY_MS), ['shop']);
  await assert.rejects(site.read(), { code: 'NOT_FOUND' });
  assert.deepEqual(remove('blog', 20 * DAY_MS), ['shop', 'blog']);
  assert.deepEqual(remove('blog', 30 * DAY_MS), ['shop', 'blog']);
  site.log.apply([{ kind: 'delete', table: 'node', id: 'n3', expect: null }]);
  assert.deepEqual(remove('wiki', 30 * DAY_MS + 1), ['blog', 'wiki']);
});

test('nodes get the policy once the cluster has its level, and again when it changes', () => {
  const older = { ...aCluster(), featureLevel: LEVEL_0_4 };
  const raised = { ...older, featureLevel: LEVEL_0_5 };
  assert.deepEqual(
    changedSettings(null, older).map(({ kind }) => kind),
    ['trust'],
  );
  assert.deepEqual(changedSettings(older, raised), [
    { kind: 'log-policy', policy: { ...defaultLogRetention, deletions: [] } },
  ]);
  assert.deepEqual(changedSettings(raised, { ...raised }), []);
});

test('--keep-logs takes a time, a size, both or off', () => {
  assert.deepEqual(logRetentionOf('5GiB,30d'), { maxAgeMs: 30 * DAY_MS, maxBytes: 5 * 2 ** 30 });
  assert.deepEqual(logRetentionOf('500M'), { ...defaultLogRetention, maxBytes: 500 * 2 ** 20 });
  for (const off of ['off', '0']) assert.equal(logRetentionOf(off)?.maxAgeMs, 0);
  for (const wrong of ['', '30', '500m', '1d,2d', '-1d', '1KiB', 'forever'])
    assert.throws(() => logRetentionOf(wrong), /--keep-logs: /, wrong);
});
