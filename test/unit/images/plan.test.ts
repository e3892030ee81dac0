import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  HOLDERS_MAX,
  planImages,
  UNUSED_NAMED_MS,
  UNUSED_UNNAMED_MS,
} from '../../../src/manager/controllers/images/plan.ts';
import {
  holderChanges,
  inspectImage,
  locateImage,
  registration,
  released,
  untagging,
} from '../../../src/manager/controllers/images/records.ts';
import { planScheduling } from '../../../src/manager/planning/scheduler/scheduler.ts';
import { Store } from '../../../src/manager/state/store.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import { imageReferenceProblem } from '../../../src/model/image-reference.ts';
import { clusterDigest, clusterReference, engineImage } from '../../../src/model/images/reference.ts';
import { withExactImages } from '../../../src/model/images/resolve.ts';
import type { ClusterNode } from '../../../src/model/objects.ts';
import {
  applyAll,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  type NodeOptions,
  NOW_MS,
  planContext,
  type World,
} from '../../support/fixtures/planner.ts';
import { commitLatest } from '../../../src/manager/calls/commit.ts';

const ONE = `sha256:${'1'.repeat(64)}`;
const TWO = `sha256:${'2'.repeat(64)}`;
const platform = { os: 'linux', architecture: 'amd64' };
const task = makeTaskSpec({ container: { image: clusterReference('app', ONE) } });
const meta = { version: 0, createdAt: 0, updatedAt: 0 };

function worker(id: string, options: NodeOptions = {}): ClusterNode {
  const description = { featureLevel: 3, ...options.description };
  return { ...makeNode(id, { ...options, description }), rpcAddress: `${id}:2377` };
}

function manager(id: string, options: NodeOptions = {}): ClusterNode {
  return { ...worker(id, options), manager: { raftId: 1, address: `${id}:2377` } };
}

function push(store: Store, holder: string, digest = ONE, name = 'app:latest'): void {
  applyAll(store, registration(store, holder as NodeId, { digest, name, platform, sizeBytes: 1 }, NOW_MS));
}

function report(store: Store, node: string, ...whole: string[]): void {
  applyAll(store, holderChanges(store, node as NodeId, { whole, partial: [] }));
}

function storeWith(world: World, ...holders: string[]): Store {
  const store = makeStore(world);
  for (const holder of holders) push(store, holder);
  return store;
}

function targets(store: Store, failed = ''): string[] {
  return planImages(store, NOW_MS, (_digest, id) => id === failed).copies.map(({ nodeId }) => nodeId);
}

/** Plans at each time, and returns whether the image is still there. */
function survives(store: Store, ...afterMs: number[]): boolean {
  for (const ms of afterMs) applyAll(store, planImages(store, NOW_MS + ms, () => false).actions);
  return store.get('image', ONE) !== undefined;
}

