/** A write derives and records only what it affects, with the result of deriving and recording everything. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { SwarmdError } from '../../../../../src/base/errors.ts';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import { randomBelow } from '../../../../../src/base/random.ts';
import { withValue } from '../../../../../src/manager/controllers/kubernetes/schema/json.ts';
import {
  prepareObjects,
  upkeepActions,
} from '../../../../../src/manager/controllers/kubernetes/deployment.ts';
import type { ObjectChanges } from '../../../../../src/manager/controllers/kubernetes/drafts.ts';
import { updateImage } from '../../../../../src/manager/controllers/follow/auto-updates.ts';
import { Trials } from '../../../../../src/manager/controllers/kubernetes/overrides/trials.ts';
import { scopeOf } from '../../../../../src/manager/controllers/kubernetes/scope.ts';
import { stateBefore } from '../../../../../src/manager/controllers/stacks/recording.ts';
import { pageSnapshots } from '../../../../../src/manager/records/stacks/pages.ts';
import {
  definitionOf,
  filesIn,
  listIn,
  objectPartsOf,
  revisionsOf,
} from '../../../../../src/manager/records/stacks/revisions.ts';
import { differingServices } from '../../../../../src/manager/records/stacks/snapshot.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { objectId } from '../../../../../src/model/kubernetes/objects.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { deployerOf, KubernetesCluster } from '../../../../support/fixtures/kubernetes-cluster.ts';
import { drawObject, THEMES } from '../../../../support/fixtures/related-objects.ts';
import { selectedTasks } from '../../../../../src/manager/state/selector-index.ts';

const TARGET = { stack: 'shop', definition: null, revision: null, prune: false };
/** `SCOPE_RUNS=100` searches for a missing link. */
const RUNS = Number(process.env['SCOPE_RUNS'] ?? 1);

function refusalOf(error: unknown): string {
  if (!(error instanceof SwarmdError) || error.code === 'INTERNAL') throw error;
  return `${error.code} ${error.message}`;
}

