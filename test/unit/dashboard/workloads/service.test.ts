/** The actions and the settings on a service's page. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { serviceLines } from '../../../../src/presentation/pretty.ts';
import { commandOf, offersOf, parseCount } from '../../../../src/dashboard/browser/pages/services/offers.ts';
import { groupSettings, settingsOf } from '../../../../src/dashboard/browser/pages/services/settings.ts';
import { applyAction, planAction } from '../../../../src/dashboard/shared/actions.ts';
import type { ApiClient, ServiceView } from '../../../../src/model/api.ts';
import type { ServiceSpec } from '../../../../src/model/spec.ts';
import { aService, aServiceSpec, aTaskSpec } from '../../../support/fixtures/builders.ts';

const { signal } = new AbortController();
const KEY = { once: 'a-key-of-sixteen' };

function view(spec: Partial<ServiceSpec> = {}, over: Partial<ServiceView> = {}): ServiceView {
  const taskCounts = { running: 3, desired: 3, completed: 0 };
  return {
    ...aService('web'),
    spec: aServiceSpec('web', { mode: { kind: 'replicated', replicas: 3 }, ...spec }),
    taskCounts,
    ...over,
  };
}

const CANARY = { canary: { replicas: 1 } };
const WAITING = view(CANARY, {
  previousSpec: aServiceSpec('web', CANARY),
  canaryStatus: { stableVersion: 0, state: 'ready', readyAt: 0 },
});

/** Answers with `service`, and records all other calls. */
function apiWith(
  service: ServiceView,
  moves: object[] = [],
): Pick<ApiClient, 'call'> & { readonly calls: [string, Record<string, unknown>][] } {
  const calls: [string, Record<string, unknown>][] = [];
  const call = (method: string, params: Record<string, unknown>): Promise<unknown> => {
    if (method.endsWith('.inspect')) return Promise.resolve(service);
    calls.push([method, params]);
    return Promise.resolve({ moves, shortages: [], settled: true, quorum: null, warnings: [method] });
  };
  return { calls, call: call as ApiClient['call'] };
}

test('a service offers only the actions that apply to it', () => {
  const labels = (service: ServiceView): string =>
    offersOf(service)
      .map(({ label }) => label)
      .join(', ');
  assert.equal(labels(view()), 'Scale, Restart, Remove');
  assert.equal(labels(WAITING), 'Promote, Abort, Scale, Restart, Remove');
  const starting = { ...WAITING, canaryStatus: { stableVersion: 0, state: 'starting' } } as const;
  const failed = { ...WAITING, updateStatus: { state: 'paused', message: '', startedAt: 0 } } as ServiceView;
  for (const service of [starting, failed]) assert.equal(labels(service), 'Abort, Scale, Restart, Remove');
  assert.equal(
    labels(view({ mode: { kind: 'global-job' } }, { previousSpec: aServiceSpec('web') })),
    'Run now, Roll back, Remove',
  );
  assert.equal(labels(view({}, { pendingDelete: true })), '');
});

test('each action has its command', () => {
  const kinds = ['scale', 'restart', 'rollback', 'promote', 'run', 'remove'] as const;
  assert.deepEqual(
    kinds.map((kind) => commandOf('web', { kind, id: 'id', count: 0, endsRun: true }).join(' ')),
    [
      'service scale web=0',
      'service update --force web',
      'service rollback web',
      'service promote web',
      'service run --replace web',
      'service rm web',
    ],
  );
  assert.deepEqual(['0', '12', '', '-1', '1.5', '1e3'].map(parseCount), [0, 12, null, null, null, null]);
});

for (const [kind, method] of [
  ['scale', 'update'],
  ['restart', 'update'],
  ['rollback', 'rollback'],
  ['promote', 'promote'],
  ['run', 'run'],
  ['remove', 'remove'],
] as const) {
  test(`${kind} is applied with its key, and only to the spec that was previewed`, async () => {
    const { action } = await planAction(apiWith(WAITING), { kind, id: 'web', count: 2 }, signal);
    const changed = apiWith({ ...WAITING, specVersion: 2 });
    await assert.rejects(applyAction(changed, action, signal, KEY), /was modified concurrently/);
    assert.deepEqual(changed.calls, []);
    const same = apiWith(WAITING);
    await applyAction(same, action, signal, KEY);
    assert.deepEqual(
      same.calls.map(([name, { once }]) => [name, once]),
      [[`service.${method}`, KEY.once]],
    );
  });
}

test("an action returns the manager's warnings", async () => {
  for (const [kind, method] of [
    ['restart', 'service.update'],
    ['rollback', 'service.rollback'],
    ['drain', 'node.update'],
  ] as const) {
    const action = { kind, id: 'web', specVersion: WAITING.specVersion };
    assert.deepEqual(await applyAction(apiWith(WAITING), action, signal), [method]);
  }
});

test('a promotion counts the tasks that are left, and needs canaries', async () => {
  const { effects } = await planAction(apiWith(WAITING), { kind: 'promote', id: 'web' }, signal);
  assert.match(effects.join(' '), /2 more tasks, 1 at a time/);
  await assert.rejects(planAction(apiWith(view()), { kind: 'promote', id: 'web' }, signal), /no canaries/);
});

test('the settings show the pace that the strategy recreate really has', () => {
  const lines = serviceLines(view({ rollout: { strategy: 'recreate' } }), [], 0);
  assert.match(JSON.stringify(lines), /all at once, stop-first/);
  assert.doesNotMatch(JSON.stringify(lines), /at a time/);
});

test('a forecast says that a task would start without its data', async () => {
  const move = {
    kind: 'move',
    service: 'web',
    name: 'web.1',
    from: 'a',
    to: 'b',
    reason: 'volume db is empty',
  };
  const { effects } = await planAction(apiWith(view(), [move]), { kind: 'restart', id: 'web' }, signal);
  assert.equal(effects.at(-1), 'web.1 moves from a to b: volume db is empty.');
});

test('a rollback is forecast without canaries', async () => {
  const api = apiWith(view(CANARY, { previousSpec: aServiceSpec('web', CANARY) }));
  await planAction(api, { kind: 'rollback', id: 'web' }, signal);
  assert.deepEqual(
    api.calls.map(([name, { spec }]) => [name, (spec as ServiceSpec).canary]),
    [['service.forecast', undefined]],
  );
});

test('settings go to their groups, and the environment to none', () => {
  const container = {
    ...aTaskSpec().container,
    env: ['PASSWORD=hunter2'],
    user: 'app',
    healthCheck: { test: ['CMD', 'true'] },
  };
  const task = aTaskSpec({ container, resources: { limits: { nanoCpus: 1e9 } } });
  const groups = groupSettings(
    settingsOf(serviceLines(view({ task, disruptionBudget: { minAvailable: 2 } }), [], 0)),
  );
  assert.deepEqual(
    Object.fromEntries(
      groups
        .filter(([, lines]) => lines.length > 0)
        .map(([group, lines]) => [group, lines.map(([label]) => label).join(', ')]),
    ),
    {
      General: 'ID, Mode, Created',
      Image: 'Runtime',
      Resources: 'Limits',
      Network: 'Endpoint mode',
      'Health checks': 'Health check',
      'Updates and restarts': 'Restart, Disruption budget, Update config, Rollback config',
      Container: 'User',
    },
  );
  assert.doesNotMatch(JSON.stringify(groups), /hunter2/);
});