describe('copies', () => {
  const drain = { spec: { availability: 'drain' } } as const;
  const cases: [string, ClusterNode[], string[], string[]][] = [
    ['go to a manager first', [worker('a'), manager('m'), manager('n')], ['m'], ['n']],
    ['are enough at two', [worker('a'), worker('b'), manager('m')], ['m', 'a'], []],
    [
      'replace one that is down',
      [worker('a', { state: 'down' }), worker('b'), manager('m')],
      ['m', 'a'],
      ['b'],
    ],
    [
      'wait for a restart',
      [worker('a', { state: 'disconnected' }), worker('b'), manager('m')],
      ['m', 'a'],
      [],
    ],
    ['replace one that is drained', [worker('a'), worker('b'), manager('m', drain)], ['m'], ['a', 'b']],
    [
      'include a manager, even a drained one',
      [worker('a'), worker('b'), manager('m', drain)],
      ['a', 'b'],
      ['m'],
    ],
    ['skip an older node', [worker('a', { description: { featureLevel: 2 } }), manager('m')], ['m'], []],
    ['need a holder that is up', [worker('a', { state: 'down' }), manager('m')], ['a'], []],
  ];
  for (const [name, nodes, holders, expected] of cases)
    it(name, () => assert.deepEqual(targets(storeWith({ nodes }, ...holders)), expected));

  it('pass over a node that failed', () => {
    assert.deepEqual(targets(storeWith({ nodes: [worker('a'), worker('b'), manager('m')] }, 'm'), 'a'), [
      'b',
    ]);
  });

  it('are repaired when a holder has lost its files, or is removed', () => {
    const store = storeWith({ nodes: [worker('a'), worker('b'), manager('m')] }, 'm', 'b');
    report(store, 'b');
    assert.deepEqual(targets(store), ['a']);
    report(store, 'a', ONE);
    applyAll(store, [{ kind: 'delete', table: 'node', id: 'a', expect: null }]);
    assert.ok(survives(store, 0));
    assert.deepEqual([store.get('image', ONE)?.holders, targets(store)], [['m'], ['b']]);
  });

  it('are recorded up to a limit, past which only a better holder is written', () => {
    const workers = Array.from({ length: HOLDERS_MAX + 1 }, (_, index) => worker(`w${index}`));
    const store = storeWith({ nodes: [...workers, manager('m')] }, ...workers.map(({ id }) => id));
    assert.deepEqual(holderChanges(store, `w${HOLDERS_MAX}` as NodeId, { whole: [ONE], partial: [] }), []);
    report(store, 'm', ONE);
    const { sources } = locateImage(store, ONE);
    assert.deepEqual([sources.length, sources[0]?.nodeId], [HOLDERS_MAX, 'm']);
  });

  it('that dial out are no source, and the location says why', () => {
    const home = makeNode('h', { description: { overlay: { tunnel: 'dials' } } });
    const store = storeWith({ nodes: [manager('m'), { ...home, rpcAddress: 'h:2377' }] }, 'm', 'h');
    const { sources, obstacles } = locateImage(store, ONE);
    assert.deepEqual(
      sources.map(({ nodeId }) => nodeId),
      ['m'],
    );
    assert.match(obstacles?.join() ?? '', /^host-h: it is behind NAT/);
  });
});

describe('lifetime', () => {
  const nodes = [manager('m')];

  it('of an unused image is a day from its last push, or an hour without a name', () => {
    const named = storeWith({ nodes }, 'm');
    assert.ok(survives(named, 0, UNUSED_NAMED_MS - 1));
    assert.ok(!survives(named, UNUSED_NAMED_MS));
    assert.deepEqual(released(named, { whole: [ONE], partial: [TWO] }), [ONE, TWO]);
    const unnamed = storeWith({ nodes }, 'm');
    push(unnamed, 'm', TWO);
    assert.ok(survives(unnamed, 0, UNUSED_UNNAMED_MS - 1));
    assert.ok(!survives(unnamed, UNUSED_UNNAMED_MS));
  });

  const paused = { state: 'paused', startedAt: 0, message: '' } as const;
  const heldAfter = (released: typeof task) => ({
    hold: { released: { specVersion: 2, task: released, endpoint: makeService('svc').spec.endpoint } },
  });
  const users: Record<string, World> = {
    service: { services: [makeService('svc', { spec: { task } })] },
    'previous spec': {
      services: [makeService('svc', { previousSpec: makeService('svc', { spec: { task } }).spec })],
    },
    sidecar: {
      services: [
        makeService('svc', {
          spec: { task: makeTaskSpec({ sidecars: [{ name: 's', container: task.container }] }) },
        }),
      ],
    },
    'spec that repairs use during a hold': {
      services: [makeService('svc', { specVersion: 3, dependencyStatus: heldAfter(task) })],
    },
    'task that is older than a held update': {
      services: [makeService('svc', { specVersion: 3, dependencyStatus: heldAfter(makeTaskSpec()) })],
      tasks: [makeTask('t', { spec: task, status: { state: 'running' } })],
    },
    'task of an older spec': {
      services: [makeService('svc', { specVersion: 3, updateStatus: paused })],
      tasks: [makeTask('t', { spec: task, status: { state: 'running' } })],
    },
  };
  for (const [user, world] of Object.entries(users))
    it(`lasts while a ${user} names the image`, () => {
      assert.ok(survives(storeWith({ nodes, ...world }, 'm'), 0, 2 * UNUSED_NAMED_MS));
    });

  it('lasts while a revision names the image, and starts when that goes', () => {
    const store = storeWith({ nodes }, 'm');
    const revision = { id: 'shop/1', meta, services: ['part'] } as never;
    applyAll(store, [
      {
        kind: 'create',
        table: 'part',
        object: { id: 'part', meta, spec: makeService('s', { spec: { task } }).spec },
      },
      { kind: 'create', table: 'revision', object: revision },
    ]);
    applyAll(store, [untagging(store, 'app').action]);
    assert.ok(survives(store, 0, UNUSED_NAMED_MS));
    assert.deepEqual(inspectImage(store, ONE).usedBy, ['shop/1']);
    applyAll(store, [{ kind: 'delete', table: 'revision', id: 'shop/1', expect: null }]);
    assert.ok(survives(store, UNUSED_NAMED_MS));
    assert.ok(!survives(store, UNUSED_NAMED_MS + UNUSED_UNNAMED_MS));
  });

  it('ends with the last name of an unused image', () => {
    const store = storeWith({ nodes }, 'm');
    push(store, 'm', ONE, 'app:1');
    applyAll(store, [untagging(store, 'docker.io/library/app').action]);
    assert.deepEqual(store.get('image', ONE)?.names, ['app:1']);
    applyAll(store, [untagging(store, 'app:1').action]);
    assert.throws(() => locateImage(store, ONE), /no longer has this image/);
  });
});

