/** A daemon's records of reveals and denials, with and without a leader. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { Auditor, LOCAL_WAIT_MS } from '../../../src/audit/auditor.ts';
import { FLUSH_INTERVAL_MS } from '../../../src/audit/denials.ts';
import { DELIVERY_MS, QUEUED_ENTRIES_MAX } from '../../../src/audit/outbox.ts';
import { REPEAT_PERIOD_MS, SINGLE_RECORDS_MAX } from '../../../src/audit/repeats.ts';
import { memberSink } from '../../../src/audit/sinks.ts';
import { DenialTally, KEYS_MAX, SOURCE_KEYS_MAX } from '../../../src/audit/tally.ts';
import { REFUSAL_BURST, REFUSALS_PER_SECOND, RefusalPacer } from '../../../src/http/access/pacer.ts';
import { LOCAL_ADMIN, OWN_CALLER } from '../../../src/model/access/caller.ts';
import { deliverySchema } from '../../../src/model/validation/audit.ts';
import { aTask } from '../../support/fixtures/builders.ts';
import { recordingLogger } from '../../support/fixtures/manager.ts';

const REMOTE = { name: 'ann', role: 'admin', stacks: null, via: 'token', from: '10.0.0.1' };
const error = new SwarmdError('PERMISSION_DENIED', 'it needs the role admin');

function anAuditor() {
  const clock = new ManualClock();
  const lines = [];
  const deliveries = [];
  const state = { isUp: true };
  const deliver = async (entries) => {
    if (!state.isUp) await new Promise(() => {});
    deliveries.push(deliverySchema.parse(entries));
  };
  const log = recordingLogger(lines);
  const auditor = new Auditor({
    clock,
    random: seededRandom(1),
    log,
    sink: () => ({ isPrompt: true, deliver }),
  });
  const pass = async (ms: number, stepMs = 250) => {
    for (let left = ms; left > 0; left -= stepMs) {
      await setImmediate();
      clock.advance(Math.min(left, stepMs));
    }
    await setImmediate();
  };
  const entries = () => deliveries.flat().map(({ entry }) => entry);
  const call = (caller, method) => auditor.call(caller, method, {}, async () => 'result');
  return { auditor, lines, deliveries, state, pass, entries, call };
}

it('records reveals before their result, and neither reads nor its own calls', async () => {
  const { call, entries } = anAuditor();
  await call(REMOTE, 'service.list');
  await call(REMOTE, 'service.create');
  await call(OWN_CALLER, 'cluster.certificate');
  const methods = [
    'cluster.tokens',
    'cluster.unlock-key',
    'cluster.certificate',
    'cluster.snapshot',
    'image.push',
    'node.unlock',
    'node.leave',
  ];
  for (const method of methods) {
    await call(REMOTE, method);
    assert.equal(entries().at(-1).operation, method);
  }
  assert.equal(entries().length, methods.length);
});

it('records a forced new cluster once it has a leader, from a call or from the start of a daemon', async () => {
  const { auditor, state, pass, entries } = anAuditor();
  for (const force of [false, true]) await auditor.call(REMOTE, 'node.init', { force }, async () => null);
  state.isUp = false;
  await Promise.all([auditor.forcedNewCluster(), pass(LOCAL_WAIT_MS)]);
  state.isUp = true;
  await pass(DELIVERY_MS);
  assert.deepEqual(
    entries().map(({ caller, operation, detail = '' }) => [caller.name, operation, detail.split(';')[0]]),
    [
      ['ann', 'node.init', ''],
      ['ann', 'node.init', 'forced a new cluster'],
      ['local', 'node.init', 'forced a new cluster'],
    ],
  );
});

it('without a leader, refuses a remote client and serves the socket, whose record comes later', async () => {
  const { auditor, call, state, pass, entries, lines } = anAuditor();
  state.isUp = false;
  const engine = { caller: REMOTE, operation: 'engine.reveal', request: 'POST /containers/a/exec' };
  const refused = [call(REMOTE, 'cluster.snapshot'), auditor.passing(engine)].map((one) =>
    assert.rejects(one, /the audit log cannot record it/),
  );
  const first = call(LOCAL_ADMIN, 'cluster.unlock-key');
  await pass(LOCAL_WAIT_MS);
  assert.equal(await first, 'result');
  // No time passes for these.
  for (let count = 0; count < QUEUED_ENTRIES_MAX + 4; count++)
    await auditor.passing({ ...engine, caller: LOCAL_ADMIN });
  assert.equal(lines.length, QUEUED_ENTRIES_MAX + 5);
  assert.equal(auditor.metrics().swarmd_audit_dropped_records_total, 5);
  await pass(DELIVERY_MS);
  await Promise.all(refused);
  state.isUp = true;
  await pass(2 * DELIVERY_MS);
  assert.deepEqual([entries().length, entries()[0].operation], [QUEUED_ENTRIES_MAX, 'cluster.unlock-key']);
});

it("without a leader, serves legacy certificates and those of the operator's CA, but no recorded one", async () => {
  const { auditor, call, state, pass, entries } = anAuditor();
  state.isUp = false;
  const caller = { ...REMOTE, via: 'certificate' };
  const refused = assert.rejects(
    call({ ...caller, identityId: 'a' }, 'node.leave'),
    /the audit log cannot record it/,
  );
  const served = [caller, { ...caller, serial: 'a' }].map((one, index) =>
    auditor.passing({ caller: one, operation: 'engine.change', request: `POST /containers/${index}/stop` }),
  );
  await pass(DELIVERY_MS);
  await Promise.all([...served, refused]);
  state.isUp = true;
  await pass(2 * DELIVERY_MS);
  assert.deepEqual(
    entries().map(({ detail }) => detail),
    ['POST /containers/0/stop', 'POST /containers/1/stop'],
  );
});

it('records the command of an exec, but no variable and no password', async () => {
  const { auditor, entries } = anAuditor();
  const task = aTask('t1', 's1', 'running');
  for (const command of [['ls', 'a b'], ['mysql', '--password', 'PLANTED'], ['x'.repeat(9_999)]])
    await auditor.opening(REMOTE, 't1', task, { kind: 'exec', command, env: ['A=PLANTED'] }, []);
  assert.deepEqual(
    entries()
      .slice(0, 2)
      .map(({ detail }) => detail),
    ['exec: ls "a b"', 'exec: mysql (arguments hidden)'],
  );
  assert.doesNotMatch(JSON.stringify(entries()), /PLANTED/);
});

it('sums up a client that polls the join tokens', async () => {
  const { call, entries, pass } = anAuditor();
  for (let hour = 0; hour < 3; hour++) {
    for (let count = 0; count < 100; count++) await call(REMOTE, 'cluster.tokens');
    await pass(REPEAT_PERIOD_MS + 1_000, REPEAT_PERIOD_MS);
  }
  assert.deepEqual(
    entries()
      .slice(SINGLE_RECORDS_MAX)
      .map(({ count }) => count),
    [100 - SINGLE_RECORDS_MAX, 100, 100],
  );
});

it("records the first reads of each Secret by each identity, and takes a Helm release's versions for one", async () => {
  const { auditor, entries } = anAuditor();
  const read = (name, identityId = 'one') =>
    auditor.call(
      { ...REMOTE, identityId },
      'kubernetes.reveal',
      { name: `Secret/shop/${name}` },
      async () => 1,
    );
  for (let version = 1; version <= 20; version++) await read(`sh.helm.release.v1.blog.v${version}`);
  for (let count = 0; count < 20; count++) await read('login');
  await read('key');
  await read('login', 'other');
  assert.deepEqual(
    entries()
      .slice(SINGLE_RECORDS_MAX)
      .map(({ objects }) => objects[0].name.split('/')[2]),
    [...Array(SINGLE_RECORDS_MAX).fill('login'), 'key', 'login'],
  );
});

it('a flood of denials is counted in few entries and lines, and hides no other denial', async () => {
  const { auditor, deliveries, lines, entries, pass } = anAuditor();
  for (let second = 0; second < 10; second++) {
    for (let count = 0; count < 10_000; count++)
      auditor.denied({ caller: REMOTE, operation: `${'x'.repeat(count % 200)}${second}-${count}`, error });
    if (second === 5)
      auditor.denied({
        caller: { ...REMOTE, name: 'bob' },
        operation: 'node.remove',
        params: { ref: 'n1' },
        error,
      });
    await pass(1_000);
  }
  await pass(2 * FLUSH_INTERVAL_MS);
  assert.equal(
    entries().reduce((sum, { count }) => sum + count, 0),
    100_001,
  );
  assert.ok(
    deliveries.length <= 2 + 10_000 / FLUSH_INTERVAL_MS &&
      entries().length <= deliveries.length * (SOURCE_KEYS_MAX + 2),
  );
  const bob = entries().find(({ caller }) => caller.name === 'bob');
  assert.deepEqual([bob.operation, bob.objects[0].name, lines.length], ['node.remove', 'n1', 1]);
  const count = deliveries.length;
  await pass(10 * FLUSH_INTERVAL_MS);
  assert.equal(deliveries.length, count);
});

it('any parameters of a denied call give an entry that the leader accepts', async () => {
  const value = fc.oneof(fc.jsonValue(), fc.string({ unit: 'binary', size: 'large' }));
  const spec = fc.oneof(value, fc.record({ name: value, labels: value }));
  const params = fc.oneof(value, fc.record({ ref: value, stack: value, spec }, { requiredKeys: [] }));
  await fc.assert(
    fc.property(fc.string({ size: 'large' }), params, async (operation, given) => {
      const { auditor, entries } = anAuditor();
      auditor.denied({ caller: REMOTE, operation, params: given, error });
      await setImmediate();
      assert.equal(entries().length, 1);
    }),
  );
});

it('a tally counts every denial under a bounded number of keys, and keeps room beside one caller', async () => {
  const range = fc.integer({ min: 1, max: 2_000 });
  await fc.assert(
    fc.property(fc.oneof(fc.constant(1), range), range, range, (names, addresses, operations) => {
      const tally = new DenialTally();
      const add = (name: string, from: string, what: string) =>
        tally.add({ name, from, what }, 1, () => ({ at: 1, caller: { name, from }, operation: what }));
      for (let at = 0; at < 3_000; at++) add(`u${at % names}`, `a${at % addresses}`, `o${at % operations}`);
      add('other', 'here', 'this');
      const entries = tally.take();
      assert.ok(entries.length <= KEYS_MAX + 1);
      assert.equal(
        entries.reduce((sum, { count }) => sum + count, 0),
        3_001,
      );
      if (names === 1) assert.equal(entries.at(-1).operation, 'this');
    }),
    { numRuns: 40 },
  );
});

it('refusals beyond a burst are sent at a fixed rate', () => {
  const clock = new ManualClock();
  const pacer = new RefusalPacer(clock);
  let sent = 0;
  for (let count = 0; count < 2 * REFUSALS_PER_SECOND; count++) pacer.pace(() => sent++);
  assert.equal(sent, REFUSAL_BURST);
  clock.advance(1_000);
  assert.equal(sent, REFUSAL_BURST + REFUSALS_PER_SECOND);
});

it('a worker tells a manager without an audit log from one that is starting', async () => {
  const notServed = new SwarmdError(
    'INVALID_ARGUMENT',
    'this node serves no call "x"; it may run another version',
  );
  const deliver = (second: SwarmdError) =>
    memberSink(null, (method) => Promise.reject(method === 'api.call' ? second : notServed)).deliver(
      [],
      null,
    );
  await deliver(error);
  await assert.rejects(deliver(notServed), /serves no call/);
});
