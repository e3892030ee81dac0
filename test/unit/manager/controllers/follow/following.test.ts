/** The leader's polls on a store in memory, with a scripted repository and registry. */
import assert from 'node:assert/strict';
import { describe, test, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ManualClock } from '../../../../support/fakes/manual-clock.ts';
import { ok, refuse } from '../../../../../src/base/result.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { unpack } from '../../../../../src/manager/records/audit/records.ts';
import {
  decideAutoUpdate,
  lookupNodes,
} from '../../../../../src/manager/controllers/follow/core/auto-update.ts';
import { Following } from '../../../../../src/manager/controllers/follow/following.ts';
import type { ImageQuery } from '../../../../../src/manager/controllers/follow/image-lookup.ts';
import type { Repositories } from '../../../../../src/manager/calls/repositories.ts';
import { registration } from '../../../../../src/manager/controllers/images/records.ts';
import { inspectStack, stackHistory } from '../../../../../src/manager/controllers/stacks/views.ts';
import { automaticRollback } from '../../../../../src/manager/planning/update/start.ts';
import type { LeaderMethod } from '../../../../../src/model/api.ts';
import type { NodeId, ServiceId } from '../../../../../src/model/ids.ts';
import type { ClusterNode, Service } from '../../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import type { StackDefinition } from '../../../../../src/model/stack/definition.ts';
import {
  aCluster,
  aNode,
  aService,
  aServiceSpec,
  aTask,
  aTaskSpec,
} from '../../../../support/fixtures/builders.ts';
import { aConnection, apiContext, MemoryLog, recordingLogger } from '../../../../support/fixtures/manager.ts';

const digest = (digit: number): string => `sha256:${String(digit).repeat(64)}`;
const commitId = (digit: number): string => String(digit).repeat(40);

function web(name: string, over: Partial<ServiceSpec> = {}, env: string[] = []): ServiceSpec {
  const task = aTaskSpec();
  const labels = { 'com.docker.stack.namespace': 'shop', 'com.docker.stack.image': 'web:1' };
  return aServiceSpec(`shop_${name}`, {
    labels,
    task: { ...task, container: { ...task.container, env } },
    ...over,
  });
}

function stackOf(...services: ServiceSpec[]): StackDefinition {
  const none = { networks: [], secrets: [], configs: [] };
  return { name: 'shop', services, ...none, external: none, versioned: { secrets: [], configs: [] } };
}

function withEngine(node: ClusterNode, featureLevel = 3): ClusterNode {
  return { ...node, description: { ...node.description, engineVersion: '28', featureLevel } };
}

function aLeader(t: TestContext, first: StackDefinition, featureLevel = 3) {
  const log = new MemoryLog();
  log.apply([
    { kind: 'create', table: 'cluster', object: { ...aCluster(), featureLevel } },
    { kind: 'create', table: 'node', object: withEngine(aNode('n1')) },
  ]);
  const remote = {
    head: 1,
    definition: first as StackDefinition | null,
    isDown: false,
    heads: 0,
    loads: 0,
    duringLoad: async (): Promise<unknown> => null,
  };
  const registry = { digest: digest(1) as string | null, lookups: 0 };
  const repositories: Repositories = {
    head: async () => {
      remote.heads++;
      return remote.isDown
        ? refuse({ reason: 'FetchFailed', message: 'down', commit: '' } as const)
        : ok(commitId(remote.head));
    },
    load: async () => {
      remote.loads++;
      await remote.duringLoad();
      const commit = { id: commitId(remote.head), subject: 'Change' };
      const { definition } = remote;
      return definition === null
        ? refuse({ reason: 'InvalidFiles', message: '2 errors:\n  one\n  two', commit: commit.id } as const)
        : ok({ commit, definition, warnings: [] });
    },
  };
  const call = async (_method: string, query: unknown): Promise<unknown> => {
    registry.lookups++;
    if (registry.digest === null) throw new Error('refused');
    return { image: `${(query as ImageQuery).image}@${registry.digest}`, platforms: [] };
  };
  const context = { ...apiContext(log), repositories, connectionOf: () => ({ ...aConnection(null), call }) };
  const clock = new ManualClock();
  const following = new Following(context, { clock, log: recordingLogger([]) });
  log.onApplied = (changes) => following.changed(changes);
  t.after(() => following.stop());
  const api = (method: LeaderMethod, params: object): Promise<unknown> =>
    runMethod(context, method, params, t.signal);
  return {
    log,
    remote,
    registry,
    api,
    follow: () => api('source.follow', { stack: 'shop', spec: { url: '/shop', intervalMs: 1000 } }),
    service: (name: string): Service => log.store.byName('service', `shop_${name}`) ?? assert.fail(name),
    state: () => inspectStack(log.store, 'shop').source?.state,
    causes: () => stackHistory(log.store, 'shop').map(({ cause }) => cause),
    async pass(seconds: number): Promise<void> {
      for (let second = 0; second < seconds; second++) {
        clock.advance(1000);
        await setImmediate();
      }
    },
  };
}