describe('references', () => {
  it('are valid for every kind of name, to clients and to engines', () => {
    for (const name of ['app', 'me/app:1', 'localhost:5000/app:1', 'Host.example/a/b', '[::1]:5000/app']) {
      const reference = clusterReference(name, ONE);
      assert.deepEqual([reference, engineImage(reference)].map(imageReferenceProblem), [null, null], name);
      assert.equal(clusterDigest(reference), ONE);
    }
    assert.equal(clusterDigest(`app@${ONE}`), null);
  });

  it('replace a pushed name and set the platform, except in a service that already runs that name', () => {
    const images = [...storeWith({ nodes: [manager('m')] }, 'm').all('image')];
    const { spec } = makeService('svc');
    const { container, placement } = withExactImages(spec, images).task;
    assert.deepEqual(
      [container.image, placement.platforms],
      [`swarmd.internal/app:latest@${ONE}`, [platform]],
    );
    for (const keepsBuilds of [false, true])
      assert.deepEqual(withExactImages(spec, images, { spec, keepsBuilds }), spec);
  });

  it('stay with the build that runs only on request, under the same name, and while it is stored', () => {
    const later = { id: `sha256:${'f'.repeat(64)}`, names: ['app:latest', 'other:latest'], platform };
    const earlier = { id: ONE, names: [], platform };
    const { spec } = makeService('svc');
    const running = withExactImages(spec, [{ ...earlier, names: ['app:latest'] }]);
    const digestOf = (image: string, keepsBuilds: boolean, images = [later, earlier]): string | null => {
      const next = { ...spec, task: { ...spec.task, container: { ...spec.task.container, image } } };
      return clusterDigest(
        withExactImages(next, images, { spec: running, keepsBuilds }).task.container.image,
      );
    };
    assert.deepEqual(withExactImages(spec, [later, earlier], { spec: running, keepsBuilds: true }), running);
    assert.equal(digestOf('docker.io/library/app', true), ONE);
    assert.equal(digestOf('app', false), later.id);
    assert.equal(digestOf('other', true), later.id);
    assert.equal(digestOf('app', true, [later]), later.id);
    assert.equal(digestOf(`app@${ONE}`, true), null);
  });

  it('keep a task off an older node, and the task says why', () => {
    const store = makeStore({
      nodes: [worker('a', { description: { featureLevel: 2 } })],
      services: [makeService('svc', { spec: { task } })],
      tasks: [makeTask('t', { spec: task })],
    });
    applyAll(store, planScheduling(store, planContext()).actions);
    assert.match(
      store.get('task', 't')?.status.error ?? '',
      /too old to fetch images from other nodes on 1 node/,
    );
  });
});

it('two registrations of one new image at the same time both succeed', async () => {
  const store = new Store();
  const propose = async (actions) => {
    await Promise.resolve();
    const [{ kind, object }] = actions;
    if (kind === 'create' && store.count('image') > 0)
      return { kind: 'refused', refusal: { kind: 'exists', table: 'image', id: object.id } };
    applyAll(store, actions);
    return { kind: 'applied', index: store.index };
  };
  const image = { digest: 'sha256:1', platform: { os: 'linux', architecture: 'amd64' }, sizeBytes: 1 };
  const register = (name) =>
    commitLatest({ view: store, proposer: { propose } }, () =>
      registration(store, 'n1', { ...image, name }, NOW_MS),
    );
  await Promise.all(['a:1', 'b:1'].map(register));
  assert.deepEqual(store.get('image', image.digest).names, ['a:1', 'b:1']);
});