function outcomeOf(
  { store }: KubernetesCluster,
  changes: ObjectChanges,
  by: Caller,
  isScoped: boolean,
): unknown {
  const context = { view: store, random: seededRandom(987_654), nowMs: () => 1 };
  try {
    const made = prepareObjects(context, { ...TARGET, ...(by.stacks && { by }) }, changes, isScoped);
    // A whole derivation repeats this for unrelated objects. The actions have its reason, as `pending`.
    const warnings = made.derived.warnings.filter(({ message }) => !message.startsWith('it stays as it is'));
    const actions = made.objectActions();
    let text = JSON.stringify([actions, { ...made.derived, warnings }, made.plan.warnings]);
    // It also plans again for those objects, and so draws other ids.
    for (const [n, one] of actions.entries())
      if (one.kind === 'create' && /^\w{25}$/.test(one.object.id))
        text = text.replaceAll(one.object.id, `new ${n}`);
    // This hint looks only at the workloads in the scope.
    return JSON.parse(text.replaceAll(/; the nearest are [^"]*/g, ''));
  } catch (error) {
    return refusalOf(error);
  }
}

const currentOf = ({ store }: KubernetesCluster) => revisionsOf(store, 'shop').at(-1) ?? assert.fail();

/** The current revision has the whole stack, and the revisions have exactly the parts that exist. */
function assertRecorded(cluster: KubernetesCluster): void {
  const { store } = cluster;
  const [all, current] = [store.all('revision'), currentOf(cluster)];
  const [whole, recorded] = [stateBefore(store, 'shop', current).before, definitionOf(store, current)];
  assert.deepEqual(differingServices(recorded.services, whole.services), []);
  assert.deepEqual(recorded.networks, whole.networks);
  assert.deepEqual(objectPartsOf(store, current), whole.kubernetesObjects ?? []);
  assert.deepEqual(filesIn(store, [current]), new Set([...whole.secrets, ...whole.configs]));
  const needed = [
    ...all.flatMap(({ pages = [] }) => pages.filter(Boolean)),
    ...(['services', 'networks', 'kubernetesObjects'] as const).flatMap((list) => listIn(store, all, list)),
    ...[...filesIn(store, all)].filter((id) => !store.get('secret', id) && !store.get('config', id)),
  ];
  assert.deepEqual(new Set(store.all('part').map(({ id }) => id)), new Set(needed));
}

for (const theme of THEMES)
  test(`writes of ${[...new Set(theme)].join(', ')} have the effects and refusals of a whole derivation`, async () => {
    const property = fc.property(fc.noShrink(fc.noBias(fc.nat())), async (seed) => {
      const [cluster, random] = [new KubernetesCluster(LEVEL_0_4), seededRandom(seed)];
      await cluster
        .call('network.create', { spec: { name: 'ingress', ingress: true } } as never)
        .catch(refusalOf);
      await cluster.put(workload('Deployment', 'a'));
      const deploy = (stack: string) =>
        cluster.deployFiles(stack, [drawObject(random, theme)]).catch(refusalOf);
      // Another stack in the same namespaces, and objects from files.
      for (const stack of ['other', 'shop'])
        for (let n = randomBelow(random, 6); n > 0; n--) await deploy(stack);
      cluster.log.apply(upkeepActions(cluster.context, 'shop'));
      for (let step = 0; step < 30; step++) {
        // Objects of the same age would change their order once they are stored.
        cluster.log.nowMs++;
        const document = drawObject(random, theme);
        const by = randomBelow(random, 5) === 0 ? deployerOf('shop') : LOCAL_ADMIN;
        const { name, namespace = '' } = document.metadata;
        const draft = { kind: document.kind, namespace, name, document };
        const removed =
          randomBelow(random, 3) === 0 && cluster.store.get('kubernetesObject', objectId('shop', draft));
        const changes = removed ? { writes: [], removals: [removed] } : { writes: [draft], removals: [] };
        const outcome = outcomeOf(cluster, changes, by, true);
        assert.deepEqual(outcome, outcomeOf(cluster, changes, by, false));
        if (typeof outcome === 'string') continue;
        const before = currentOf(cluster);
        // The API would choose another stack for some of them.
        const made = prepareObjects(cluster.context, { ...TARGET, ...(by.stacks && { by }) }, changes, true);
        assert.equal(cluster.log.apply(made.actions()).kind, 'applied');
        if (currentOf(cluster) !== before) assertRecorded(cluster);
      }
    });
    await fc.assert(property, { numRuns: RUNS, ...(RUNS === 1 && { seed: 1 }) });
  });

const inShop = { namespace: 'shop' };
const settings = (name: string, text: string) => object('ConfigMap', name, { data: { text } }, inShop);
const app = (name: string) =>
  workload(
    'Deployment',
    name,
    {},
    podSpec(
      { volumeMounts: [{ name: 'v', mountPath: '/v' }] },
      {
        volumes: ['common', name].map((one) => ({
          name: one === name ? 'v' : one,
          configMap: { name: one },
        })),
      },
    ),
    inShop,
  );

async function withApps(count: number, level: number = LEVEL_0_4): Promise<KubernetesCluster> {
  const cluster = new KubernetesCluster(level);
  await cluster.deployFiles('shop', [
    object(
      'NetworkPolicy',
      'closed',
      { apiVersion: 'networking.k8s.io/v1', spec: { podSelector: {} } },
      inShop,
    ),
    ...Array.from({ length: count }, (_, n) => `w${n}`).flatMap((name) => [
      app(name),
      settings(name, 'first'),
      object(
        'Service',
        name,
        { spec: { selector: { tier: 'all', app: name }, ports: [{ port: 80 }] } },
        inShop,
      ),
    ]),
  ]);
  await cluster.put(settings('common', 'first'));
  return cluster;
}

test('a shared label, ConfigMap and policy do not make a write translate or record all workloads', async () => {
  const cluster = await withApps(12);
  const { store } = cluster;
  for (const document of [app('w7'), settings('w7', '')]) {
    const stored = cluster.stored(document) ?? assert.fail();
    // Its own three objects, the two shared objects, and one other application for the policy.
    assert.ok(scopeOf(store, 'shop', [stored], []).length <= 8);
    assert.ok(scopeOf(store, 'shop', [], [stored]).length <= 8);
  }
  const parts = store.count('part');
  await cluster.put(workload('Deployment', 'new'));
  assert.equal(store.count('part'), parts + 3);
  const take = pageSnapshots(store, 'shop', currentOf(cluster), []);
  assert.equal(stateBefore(store, 'shop', currentOf(cluster), take).before.pages?.size, 1);
});

test("a write adopts another service's change, and a rollback finds the files that were pruned", async () => {
  const cluster = await withApps(2);
  const { store } = cluster;
  const read = (): unknown =>
    store.get('config', cluster.service('shop_w0').spec.task.container.configs[0]?.id ?? '')?.spec.data;
  const [first, { number }] = [read(), currentOf(cluster)];
  const scaled = withValue(cluster.service('shop_w1'), ['spec', 'mode', 'replicas'], 5);
  cluster.log.apply([{ kind: 'update', table: 'service', object: scaled, expect: scaled.meta.version }]);
  for (const text of 'abcd') await cluster.put(settings('w0', text));
  assert.deepEqual(
    revisionsOf(store, 'shop')
      .filter(({ cause }) => cause === 'adopted')
      .map((one) => one.number),
    [number + 1],
  );
  assert.ok(first !== undefined && read() !== first);
  await cluster.as(LOCAL_ADMIN, 'stack.apply', { ...TARGET, revision: number, digest: null });
  assert.deepEqual(
    [read(), cluster.service('shop_w1').spec.mode],
    [first, { kind: 'replicated', replicas: 1 }],
  );
  for (const text of 'efghijklmnopq') {
    await cluster.put(settings('w0', text));
    assertRecorded(cluster);
  }
  await cluster.as(LOCAL_ADMIN, 'stack.remove', { stack: 'shop' });
  assert.equal(store.count('part'), 0);
});

test('a change between the plan of a write and its commit is in the next revision', async () => {
  const cluster = await withApps(2);
  const removals = [cluster.stored(app('w0')) ?? assert.fail()];
  const actions = prepareObjects(cluster.context, TARGET, { writes: [], removals }, true).actions();
  const scaled = withValue(cluster.service('shop_w1'), ['spec', 'mode', 'replicas'], 5);
  cluster.log.apply([{ kind: 'update', table: 'service', object: scaled, expect: scaled.meta.version }]);
  cluster.log.apply(actions);
  await cluster.put(settings('other', ''));
  assertRecorded(cluster);
});

test('a Service that comes before its workload examines the pods of no other', async (t) => {
  const cluster = await withApps(2);
  await cluster.put(
    object('Service', 'early', { spec: { selector: { app: 'late' }, ports: [{ port: 80 }] } }),
  );
  const reads = t.mock.method(cluster.store, 'tasksOfService');
  assert.deepEqual(selectedTasks(cluster.store, cluster.service('shop_early-svc').spec), []);
  assert.equal(reads.mock.callCount(), 0);
});

test('a revision has no pages while a manager runs 0.3.0', async () => {
  assert.equal(currentOf(await withApps(1, LEVEL_0_3)).pages, undefined);
});

const admitting = (peer: object) =>
  object('NetworkPolicy', 'allow', {
    apiVersion: 'networking.k8s.io/v1',
    spec: { podSelector: { matchLabels: { app: 'w0' } }, ingress: [{ from: [peer] }] },
  });

test('a policy with some peers does not make a write translate all workloads', async () => {
  const cluster = await withApps(12);
  await cluster.put(admitting({ podSelector: { matchLabels: { app: 'w1' } } }));
  for (const name of ['w0', 'w1', 'w7'])
    assert.ok(scopeOf(cluster.store, 'shop', [cluster.stored(app(name)) ?? assert.fail()], []).length <= 12);
});

test('a policy admits the whole stack only while all workloads are its peers', async () => {
  const cluster = new KubernetesCluster(LEVEL_0_4);
  const peers = () => cluster.service('shop_w0').spec.networkPolicy?.ingress?.[0]?.peers;
  const stranger = object('Pod', 'stranger', { spec: podSpec() });
  for (const one of [app('w0'), app('w1'), admitting({ podSelector: { matchLabels: { tier: 'all' } } })])
    await cluster.put(one);
  for (const one of [stranger, app('w1')]) {
    await cluster.put(one);
    assert.deepEqual(peers(), [{ service: 'shop_w0' }, { service: 'shop_w1' }]);
  }
  await cluster.delete(stranger);
  assert.deepEqual(peers(), [{ service: '*' }]);
});

test('the trials of workloads whose scope is the whole stack share one derivation', async () => {
  const cluster = await withApps(8);
  await cluster.put(admitting({ podSelector: {} }));
  const trials = new Trials(cluster.context, 'shop');
  for (const one of cluster.store.all('kubernetesObject').filter(({ kind }) => kind === 'Deployment'))
    assert.ok(trials.of(one, cluster.service(`shop_${one.name}`), JSON.parse(one.json)));
  assert.equal(trials.isSpent, false);
});

test('workloads follow a PriorityClass outside stacks', async () => {
  const cluster = new KubernetesCluster(LEVEL_0_4);
  await cluster.put(workload('Deployment', 'named', {}, podSpec({}, { priorityClassName: 'high' })));
  await cluster.put(workload('Deployment', 'plain', {}, podSpec(), { namespace: 'lab' }));
  const high = (value: number, globalDefault: boolean) =>
    object('PriorityClass', 'high', { apiVersion: 'scheduling.k8s.io/v1', value, globalDefault });
  const priorities = async () => {
    await cluster.keep();
    return ['shop_named', 'lab_plain'].map((name) => cluster.service(name).spec.priority ?? 0);
  };
  assert.deepEqual(await priorities(), [0, 0]);
  await cluster.put(high(5, false));
  assert.deepEqual(await priorities(), [5, 0]);
  await cluster.put(high(7, true));
  assert.deepEqual(await priorities(), [7, 7]);
  await cluster.delete(high(7, true));
  assert.deepEqual(await priorities(), [0, 0]);
});

test('a Service gets the port that another stack has freed after any write of its own stack', async () => {
  const cluster = new KubernetesCluster(LEVEL_0_4);
  const spec = { type: 'LoadBalancer', selector: { app: 'web' }, ports: [{ port: 8080 }] };
  const balancer = (namespace: string) => object('Service', 'web', { spec }, { namespace });
  const port = async () => {
    await cluster.keep();
    return cluster.service('shop_web-svc').spec.endpoint.ports[0]?.publishedPort;
  };
  await cluster.call('network.create', { spec: { name: 'ingress', ingress: true } } as never);
  for (const namespace of ['lab', 'shop']) await cluster.put(balancer(namespace));
  assert.equal(await port(), 0);
  await cluster.delete(balancer('lab'));
  assert.equal(await port(), 0);
  await cluster.put(settings('unrelated', ''));
  assert.equal(await port(), 8080);
});

test("a Gateway follows the labels of another stack's Namespace", async () => {
  const cluster = await withApps(1);
  const apiVersion = 'gateway.networking.k8s.io/v1';
  const allowedRoutes = { namespaces: { from: 'Selector', selector: { matchLabels: { open: 'yes' } } } };
  await cluster.put(
    object('Gateway', 'g', {
      apiVersion,
      spec: { listeners: [{ protocol: 'HTTP', port: 80, allowedRoutes }] },
    }),
  );
  const rules = [{ backendRefs: [{ name: 'w0', port: 80 }] }];
  await cluster.put(object('HTTPRoute', 'r', { apiVersion, spec: { parentRefs: [{ name: 'g' }], rules } }));
  await cluster.call('network.create', { spec: { name: 'ingress', ingress: true } } as never);
  for (const open of ['no', 'yes', 'no']) {
    await cluster.deployFiles('base', [object('Namespace', 'shop', {}, { labels: { open } })]);
    await cluster.keep();
    assert.equal(cluster.service('shop_w0-svc').spec.routes !== undefined, open === 'yes');
  }
});

test('the revision of an automatic update has the objects of the pages before it', async () => {
  const cluster = await withApps(1);
  const { updateStatus: _, ...service } = cluster.service('shop_w0');
  const following = withValue(service, ['spec', 'autoUpdate'], { intervalMs: 300_000 });
  cluster.log.apply([{ kind: 'update', table: 'service', object: following, expect: service.meta.version }]);
  await cluster.put(settings('other', ''));
  const parts = objectPartsOf(cluster.store, currentOf(cluster));
  const call = () => Promise.resolve({ image: `app:1@sha256:${'a'.repeat(64)}` });
  const context = { ...cluster.context, connectionOf: () => ({ call }) };
  await updateImage(context as never, [following], new AbortController().signal);
  assert.equal(currentOf(cluster).cause, 'auto-update');
  assert.deepEqual(objectPartsOf(cluster.store, currentOf(cluster)), parts);
});