describe('a followed repository', () => {
  test('polls without news write nothing, and an invalid commit is loaded once', async (t) => {
    const { log, remote, follow, pass, api, state } = aLeader(t, stackOf(web('a')));
    await follow();
    const written = log.batches.length;
    await pass(5);
    assert.deepEqual([remote.heads, remote.loads, log.batches.length], [6, 1, written]);
    Object.assign(remote, { head: 2, definition: null });
    await pass(5);
    assert.deepEqual([state(), remote.loads, log.batches.length], ['failed', 2, written + 1]);
    await assert.rejects(api('source.sync', { stack: 'shop' }), {
      code: 'COMPOSE',
      message: 'commit 222222222222 is not deployed: 2 errors: one; two',
    });
    remote.head = 1;
    await pass(1);
    assert.equal(state(), 'synced');
  });

  test('a commit that exceeds a quota is not deployed', async (t) => {
    const { log, remote, follow, pass, service } = aLeader(t, stackOf(web('a')));
    await follow();
    const object = { id: 'shop', meta: service('a').meta, limits: { tasks: 1 } };
    log.apply([{ kind: 'create', table: 'quota', object }]);
    Object.assign(remote, { head: 2, definition: stackOf(web('a'), web('b')) });
    await pass(2);
    assert.match(log.store.get('source', 'shop')?.problem?.message ?? '', /^quota shop exceeded for tasks/);
    assert.equal(log.store.count('service'), 1);
  });

  test('an unreachable server is polled ever less often, until a sync succeeds', async (t) => {
    const { remote, follow, pass, api } = aLeader(t, stackOf(web('a')));
    await follow();
    Object.assign(remote, { isDown: true, heads: 0 });
    await pass(100);
    assert.equal(remote.heads, 6);
    remote.isDown = false;
    await api('source.sync', { stack: 'shop' });
    await pass(3);
    assert.equal(remote.heads, 10);
  });

  test('a stack that is removed while a commit loads stays removed', async (t) => {
    const { log, remote, follow, pass, api } = aLeader(t, stackOf(web('a')));
    await follow();
    Object.assign(remote, {
      head: 2,
      definition: stackOf(web('b')),
      duringLoad: () => api('stack.remove', { stack: 'shop' }),
    });
    await pass(3);
    assert.deepEqual([remote.loads, log.store.count('source'), log.store.count('stack')], [2, 0, 0]);
  });

  test('a commit that was deployed but not recorded is not deployed again after its rollback', async (t) => {
    const { log, remote, follow, pass, api, state, causes } = aLeader(t, stackOf(web('a')));
    await follow();
    Object.assign(remote, { head: 2, definition: stackOf(web('a', {}, ['A=2'])) });
    log.answers.push(null, { kind: 'not-leader' });
    await pass(1);
    await api('stack.apply', { stack: 'shop', revision: 1 });
    await pass(5);
    assert.deepEqual([state(), causes()], ['rolled-back', ['deploy', 'deploy', 'rollback']]);
  });

  test('a deployment by hand is drift until the stack is as the commit has it', async (t) => {
    const { follow, pass, api, state, service } = aLeader(t, stackOf(web('a')));
    await follow();
    await api('stack.apply', { stack: 'shop', definition: stackOf(web('a', {}, ['A=hand'])) });
    await pass(2);
    assert.deepEqual([state(), service('a').spec.task.container.env], ['drifted', ['A=hand']]);
    await api('stack.apply', { stack: 'shop', revision: 1 });
    assert.equal(state(), 'synced');
  });
});

