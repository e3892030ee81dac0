/** The outcome that `stack deploy --atomic` reports, against the managers' verdict. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { waitForStack } from '../../../../src/cli/commands/stack/after-deploy.ts';
import { throughOutages } from '../../../../src/cli/wait/outages.ts';
import { pollDelayMs } from '../../../../src/cli/wait/poll.ts';
import { TestCli } from '../../../support/cli.ts';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { StackCluster, target } from '../../../support/fixtures/stack-cluster.ts';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { LEVEL_0_4 } from '../../../../src/base/feature-level.ts';

const TIMEOUT_MS = 4_000;

async function redeploy(
  before: string,
  after: string,
  atomic = true,
  prepare?: (cluster: StackCluster) => void,
  isAway = (_second: number) => false,
) {
  const cluster = new StackCluster(LEVEL_0_4);
  await cluster.elect();
  await cluster.apply(target(`services: {${before}}`));
  await cluster.run(1);
  prepare?.(cluster);
  await cluster.apply(target(`services: {${after}}`), atomic ? { atomicTimeoutMs: TIMEOUT_MS } : {});
  const clock = new ManualClock(cluster.log.nowMs);
  let printed = '';
  let printedAt = 0;
  const cli = new TestCli().cliEnv((_, text) => {
    printed += text;
    printedAt = cluster.log.nowMs;
  });
  const services = cluster.store.all('service').map(({ spec }) => spec.name);
  const startedAt = clock.nowMs();
  const call = async (method: never, params: never) => {
    if (isAway((clock.nowMs() - startedAt) / 1_000))
      throw new SwarmdError('UNAVAILABLE', 'the leader is away');
    return await cluster.call(method, params);
  };
  const waiting = waitForStack(
    { ...cli, clock },
    { call } as never,
    { stack: 'shop', services, changed: new Set(['shop_w']), before: new Map(), revision: 2 },
    { atomic, detach: false, timeoutMs: atomic ? TIMEOUT_MS : null } as never,
  );
  for (let second = 0; second < 30; second++) {
    await cluster.run(1);
    clock.advance(1_000);
  }
  const lagMs = printedAt - (cluster.store.byName('service', 'shop_w')?.updateStatus?.completedAt ?? 0);
  return { outcome: [await waiting, cluster.store.get('stack', 'shop')?.atomic?.state], printed, lagMs };
}

test('a monitor period may outlast the timeout, and passes once', async () => {
  const { outcome, printed, lagMs } = await redeploy(
    'w: {image: a}',
    'w: {image: b, deploy: {update_config: {monitor: 12s}}}',
  );
  assert.deepEqual(outcome, [0, 'succeeded']);
  assert.match(printed, /shop_w: running\n$/);
  assert.ok(lagMs <= 2_000, `${lagMs} ms of the fake clock`);
});

for (const atomic of [false, true])
  test(`a wait outlasts an outage of the managers (atomic: ${atomic})`, async () => {
    const isAway = (second: number) => second >= 1 && second < 15;
    const { outcome, printed } = await redeploy('w: {image: a}', 'w: {image: b}', atomic, undefined, isAway);
    assert.deepEqual([outcome[0], printed], [0, 'shop_w: running\n']);
  });

test('an outage ends a wait after two minutes or at its timeout, and repeats no change', async () => {
  for (const [method, timeoutMs, lastMs] of [
    ['node.list', null, 120_000],
    ['node.list', 10_000, 10_000],
    ['service.remove', null, 0],
  ] as const) {
    const clock = new ManualClock(0);
    const cli = { ...new TestCli().cliEnv(() => {}), clock };
    let calledAt = -1;
    const call = async () => {
      calledAt = clock.nowMs();
      throw new SwarmdError('NO_LEADER', 'no leader');
    };
    const api = throughOutages(cli, throughOutages(cli, { call } as never, timeoutMs));
    const message = lastMs === 0 ? /^no leader$/ : /^no leader\nOnly the wait has ended[^\n]*$/;
    const failed = assert.rejects(api.call(method, {} as never), { code: 'NO_LEADER', message });
    for (let step = 0; step < 600; step++) {
      await setImmediate();
      clock.advance(500);
    }
    await failed;
    assert.equal(calledAt, lastMs);
  }
});

test('a service that does not come up in time is rolled back', async () => {
  const { outcome, printed } = await redeploy('w: {image: a}', 'w: {image: stuck}');
  assert.deepEqual(outcome, [1, 'rolled-back']);
  assert.match(printed, /not up in time/);
  assert.doesNotMatch(printed, /did not settle/);
});

test('a safe update that is rolled back fails the command, unless its file asks for rollbacks', async () => {
  for (const [action, exitCode] of [
    ['pause', 1],
    ['rollback', 0],
  ] as const) {
    const config = `update_config: {order: start-first, failure_action: ${action}}`;
    const deploy = `deploy: {labels: [swarmd.safe-update=true], ${config}}`;
    const { outcome, printed } = await redeploy(
      `w: {image: a, ${deploy}}`,
      `w: {image: crash, ${deploy}}`,
      false,
    );
    assert.match(printed, /update rolled back/);
    assert.equal(outcome[0], exitCode);
  }
});

test('an unchanged service that is down fails the command, which says that the deployment stays', async () => {
  const { outcome, printed } = await redeploy(
    'w: {image: a}, x: {image: stuck}',
    'w: {image: b}, x: {image: stuck}',
  );
  assert.deepEqual(outcome, [1, 'succeeded']);
  assert.match(printed, /shop_x did not settle[^]*was not rolled back/);
});

test('a global service without a node is not reported as running', async () => {
  const deploy = 'deploy: {mode: global, placement: {constraints: [node.labels.a==b]}}';
  const { outcome, printed } = await redeploy(`w: {image: a, ${deploy}}`, `w: {image: b, ${deploy}}`);
  assert.deepEqual(outcome, [0, 'succeeded']);
  assert.match(printed, /shop_w: no eligible node\n$/);
});

test('polls are frequent only early in a wait, and while reads are fast', () => {
  assert.deepEqual(
    [0, 5, 6, 20, 3_000].map((readMs) => pollDelayMs(0, readMs)),
    [50, 50, 100, 200, 200],
  );
  assert.equal(pollDelayMs(10_000, 1), 200);
});

test('a rollback after which the service still fails is not reported as a success', async () => {
  // As with an edited bound file, every task that starts from now on fails.
  const breaks = (cluster: StackCluster): void => {
    const old = new Set(cluster.store.all('task').map(({ id }) => id));
    cluster.crashes = ({ id }) => !old.has(id);
  };
  const { outcome, printed } = await redeploy('w: {image: a}', 'w: {image: b}', true, breaks);
  assert.deepEqual(outcome, [1, 'rolled-back']);
  assert.doesNotMatch(printed, /Stack shop was rolled back/);
  assert.match(printed, /Stack shop has its earlier settings again, but that did not repair shop_w\./);
});
