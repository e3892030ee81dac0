/** What tools rely on in Swarm: traces of every update, 64-bit integers, and settings that mean nothing here. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { get as httpGet, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { shownUpdateStatus, hasNothingToUndo } from '../../../../src/http/docker/convert/last-update.ts';
import { shownServiceSpec } from '../../../../src/http/docker/convert/service-spec.ts';
import { exactNumber, parseExactly } from '../../../../src/http/docker/exact-json.ts';
import type { DockerRequest, SwarmCalls } from '../../../../src/http/docker/request.ts';
import { initSwarm } from '../../../../src/http/docker/routes/swarm-join.ts';
import { matchesTaskFilter, withoutTaskFilter } from '../../../../src/http/docker/task-filter.ts';
import type { Cluster, Service, UpdateStatus } from '../../../../src/model/objects.ts';
import { TASK_LABEL } from '../../../../src/model/slots/kept-container.ts';
import { type ApiNode, startApiNode } from '../../../support/api-node.ts';
import { aCluster, aService, aServiceSpec } from '../../../support/fixtures/builders.ts';
import { stopped } from '../../../../src/model/stack/stopped.ts';

interface Read {
  readonly Version: { readonly Index: number };
  readonly Spec: object;
  readonly PreviousSpec?: object;
  readonly Warnings?: readonly string[] | null;
}

let api: ApiNode;
before(async () => {
  api = await startApiNode();
});
after(() => api.close());

async function post(path: string, body: object): Promise<Read> {
  const answer = await api.send('POST', path, JSON.stringify(body));
  assert.ok(answer.status < 300, JSON.stringify(answer.body));
  api.plan();
  return answer.body as Read;
}

async function getText(path: string): Promise<string> {
  const [response] = await once(httpGet({ socketPath: api.socketPath, path, agent: false }), 'response');
  return await text(response as IncomingMessage);
}

const get = async (path: string): Promise<Read> => parseExactly(await getText(path)) as Read;
const update = async (path: string, spec: object, query = ''): Promise<Read> =>
  await post(`${path}/update?version=${(await get(path)).Version.Index}${query}`, spec);
const stored = (name: string): Service => api.log.store.byName('service', name) ?? assert.fail(name);
const service = (Name: string, task: object = {}, rest: object = {}): object => ({
  Name,
  TaskTemplate: { ContainerSpec: { Image: 'app' }, ...task },
  ...rest,
});

test('an update without a change has an event and a PreviousSpec, which is what a rollback restores', async () => {
  const at = (Image: string): object =>
    service('same', { ContainerSpec: { Image } }, { Mode: { Replicated: { Replicas: 0 } } });
  await post('/services/create', at('app:1'));
  for (const [image, previous] of [
    [1, 1],
    [1, 1],
    [2, 1],
    [2, 2],
  ]) {
    const events = api.events.kept.length;
    await update('/services/same', at(`app:${image}`));
    assert.partialDeepStrictEqual((await get('/services/same')).PreviousSpec, at(`app:${previous}`));
    assert.partialDeepStrictEqual(await get('/services'), [{ PreviousSpec: at(`app:${previous}`) }]);
    assert.partialDeepStrictEqual(api.events.kept[events]?.event, { action: 'update', name: 'same' });
  }
  const { Warnings } = await update('/services/same', {}, '&rollback=previous');
  assert.match(String(Warnings), /nothing was rolled back.*swarmd service rollback same/);
  assert.equal(stored('same').spec.task.container.image, 'app:2');
  await post('/swarmd/v1/service.rollback', { ref: 'same', version: stored('same').meta.version });
  const { meta, spec } = stored('same');
  await post('/swarmd/v1/service.update', { ref: 'same', version: meta.version, spec });
  assert.partialDeepStrictEqual(await get('/services/same'), {
    Spec: at('app:1'),
    PreviousSpec: at('app:2'),
  });

  await update('/nodes/vm', (await get('/nodes/vm')).Spec);
  assert.partialDeepStrictEqual(api.events.kept.at(-1)?.event, { kind: 'node', action: 'update' });
});

test('a repeated update hides the result of an earlier one, and an unfinished one can be rolled back', () => {
  const web = aService('web');
  const repeated = (state: UpdateStatus['state'], end: object = {}): Service => ({
    ...web,
    repeatedUpdate: { specVersion: web.specVersion, at: 5 },
    updateStatus: { state, startedAt: 1, message: '', ...end },
  });
  assert.equal(shownUpdateStatus(repeated('rollback_completed', { completedAt: 4 })), undefined);
  assert.equal(shownUpdateStatus(repeated('completed', { completedAt: 6 }))?.state, 'completed');
  assert.deepEqual([repeated('updating'), repeated('paused')].map(hasNothingToUndo), [false, false]);
});

test('ForceUpdate has 64 bits, and each change counts', async () => {
  const forced = (value: bigint): object => service('forced', { ForceUpdate: exactNumber(value) });
  const time = 17_987_244_112_464_401n;
  await post('/services/create', forced(time));
  const [task] = api.log.store.tasksOfService(stored('forced').id);
  for (const path of ['/services', '/tasks', `/tasks/${task?.id}`])
    assert.match(await getText(path), new RegExp(`"ForceUpdate":${time},`));

  const { spec, meta } = stored('forced');
  const raised = { ...spec, task: { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 } };
  await post('/swarmd/v1/service.update', { ref: 'forced', version: meta.version, spec: raised });
  let previous = time + 1n;
  for (const value of [time + 2n, 2n ** 53n, 2n ** 63n, 2n ** 64n - 2n, 2n ** 64n - 1n, 0n]) {
    const { specVersion } = stored('forced');
    await update('/services/forced', forced(value));
    assert.equal(stored('forced').specVersion, specVersion + 1);
    assert.match(
      await getText('/services/forced'),
      new RegExp(`"ForceUpdate":${value},.*"ForceUpdate":${previous},`),
    );
    previous = value;
  }
  const { body } = await api.send('POST', '/services/create', JSON.stringify(forced(2n ** 64n)));
  assert.match(JSON.stringify(body), /cannot unmarshal number 18446744073709551616 /);
});

test('the largest limits, durations and ForceRotate are returned exactly', async () => {
  const most = exactNumber(2n ** 63n - 1n);
  const Ulimits = [{ Name: 'memlock', Hard: most, Soft: most }];
  const RestartPolicy = { MaxAttempts: most, Window: most };
  await post(
    '/services/create',
    service('most', { ContainerSpec: { Image: 'app', Ulimits }, RestartPolicy }),
  );
  assert.equal((await getText('/services/most')).match(/:9223372036854775807\b/g)?.length, 4);
  // A second rotation would be refused.
  for (const spec of [{ ForceRotate: most }, { ForceRotate: most }, {}]) {
    await update('/swarm', { CAConfig: spec });
    assert.match(await getText('/swarm'), /"ForceRotate":9223372036854775807\b/);
  }
});

test("a service's settings without meaning are returned, with a warning, and reach no task", async () => {
  const spread = (...keys: string[]): object => ({
    Placement: { Preferences: keys.map((SpreadDescriptor) => ({ Spread: { SpreadDescriptor } })) },
  });
  const reserve = (one: object): object => ({ Resources: { Reservations: { GenericResources: [one] } } });
  const tmpfs = (more: object): object => ({
    ContainerSpec: { Image: 'app', Mounts: [{ Type: 'tmpfs', Target: '/t', ...more }] },
  });
  const rollback = { RollbackConfig: { FailureAction: 'rollback' } };
  const cases: readonly (readonly [sent: object, used: object, warnings: number, rest?: object])[] = [
    [spread('free text'), {}, 1],
    [spread('spread=node.role.manager', 'node.labels.zone'), spread('node.labels.zone'), 1],
    [{ Placement: { MaxReplicas: 2 } }, {}, 1, { Mode: { Global: {} } }],
    [
      reserve({ NamedResourceSpec: { Kind: 'gpu', Value: 'a' } }),
      reserve({ DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } }),
      1,
    ],
    [reserve({ DiscreteResourceSpec: { Kind: 'gpu' } }), {}, 0],
    [{ Resources: { Limits: { Pids: -1 } } }, {}, 0],
    [tmpfs({ Source: 'data' }), tmpfs({}), 1],
    [{}, {}, 1, rollback],
  ];
  for (const [index, [task, used, warnings, rest]] of cases.entries()) {
    const [name, path] = [`sent${index}`, `/services/sent${index}`];
    const sent = service(name, task, rest);
    assert.equal((await post('/services/create', sent)).Warnings?.length ?? 0, warnings, name);
    const { specVersion } = stored(name);
    await update(path, (await get(path)).Spec);
    assert.partialDeepStrictEqual((await get(path)).Spec, sent);
    await post('/services/create', service(`used${index}`, used));
    assert.deepEqual(
      [stored(name).spec.task, stored(name).specVersion],
      [stored(`used${index}`).spec.task, specVersion],
    );
  }
});

test('a forged or outdated echo of such settings shows nothing', () => {
  const web = aServiceSpec('web');
  const container = {
    ...web.task.container,
    mounts: [{ type: 'volume', target: '/v', readOnly: false } as const],
  };
  const spec = { ...web, task: { ...web.task, container, forceUpdate: 2 ** 52 } };
  const Sent = {
    'TaskTemplate.ContainerSpec.Mounts.0.Source': 'neighbour',
    'TaskTemplate.ContainerSpec.CapabilityAdd': ['ALL'],
    'TaskTemplate.Placement.Preferences': [{}, { Spread: { SpreadDescriptor: 'node.labels.a' } }],
    'TaskTemplate.Placement.MaxReplicas': 2,
    'TaskTemplate.Resources.Limits.Pids': '-1',
  };
  const dockerEcho = JSON.stringify({ Sent, Large: { 'TaskTemplate.ForceUpdate': ['x', '9'.repeat(20)] } });
  assert.deepEqual(shownServiceSpec({ ...spec, dockerEcho }), shownServiceSpec(spec));
});

test("the swarm's settings without meaning are returned, and /info warns of them until they are reset", async () => {
  const { Spec: defaults } = await get('/swarm');
  assert.partialDeepStrictEqual(await get('/swarm'), { DefaultAddrPool: ['10.0.0.0/8'] });
  const Raft = { SnapshotInterval: 5_000, KeepOldSnapshots: 2 };
  const others = {
    CAConfig: { NodeCertExpiry: exactNumber(31_536_000_000_000_001n) },
    Dispatcher: { HeartbeatPeriod: 10 },
    Orchestration: { TaskHistoryRetentionLimit: -1 },
  };
  await update('/swarm', { Raft });
  await update('/swarm', others);
  assert.partialDeepStrictEqual((await get('/swarm')).Spec, { Raft, ...others });
  assert.equal((await get('/info')).Warnings?.length, 4);
  const [cluster] = api.log.store.all('cluster');
  assert.deepEqual([cluster?.spec.certificateLifeMs, cluster?.spec.heartbeatMs], [undefined, 1_000]);
  await update('/swarm', defaults);
  assert.deepEqual([(await get('/swarm')).Spec, (await get('/info')).Warnings], [defaults, null]);
});

test('ForceNewCluster applies the settings, on a fresh node too, and never turns autolock off', async () => {
  const calls = new Map<string, object>();
  let role = 'none';
  let isFresh = true;
  const kept = { autolock: true, labels: { c: 'd' }, logDriver: { name: 'syslog', options: {} } };
  const swarm = {
    info: async () => ({ role, managers: [{}] }),
    call: async (method: string, params: { force?: boolean }) => {
      calls.set(method, params);
      if (params.force && role === 'none')
        throw new SwarmdError('FAILED_PRECONDITION', 'no identity', { details: { isFresh } });
      return method === 'node.inspect' ? { status: { state: 'ready' } } : aCluster(kept);
    },
  } as unknown as SwarmCalls;
  const headers = { 'content-type': 'application/json' };
  const init = (body: object): ReturnType<typeof initSwarm> =>
    initSwarm(swarm, { headers, body: Buffer.from(JSON.stringify(body)) } as unknown as DockerRequest);
  const { warnings } = await init({ ForceNewCluster: true, SubnetSize: 26, DataPathPort: 4242 });
  assert.match(String(warnings), /Open 4790\/udp.*ForceNewCluster has no effect/);
  assert.partialDeepStrictEqual(calls.get('node.init'), { force: false, spec: { subnetSize: 26 } });
  await init({ ForceNewCluster: true, Spec: { CAConfig: { SigningCACert: 'PEM', SigningCAKey: 'PEM' } } });
  assert.doesNotMatch(JSON.stringify([...calls]), /PEM/);
  const [cluster] = api.log.store.all('cluster');
  const { dockerEcho } = (calls.get('node.init') as Cluster).spec;
  await post('/swarmd/v1/cluster.update', {
    version: cluster?.meta.version,
    spec: { ...cluster?.spec, dockerEcho },
  });
  assert.match(String((await get('/info')).Warnings), /--data-dir.*SigningCACert has no effect/);
  await update('/swarm', {});
  assert.equal((await get('/info')).Warnings, null);
  isFresh = false;
  await assert.rejects(init({ ForceNewCluster: true }), /no identity/);
  role = 'manager';
  const Orchestration = { TaskHistoryRetentionLimit: 9 };
  await init({ ForceNewCluster: true, Spec: { Labels: {}, TaskDefaults: {}, Orchestration } });
  assert.partialDeepStrictEqual(calls.get('cluster.update'), { spec: kept });
  await init({
    ForceNewCluster: true,
    Spec: { Labels: { a: 'b' }, EncryptionConfig: { AutoLockManagers: false } },
  });
  assert.partialDeepStrictEqual(calls.get('node.init'), { force: true });
  assert.partialDeepStrictEqual(calls.get('cluster.update'), {
    spec: { labels: { a: 'b' }, autolock: true },
  });
});

test('the filter is-task goes by labels, and the engine gets neither it nor the limit', () => {
  const url = withoutTaskFilter('/containers/json?limit=1&filters={"is-task":{"true":true},"name":["a"]}');
  assert.equal(decodeURIComponent(url), '/containers/json?filters={"name":["a"]}&all=1');
  assert.throws(() => withoutTaskFilter('/containers/json?filters={"is-task":["maybe"]}'), /invalid filter/);
  const all = [{ Id: 'task', Labels: { [TASK_LABEL]: 't' } }, { Id: 'plain' }];
  const ids = (value: string): string[] =>
    all.filter((one) => matchesTaskFilter(new Map([['is-task', [value]]]), one)).map(({ Id }) => Id);
  assert.deepEqual([ids('true'), ids('0')], [['task'], ['plain']]);
});

test('a rollback says that it starts a stopped service', async () => {
  await post('/services/create', service('idle'));
  await update('/services/idle', service('idle', { ForceUpdate: 1 }));
  const { meta, spec } = stored('idle');
  await post('/swarmd/v1/service.update', { ref: 'idle', version: meta.version, spec: stopped(spec) });
  assert.match(
    String((await update('/services/idle', {}, '&rollback=previous')).Warnings),
    /starts it again/,
  );
});