test('the audit log has each commit and image update, no poll, and no credential', async (t) => {
  const auto = { autoUpdate: { intervalMs: 1000 } };
  const { log, remote, registry, api, pass } = aLeader(t, stackOf(web('a', auto)), 4);
  // Only a manager, or a node that runs the service, is trusted with its credentials.
  const manager = { raftId: 1, address: '127.0.0.1:2377' };
  const node = withEngine(aNode('m1'), 4);
  log.apply([
    { kind: 'create', table: 'node', object: { ...node, spec: { ...node.spec, role: 'manager' }, manager } },
  ]);
  const auth = btoa(JSON.stringify({ username: 'u', password: 'PLANTED' }));
  const follow = (url: string) =>
    api('source.follow', {
      stack: 'shop',
      spec: { url, intervalMs: 1000 },
      registryAuth: { 'docker.io': auth },
    });
  for (const url of ['https://u:PLANTED@git.invalid/shop', 'https://PLANTED@git.invalid/shop'])
    await assert.rejects(
      follow(url),
      ({ message }: Error) => /password/.test(message) && !/PLANTED/.test(message),
    );
  await follow('/shop');
  await pass(3);
  Object.assign(remote, { head: 2, definition: stackOf(web('a', auto), web('b', {}, ['A=PLANTED'])) });
  await pass(3);
  registry.digest = digest(2);
  await pass(3);
  await api('source.sync', { stack: 'shop', force: true });
  await api('source.remove', { stack: 'shop' });
  const records = Array.from(log.store.all('audit'), unpack);
  assert.deepEqual(
    records.map(({ caller, operation, stack }) => `${caller.name} ${operation} ${stack}`),
    [
      // The deployment, then the source.
      'local source.follow shop',
      'local source.follow shop',
      'git source.sync shop',
      'auto-update service.update shop',
      'local source.sync shop',
      'local source.remove shop',
    ],
  );
  assert.equal(records[0]?.objects.find(({ kind }) => kind === 'credential')?.name, 'shop_a');
  const fields = records[3]?.objects.find(({ name }) => name === 'shop_a')?.fields;
  assert.deepEqual(fields, [
    { path: ['task', 'container', 'image'], old: `web:1@${digest(1)}`, new: `web:1@${digest(2)}` },
  ]);
  assert.doesNotMatch(JSON.stringify(records), new RegExp(`PLANTED|${auth}`));
});

