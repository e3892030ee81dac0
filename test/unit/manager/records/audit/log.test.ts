/** Reading the audit log, its bounds, and what other nodes may write to it. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { writeEntries } from '../../../../../src/manager/records/audit/delivery.ts';
import { listAudit } from '../../../../../src/manager/records/audit/list.ts';
import { AuditPruner } from '../../../../../src/manager/records/audit/pruner.ts';
import { recordAction, sizeOf, unpack } from '../../../../../src/manager/records/audit/records.ts';
import {
  budgetShares,
  OWNER_SHARE,
  planPruning,
} from '../../../../../src/manager/records/audit/retention.ts';
import { decodeCheckpoint, encodeCheckpoint } from '../../../../../src/manager/state/codec.ts';
import { Store } from '../../../../../src/manager/state/store.ts';
import { AUDIT_AGE_MS, AUDIT_BYTES } from '../../../../../src/model/audit/record.ts';
import { aCluster, aNode } from '../../../../support/fixtures/builders.ts';
import { apiContext, MemoryLog } from '../../../../support/fixtures/manager.ts';

const { signal } = new AbortController();

function anEntry(name: string, over = {}) {
  const caller = { name, role: name === 'root' ? 'admin' : 'deployer', via: 'token', from: '10.0.0.1' };
  const objects = [{ kind: 'service', id: 'abcdefgh', name: 'web' }];
  return {
    kind: 'change',
    at: 1_000,
    caller,
    operation: 'service.update',
    outcome: 'succeeded',
    objects,
    ...over,
  };
}

function aLog() {
  const log = new MemoryLog();
  const cluster = { ...aCluster({ auditMaxBytes: AUDIT_BYTES.min }), featureLevel: 4 };
  log.apply([
    { kind: 'create', table: 'cluster', object: cluster },
    { kind: 'create', table: 'node', object: aNode('w1') },
  ]);
  const clock = new ManualClock(log.nowMs);
  const pruner = new AuditPruner({ view: log.store, proposer: log, clock });
  log.onApplied = (changes) => pruner.changed(changes);
  const context = apiContext(log);
  let count = 0;
  const add = async (entry, times = 1, worker?: string) => {
    for (let left = times; left > 0; left -= 50) {
      log.apply(
        Array.from({ length: Math.min(left, 50) }, () => recordAction(String(1e8 + count++), entry, worker)),
      );
      await setImmediate();
    }
  };
  const list = (query = {}, caller = context.caller) => listAudit({ ...context, caller }, query, signal);
  const countOf = (name: string) =>
    log.store.all('audit').filter((one) => unpack(one).caller.name === name).length;
  return { log, clock, context, add, list, countOf };
}

it('pages cover the log once, in both directions, and alike on a replica loaded from a snapshot', async () => {
  const sizes = fc.array(fc.integer({ min: 1, max: 4 }), { maxLength: 8 });
  const property = fc.property(
    sizes,
    fc.integer({ min: 1, max: 5 }),
    fc.boolean(),
    async (entries, limit, newestFirst) => {
      const { log, context, add, list } = aLog();
      for (const times of entries) await add(anEntry('a'), times);
      const view = new Store();
      const { tables, ...rest } = decodeCheckpoint(encodeCheckpoint(log.store.contents())).value;
      view.load({ ...rest, tables: { ...tables, audit: tables.audit.toReversed() } });
      const seen = [];
      for (let page = null; page?.more !== false; seen.push(...page.records))
        page = await listAudit({ ...context, view }, { limit, newestFirst, after: page?.cursor }, signal);
      assert.equal(seen.length, log.store.count('audit'));
      assert.deepEqual(newestFirst ? seen.toReversed() : seen, (await list()).records);
    },
  );
  await fc.assert(property, { numRuns: 40 });
});

it('filters, and refuses bad queries', async () => {
  const { add, list } = aLog();
  await add(anEntry('a', { at: 10, stack: 'shop' }));
  await add(anEntry('b', { at: 20, kind: 'reveal', objects: [{ kind: 'task', id: 't', name: 'db.1' }] }));
  await add(anEntry('c', { at: 40, firstAt: 30, kind: 'denial', objects: [] }));
  const cases = [
    [{ sinceMs: 20 }, 'bc'],
    [{ sinceMs: 11, untilMs: 30 }, 'bc'],
    [{ untilMs: 29 }, 'ab'],
    [{ user: 'b' }, 'b'],
    [{ stack: 'shop' }, 'a'],
    [{ kind: 'denial' }, 'c'],
    [{ object: 'service/web' }, 'a'],
    [{ object: 'network/web' }, ''],
    [{ object: 'abcdef' }, 'a'],
  ];
  for (const [query, names] of cases)
    assert.equal((await list(query)).records.map(({ caller }) => caller.name).join(''), names);
  for (const query of [{ kind: 'x' }, { after: 'x' }, { limit: 0 }, { limit: 1e6 }, { waitMs: -1 }])
    await assert.rejects(list(query), { code: 'INVALID_ARGUMENT' });
});

it('a deployer reads its stacks, an operator no access objects, and neither reads denials', async () => {
  const { add, list } = aLog();
  const of = (kind: string) => ({ objects: [{ kind, id: 'x', name: 'x' }] });
  await add(anEntry('mine', { stack: 'shop' }));
  await add(anEntry('theirs', { stack: 'bank' }));
  await add(anEntry('node', of('node')));
  await add(anEntry('grant', { stack: 'shop', ...of('grant') }));
  await add(anEntry('denial', { stack: 'shop', kind: 'denial' }));
  await add(anEntry('engine', { objects: [] }));
  const names = async (role, stacks) =>
    (await list({}, { role, stacks })).records.map(({ caller }) => caller.name);
  assert.deepEqual(await names('deployer', ['sh*']), ['mine']);
  assert.deepEqual(await names('operator', null), ['mine', 'theirs', 'node']);
  assert.equal((await names('admin', null)).length, 6);
});

it('a long poll returns the next record', async () => {
  const { add, list } = aLog();
  await add(anEntry('old'));
  const waiting = list({ after: (await list()).end, waitMs: 30_000 });
  await add(anEntry('new'));
  assert.deepEqual(
    (await waiting).records.map(({ caller }) => caller.name),
    ['new'],
  );
});

it('no flood exceeds the size, or evicts the records of others', async () => {
  const { log, add, countOf } = aLog();
  const failure = (from: string) => ({
    kind: 'denial',
    outcome: 'unauthenticated',
    caller: { name: from, via: 'none', from },
  });
  const kinds = [{}, { kind: 'reveal' }, { kind: 'denial', outcome: 'denied' }];
  for (const name of ['root', 'quiet']) for (const kind of kinds) await add(anEntry(name, kind), 10);
  await add(anEntry('', failure('typo')), 3);
  await add(anEntry('on w2'), 10, 'w2');
  for (const kind of kinds) await add(anEntry('flood', kind), 2_000);
  await add(anEntry('', failure('guesser')), 2_000);
  await add(anEntry('on w1'), 2_000, 'w1');
  assert.deepEqual(['root', 'quiet', 'typo', 'on w2'].map(countOf), [30, 30, 3, 10]);
  const bytes = log.store.all('audit').reduce((sum, one) => sum + sizeOf(one), 0);
  assert.ok(bytes <= AUDIT_BYTES.min && bytes > 0.9 * AUDIT_BYTES.min, String(bytes));
  assert.equal(
    Object.values(budgetShares)
      .reduce((sum, share) => sum + share * 100, 0)
      .toFixed(0),
    '100',
  );
});

it("in a full log, a flood takes no more than its share from an admin's records", async () => {
  const { log, add, countOf } = aLog();
  await add(anEntry('root'), 2_000);
  const before = countOf('root');
  const entries = log.batches.length;
  for (let count = 0; count < 2_000; count++) await add(anEntry('flood'));
  assert.ok(countOf('root') > before * (0.95 - OWNER_SHARE), `${countOf('root')} of ${before}`);
  assert.ok(log.batches.length - entries < 2_100, 'deletions are batched');
});

it("the autoscaler's records do not push out those of people", async () => {
  const { add, countOf } = aLog();
  await add(anEntry('root'), 300);
  await add(anEntry('alice'), 300);
  await add(anEntry('', { caller: { name: 'autoscaler', via: 'cluster', from: '' } }), 5_000);
  assert.deepEqual([countOf('root'), countOf('alice')], [300, 300]);
});

it('hides expired records, and deletes them with the next write but not before', async () => {
  const { log, clock, add, list, countOf } = aLog();
  await add(anEntry('old'), 3);
  const entries = log.batches.length;
  log.nowMs += AUDIT_AGE_MS.default + 3_600_000;
  clock.advance(AUDIT_AGE_MS.default + 3_600_000);
  assert.deepEqual([(await list()).records, log.batches.length], [[], entries]);
  await add(anEntry('new'));
  assert.deepEqual(['old', 'new'].map(countOf), [0, 1]);
});

it('a clock that jumps either way and returns expires no record, and holds up no later expiry', async () => {
  const { log, add, list, context } = aLog();
  const startMs = log.nowMs;
  const jumpsMs = [0, 3 * AUDIT_AGE_MS.default, -3 * AUDIT_AGE_MS.default, 0];
  for (const jumpMs of jumpsMs) {
    log.nowMs = startMs + jumpMs;
    await add(anEntry('root'));
  }
  for (const jumpMs of jumpsMs) {
    const jumped = { ...context, nowMs: () => startMs + jumpMs, steadyMs: () => startMs };
    assert.equal((await listAudit(jumped, {}, signal)).records.length, 4);
  }
  assert.deepEqual([(await list()).records.length, planPruning(log.store, startMs)], [4, []]);
  assert.equal(planPruning(log.store, startMs + 1.5 * AUDIT_AGE_MS.default).length, 3);
});

it("a worker's entries are about itself, bounded, and recorded once", async () => {
  const { log, context, list } = aLog();
  const deliver = (entry) =>
    writeEntries(context, { nodeId: 'w1', role: 'worker' }, [{ id: 'a', entry }], signal);
  const entry = anEntry('root', { stack: 'bank', node: 'm1' });
  await deliver(entry);
  await deliver(entry);
  const [{ node, objects, stack, reportedByWorker }, ...others] = (await list()).records;
  assert.deepEqual(
    [node, objects, stack, reportedByWorker, others],
    [aNode('w1').description.hostname, [], undefined, true, []],
  );
  assert.deepEqual(
    log.store.all('audit').map(({ budget, owner }) => [budget, owner]),
    [['worker', 'w1']],
  );
  for (const over of [
    { detail: 'x'.repeat(301) },
    { at: 1e300 },
    { caller: { ...entry.caller, via: 'cluster' } },
  ])
    await assert.rejects(deliver({ ...entry, ...over }), { code: 'INVALID_ARGUMENT' });
});
