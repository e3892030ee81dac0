/** A command that waits reports on its own change, whatever other commands do meanwhile. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SUPPORTED_FEATURE_LEVEL } from '../../../src/base/feature-level.ts';
import { errorMessage } from '../../../src/base/errors.ts';
import { awaitServices, stopInOrder } from '../../../src/cli/commands/project/lifecycle.ts';
import { waitForStack } from '../../../src/cli/commands/stack/after-deploy.ts';
import { applyTarget } from '../../../src/cli/commands/stack/deployment.ts';
import { waitUntilStopped } from '../../../src/cli/commands/stack/remove.ts';
import type { ApiConnection, CliEnv } from '../../../src/cli/context.ts';
import { reportOutcome } from '../../../src/cli/wait/outcome.ts';
import { OwnChange } from '../../../src/cli/wait/own-change.ts';
import { afterChange, waitForService } from '../../../src/cli/wait/service.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { started, stopped } from '../../../src/model/stack/stopped.ts';
import { TestCli } from '../../support/cli.ts';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { aService } from '../../support/fixtures/builders.ts';
import { StackCluster, target } from '../../support/fixtures/stack-cluster.ts';

type Command = (cli: CliEnv, api: ApiConnection, cluster: StackCluster) => Promise<number>;
type Act = (cluster: StackCluster) => Promise<unknown>;
type Edit = (spec: ServiceSpec) => ServiceSpec;

/** Runs the command on a stack with `w` and `x`. The other act comes three seconds later. */
async function race(command: Command, other: Act = () => Promise.resolve()) {
  const cluster = new StackCluster(SUPPORTED_FEATURE_LEVEL);
  await cluster.elect();
  await cluster.apply(files('a'));
  await cluster.run(1);
  const clock = new ManualClock(cluster.log.nowMs);
  let printed = '';
  let exitCode: number | undefined;
  const cli = { ...new TestCli().cliEnv((_, text) => void (printed += text)), clock };
  void command(cli, { call: cluster.call.bind(cluster) } as never, cluster)
    .catch((error: unknown) => ((printed += errorMessage(error)), 1))
    .then((code) => (exitCode = code));
  for (let second = 0; second < 40 && exitCode === undefined; second++) {
    if (second === 3) await other(cluster);
    await cluster.run(1);
    clock.advance(1_000);
  }
  await cluster.run(1);
  return { exitCode, printed };
}

const files = (w: string, x = 'a') => target(`services: {w: {image: ${w}}, x: {image: ${x}}}`);
const scaled =
  (replicas: number): Edit =>
  (spec) => ({ ...spec, mode: { kind: 'replicated', replicas } });
const labelled: Edit = (spec) => ({ ...spec, labels: { ...spec.labels, team: 'a' } });
const withImage =
  (image: string): Edit =>
  ({ task, ...spec }) => ({ ...spec, task: { ...task, container: { ...task.container, image } } });
const change =
  (edit: Edit): Act =>
  (cluster) =>
    cluster.update('shop_w', edit);

/** @param atOnce comes between the deployment and its first read. */
function deploy(what: ReturnType<typeof files>, atomic = false, atOnce?: Act): Command {
  return async (cli, api, cluster) => {
    const options = { atomic, detach: false, timeoutMs: 30_000 } as never;
    const stack = { services: what.definition?.services ?? [], existing: cluster.store.all('service') };
    const deployed = await applyTarget(cli, api, what, stack, options);
    await atOnce?.(cluster);
    return await waitForStack(cli, api, deployed, options);
  };
}

function update(edit: Edit): Command {
  return async (cli, api, cluster) => {
    const before = cluster.service('shop_w');
    await cluster.update('shop_w', edit);
    const own = afterChange(before, cluster.service('shop_w'));
    const wait = { quiet: true, watchMaxMs: Infinity, timeoutMs: null, ...own };
    return reportOutcome(cli, await waitForService(cli, api, before, wait), false, 'shop_w');
  };
}

const rollBack: Act = (cluster) =>
  cluster.call('service.rollback', { ref: 'shop_w', version: cluster.service('shop_w').meta.version });