describe('automatic updates', () => {
  const auto = { autoUpdate: { intervalMs: 1000 } };
  const imageOf = ({ spec }: Service): string => spec.task.container.image;

  test('services share a lookup and a revision; others keep their digest', async (t) => {
    const { registry, follow, pass, service, state, causes } = aLeader(
      t,
      stackOf(web('a', auto), web('b', auto), web('c')),
    );
    await follow();
    Object.assign(registry, { digest: digest(2), lookups: 0 });
    await pass(3);
    assert.deepEqual(
      ['a', 'b', 'c'].map(service).map(imageOf),
      [2, 2, 1].map((one) => `web:1@${digest(one)}`),
    );
    assert.deepEqual([registry.lookups, state(), causes()], [3, 'synced', ['deploy', 'auto-update']]);
  });

  test('an image that was pushed to the cluster is followed without a registry', async (t) => {
    const { log, registry, follow, pass, service } = aLeader(t, stackOf(web('a', auto)));
    const push = (digit: number): unknown => {
      const image = {
        digest: digest(digit),
        name: 'web:1',
        platform: { os: 'linux', architecture: 'amd64' },
        sizeBytes: 1,
      };
      return log.apply(registration(log.store, 'n1' as NodeId, image, 0));
    };
    push(3);
    await follow();
    assert.equal(imageOf(service('a')), `swarmd.internal/web:1@${digest(3)}`);
    push(4);
    await pass(1);
    assert.deepEqual([imageOf(service('a')), registry.lookups], [`swarmd.internal/web:1@${digest(4)}`, 0]);
  });

  for (const mode of [
    { kind: 'replicated', replicas: 1 },
    { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 },
  ] as const) {
    test(`a running ${mode.kind} migration is not interrupted, and its dependant does not overtake it`, async (t) => {
      const dependsOn = [
        { service: 'shop_m', condition: 'completed', required: true, restart: false },
      ] as const;
      const stack = stackOf(web('a', { ...auto, dependsOn }), web('m', { ...auto, mode }));
      const { log, registry, follow, pass, service } = aLeader(t, stack);
      await follow();
      const object = aTask('t', service('m').id, 'running');
      log.apply([{ kind: 'create', table: 'task', object }]);
      const digests = (): string[] => ['a', 'm'].map((name) => imageOf(service(name)).slice(-1));
      registry.digest = digest(2);
      await pass(1);
      assert.deepEqual(digests(), ['1', '1']);
      log.apply([{ kind: 'delete', table: 'task', id: object.id, expect: null }]);
      await pass(1);
      assert.deepEqual(digests(), ['2', '2']);
    });
  }

  test('a failing lookup is reported once and backs off', async (t) => {
    const { log, registry, follow, pass, service } = aLeader(t, stackOf(web('a', auto)));
    await follow();
    const written = log.batches.length;
    Object.assign(registry, { digest: null, lookups: 0 });
    await pass(20);
    assert.deepEqual([registry.lookups, log.batches.length - written], [4, 1]);
    assert.match(
      service('a').autoUpdateStatus?.problem ?? '',
      /^the lookup of its tag failed: refused \(node /,
    );
  });

  test('a deployment without a digest does not undo one', async (t) => {
    const { registry, follow, pass, service, api } = aLeader(t, stackOf(web('a', auto)));
    await follow();
    registry.digest = digest(2);
    await pass(1);
    const updated = service('a');
    await api('stack.apply', { stack: 'shop', definition: stackOf(web('a', auto)) });
    assert.equal(service('a'), updated);
  });

  test('a digest that was rolled back returns only with another change of the tasks', async (t) => {
    const { log, remote, registry, follow, pass, service } = aLeader(t, stackOf(web('a', auto)));
    await follow();
    registry.digest = digest(2);
    await pass(1);
    const { updateStatus: _done, ...object } = automaticRollback(service('a'), 'task', 0) ?? assert.fail();
    log.apply([{ kind: 'update', table: 'service', object, expect: object.meta.version }]);
    Object.assign(remote, { head: 2, definition: stackOf(web('a', auto), web('b')) });
    await pass(3);
    assert.deepEqual(['a', 'b'].map(service).map(imageOf), [`web:1@${digest(1)}`, `web:1@${digest(2)}`]);
    Object.assign(remote, { head: 3, definition: stackOf(web('a', auto, ['NEEDED=1'])) });
    await pass(1);
    assert.equal(imageOf(service('a')), `web:1@${digest(2)}`);
  });

  test('an update waits for one in progress, and never widens or leaves the platforms', () => {
    const [amd64, arm64] = [
      { os: 'linux', architecture: 'amd64' },
      { os: 'linux', architecture: 'arm64' },
    ];
    const task = aTaskSpec();
    const service = aService('web', {
      spec: aServiceSpec('web', {
        ...auto,
        task: { ...task, placement: { ...task.placement, platforms: [arm64] } },
      }),
    });
    const decide = (one: Service, ...platforms: (typeof amd64)[]): unknown => {
      const step = decideAutoUpdate(
        new MemoryLog().store,
        one,
        ok({ image: `web:1@${digest(2)}`, platforms }),
      );
      return step.kind === 'update' ? step.spec.task.placement.platforms : step.problem;
    };
    assert.deepEqual(decide(service, amd64, arm64), [arm64]);
    assert.match(String(decide(service, amd64)), /has no image for the service's platforms/);
    assert.match(
      String(decide({ ...service, updateStatus: { state: 'updating', startedAt: 0, message: '' } }, arm64)),
      /waits/,
    );
  });

  test('credentials go only to nodes that have them, and no lookup to an older node', () => {
    const log = new MemoryLog();
    const nodes = [withEngine(aNode('idle')), withEngine(aNode('old'), 2), withEngine(aNode('runs'))];
    log.apply([
      ...nodes.map((object) => ({ kind: 'create', table: 'node', object }) as const),
      { kind: 'create', table: 'task', object: aTask('t', 'web', 'running', { nodeId: nodes[2]?.id ?? '' }) },
    ]);
    assert.deepEqual(lookupNodes(log.store, ['web' as ServiceId], false), ['runs', 'idle']);
    assert.deepEqual(lookupNodes(log.store, ['web' as ServiceId], true), ['runs']);
  });
});
