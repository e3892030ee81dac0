/**
 * Every public example is deployed and placed, and its names and ports lead to the tasks that its files promise: through
 * the API, the planners, a node's records, its DNS table and its kernel rules.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SUPPORTED_FEATURE_LEVEL } from '../../../src/base/feature-level.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { settle } from '../../../src/manager/planning/forecast/settle.ts';
import type { Action } from '../../../src/manager/state/actions.ts';
import type { Store } from '../../../src/manager/state/store.ts';
import type { ClusterNode, Task } from '../../../src/model/objects.ts';
import { type ApiNode, startApiNode } from '../../support/api-node.ts';
import { deployUnit, loadUnit, namesFor, readers, tasksOf } from '../../support/corpus/deploy.ts';
import { type Destination, type Expected, SOME_PORT } from '../../support/corpus/expected.ts';
import { NodeView } from '../../support/corpus/node-view.ts';
import { aNode } from '../../support/fixtures/builders.ts';
import { publicUnits } from '../../support/fixtures/public-units.ts';
import { readData } from '../../support/shared-data.ts';

const STACK = 'shop';

/** Nodes with the addresses, labels and devices that the examples ask for. */
const NODES = ['2.3.4.5', '192.168.99.100', '192.0.2.3', '192.0.2.4', '192.0.2.5'].map(
  (address, index): ClusterNode => {
    const labels = {
      rack_id: `rack-${(index % 3) + 1}`,
      'topology.kubernetes.io/zone': `zone-${index % 3}`,
      'cloud.google.com/gke-spot': 'true',
      'cloud.google.com/gke-accelerator': 'nvidia-tesla-t4',
    };
    const node = aNode(`node${index}`, { spec: { labels } });
    const description: ClusterNode['description'] = {
      ...node.description,
      resources: { nanoCpus: 32e9, memoryBytes: 128e9, generic: { gpu: 4 } },
      engineVersion: '28.0.0',
      plugins: [{ type: 'Volume', name: 'rexray' }],
      featureLevel: SUPPORTED_FEATURE_LEVEL,
      serviceRung: { virtualIps: 'direct', mesh: 'direct', missing: [] },
      runsPods: true,
      runsEarlySidecars: true,
    };
    return { ...node, description, status: { ...node.status, address } };
  },
);

/** Adds the workers. The manager runs no task. */
function addNodes({ log }: ApiNode): void {
  for (const node of [...log.store.all('node')]) {
    const object = { ...node, spec: { ...node.spec, availability: 'drain' as const } };
    log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  }
  log.apply(NODES.map((object) => ({ kind: 'create', table: 'node', object })));
}

/** Runs the planners, and reports each placed task as started. */
function run({ log }: ApiNode): void {
  const apply = (actions: readonly Action[]): null => {
    assert.equal(log.apply(actions).kind, 'applied');
    return null;
  };
  assert.ok(settle(log.store, apply, { nowMs: log.nowMs, random: seededRandom(1), isSimulated: () => true }));
}

function checkPlacement(store: Store, { workloads }: Expected): void {
  const tasks = [...store.all('task')];
  const waiting = tasks.filter(({ status }) => status.state !== 'running' && status.state !== 'complete');
  assert.deepEqual(
    waiting.map(
      ({ serviceAnnotations, status }) => `${serviceAnnotations.name} ${status.state}: ${status.error}`,
    ),
    [],
  );
  for (const { key, replicas } of workloads) {
    const { length } = tasksOf(tasks, STACK, { key });
    assert.ok(replicas === null ? length > 0 : length === replicas, `${key} has ${length} tasks`);
  }
  for (const { id, spec } of store.all('service'))
    if (spec.mode.kind === 'replicated-job' && spec.schedule === undefined)
      assert.equal(
        tasks.filter(({ serviceId }) => serviceId === id).length,
        spec.mode.totalCompletions,
        spec.name,
      );
}

/** A task without an address on the network has its node's. */
function addressOf(store: Store, task: Task, network: string): string {
  const networkId = store.byName('network', network)?.id;
  const [own] = task.networks.find((one) => one.networkId === networkId)?.address.split('/') ?? [];
  return own || (NODES.find(({ id }) => id === task.nodeId)?.status.address ?? '');
}

/** The sorted `address:port` pairs that a destination must lead to. */
function promised(store: Store, { targets }: Destination, network: string): string[] {
  const pairs = targets.flatMap((target) =>
    tasksOf([...store.all('task')], STACK, target).map(
      (task) =>
        `${addressOf(store, task, network)}:${typeof target.port === 'number' ? target.port : SOME_PORT}`,
    ),
  );
  return [...new Set(pairs)].sort();
}

/** Calls every destination from one task of each workload. Returns the number of calls. */
function checkNames(store: Store, { workloads, destinations }: Expected): number {
  const views = new Map<string, NodeView>();
  let calls = 0;
  for (const workload of workloads) {
    const [caller] = tasksOf([...store.all('task')], STACK, workload);
    if (caller === undefined) continue;
    const view = views.getOrInsertComputed(caller.nodeId, (id) => new NodeView(store, id));
    for (const destination of destinations) {
      const { protocol, port } = destination;
      const pairs = promised(store, destination, `${STACK}_default`);
      for (const name of namesFor(destination, workload)) {
        const reached = view.call(caller, name, protocol, port ?? SOME_PORT);
        assert.deepEqual(
          reached,
          pairs,
          `${workload.key} calls ${name}:${port}: [${reached.join()}], not [${pairs.join()}]`,
        );
        calls++;
      }
    }
  }
  return calls;
}

/** A node prefers its own tasks, so only all nodes together reach all. */
function checkPublished(store: Store, { destinations }: Expected): void {
  let views: NodeView[] | undefined;
  for (const destination of destinations) {
    const { protocol, port, published } = destination;
    if (published === undefined) continue;
    views ??= NODES.map(({ id }) => new NodeView(store, id));
    const numbers = (store.byName('service', `${STACK}_${published.key}`)?.endpoint.ports ?? [])
      .filter((one) => one.protocol === protocol && one.targetPort === port)
      .map(({ publishedPort }) => publishedPort);
    assert.ok(numbers.includes(published.port ?? numbers[0] ?? 0), `${published.key} publishes ${port}`);
    const pairs = promised(store, destination, 'ingress');
    for (const number of numbers) {
      const reached = views.map((view) => view.callPublished(protocol, number));
      assert.deepEqual(new Set(reached.flat()), new Set(pairs));
      assert.ok(
        pairs.length === 0 || reached.every(({ length }) => length > 0),
        `every node serves ${number}`,
      );
    }
  }
}

for (const format of ['kubernetes', 'marathon'] as const) {
  const units = publicUnits(format, readData);
  test(`${format}: nine in ten run, and their names and ports lead to the right tasks`, {
    skip: units.size === 0,
  }, async (t) => {
    let [deployed, calls] = [0, 0];
    for (const [unit, sources] of units) {
      const plan = loadUnit(sources, STACK);
      if (plan === null) continue;
      await t.test(unit, async (own) => {
        const node = await startApiNode();
        own.after(() => node.close());
        addNodes(node);
        await deployUnit(node.socketPath, plan);
        run(node);
        const expected = readers[format](sources);
        checkPlacement(node.log.store, expected);
        checkPublished(node.log.store, expected);
        const made = checkNames(node.log.store, expected);
        assert.ok(made >= expected.destinations.length, 'every name was called');
        calls += made;
        deployed++;
      });
    }
    t.diagnostic(`${deployed} of ${units.size} units, ${calls} calls`);
    assert.ok(deployed >= units.size * 0.9);
  });
}