const SUPERSEDED: Record<string, readonly [Command, Act?]> = {
  'a deployment by another': [deploy(files('stuck')), (cluster) => cluster.apply(files('b'))],
  'a deployment by another, before its first read': [
    deploy(files('stuck'), false, (cluster) => cluster.apply(files('b'))),
  ],
  'a deployment by an update': [deploy(files('stuck')), change(withImage('b'))],
  'a deployment by a rollback': [deploy(files('stuck')), rollBack],
  'a deployment by a stop': [deploy(files('stuck')), change(stopped)],
  'an atomic deployment by another': [deploy(files('stuck'), true), (cluster) => cluster.apply(files('b'))],
  'an atomic deployment by an update': [deploy(files('stuck'), true), change(withImage('b'))],
  'a service that had come up, while its deployment waited for another': [
    deploy(target('services: {w: {image: b, deploy: {update_config: {monitor: 1ms}}}, x: {image: b}}')),
    change(withImage('c')),
  ],
  'an update by another': [update(withImage('stuck')), change(withImage('b'))],
  'scaling by scaling': [update(scaled(3)), change(scaled(2))],
};

for (const [name, [command, other]] of Object.entries(SUPERSEDED))
  test(`superseded: ${name}`, async () => {
    const { exitCode, printed } = await race(command, other);
    assert.match(printed, /Error: superseded/);
    assert.equal(exitCode, 1);
  });

test('a wait names the service that was removed and created again meanwhile', async () => {
  const { exitCode, printed } = await race(update(withImage('stuck')), async (cluster) => {
    await cluster.call('service.remove', { ref: 'shop_w' });
    await cluster.run(1);
    await cluster.apply(files('b'));
  });
  assert.deepEqual([exitCode, printed], [1, 'Error: service shop_w was removed meanwhile\n']);
});

const UNHARMED: Record<string, readonly [Command, Act?]> = {
  'the same deployment': [deploy(files('b')), (cluster) => cluster.apply(files('b'))],
  'scaling during a deployment': [deploy(files('b')), change(scaled(3))],
  'scaling before its first read': [deploy(files('b'), false, change(scaled(3)))],
  "the command's own scaling to 0": [
    async (cli, api, cluster) => {
      const before = await api.call('service.list', { stack: 'shop' });
      await cluster.update('shop_w', scaled(0));
      return await awaitServices(cli, api, 'shop', before);
    },
  ],
  'a label during an update': [update(withImage('b')), change(labelled)],
  'a restart during an update': [
    update(withImage('b')),
    change((spec) => ({ ...spec, task: { ...spec.task, forceUpdate: 1 } })),
  ],
};

for (const [name, [command, other]] of Object.entries(UNHARMED))
  test(`not superseded: ${name}`, async () => {
    const { exitCode, printed } = await race(command, other);
    assert.equal(exitCode, 0, printed);
  });

test("the automatic rollback of a command's own update is reported as that", async () => {
  const config = 'deploy: {update_config: {failure_action: rollback}}';
  const { printed } = await race(deploy(target(`services: {w: {image: crash, ${config}}}`)));
  assert.match(printed, /rolled back/);
  assert.doesNotMatch(printed, /superseded/);
});

test('a stop ends when another command starts the service again', async () => {
  const { exitCode, printed } = await race(async (cli, api, cluster) => {
    const all = await api.call('service.list', { stack: 'shop' });
    const stopping = stopInOrder(cli, api, { all, services: all.slice(0, 1) }, {});
    const { name } = all[0]?.spec ?? assert.fail();
    while (cluster.service(name).specVersion === 1) await setImmediate();
    await cluster.update(name, started);
    await stopping;
    return 0;
  });
  assert.match(printed, /^superseded/);
  assert.equal(exitCode, 1);
});

test('the wait of a removal ends when the stack is deployed again', async () => {
  const { exitCode, printed } = await race(async (cli, api, cluster) => {
    await api.call('stack.remove', { stack: 'shop' });
    await cluster.apply(target('services: {y: {image: a}}'));
    await cluster.run(1);
    await waitUntilStopped(cli, api, 'shop');
    return 0;
  });
  assert.match(printed, /^superseded/);
  assert.equal(exitCode, 1);
});

test('an automatic update of the same tag supersedes nothing', () => {
  for (const autoUpdate of [undefined, { intervalMs: 1_000 }]) {
    const own = aService('web');
    const spec = { ...own.spec, ...(autoUpdate && { autoUpdate }) };
    const pinned = { ...own, spec: withImage(`web:1@sha256:${'a'.repeat(64)}`)(spec), specVersion: 2 };
    assert.equal(new OwnChange(undefined, { ...own, spec }).isSuperseded(pinned), autoUpdate === undefined);
  }
});
