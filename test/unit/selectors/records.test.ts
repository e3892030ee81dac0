/** Selector services from the leader's state to a node's published ports. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { IngressTable } from '../../../src/ingress/table.ts';
import { readinessOf } from '../../../src/manager/planning/dependencies/readiness.ts';
import { assignedTask, endpointOf } from '../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { completeSet } from '../../support/fixtures/needed-records.ts';
import { DispatcherCore } from '../../../src/manager/cluster/dispatcher/core/sessions.ts';
import type { Action } from '../../../src/manager/state/actions.ts';
import { dependencyIndex } from '../../../src/manager/state/dependency-index.ts';
import type { Store } from '../../../src/manager/state/store.ts';
import { defaultContainerSpec } from '../../../src/model/defaults.ts';
import type { NetworkId, NodeId } from '../../../src/model/ids.ts';
import { isUnready } from '../../../src/model/network/selected-endpoints.ts';
import { type ClusterNode, type Service, STACK_LABEL, type Task } from '../../../src/model/objects.ts';
import { taskDraining } from '../../../src/model/routes/task-ports.ts';
import type { PortConfig, ServiceSpec, TaskSpec } from '../../../src/model/spec.ts';
import { runSameTasks } from '../../../src/model/task-currency.ts';
import type { ExposedPort, Selector } from '../../../src/model/network/selector.ts';
import { noAssignments, receive, routingOf } from '../../../src/worker/core/assignments.ts';
import {
  aNetwork,
  aNode,
  aService,
  aServiceSpec,
  aTask,
  aTaskSpec,
} from '../../support/fixtures/builders.ts';
import { HEARTBEAT, Mirror, normal } from '../../support/fixtures/dispatcher.ts';
import { makeStore } from '../../support/fixtures/planner.ts';

const [NET, INGRESS] = ['net', 'ingress'] as [NetworkId, NetworkId];
const NODE = aNode('n1', {
  attachments: [NET, INGRESS].map((networkId) => ({ networkId, address: '10.0.0.1/24' })),
});
const ingress = aNetwork(INGRESS);

const taskSpec = (app: string, image = 'web:1', target = NET): TaskSpec =>
  aTaskSpec({
    container: { ...defaultContainerSpec, image, labels: { app } },
    networks: [{ target, aliases: [] }],
  });
const http = (port: number, more: Partial<ExposedPort> = {}): ServiceSpec['endpoint'] => ({
  mode: 'vip',
  ports: [],
  exposed: [{ name: 'http', protocol: 'tcp', port, ...more }],
});
const port = (targetPort: number, publishedPort = 0): PortConfig => ({
  protocol: 'tcp',
  targetPort,
  publishedPort,
  publishMode: 'ingress',
});
const workload = (id: string, endpoint = http(8080), task = taskSpec('web')): Service =>
  aService(id, { spec: aServiceSpec(id, { task, endpoint }) });

function selecting(id: string, selector: Partial<Selector> = {}, over: Partial<ServiceSpec> = {}): Service {
  const spec = aServiceSpec(id, {
    task: taskSpec('', ''),
    mode: { kind: 'replicated', replicas: 0 },
    selector: { labels: { app: 'web' }, ports: [{ protocol: 'tcp', port: 80, target: 'http' }], ...selector },
    ...over,
  });
  return aService(id, { spec, endpoint: { ports: spec.endpoint.ports, virtualIps: [] } });
}

function taskOf(id: string, { spec, id: serviceId }: Service, over: Partial<Task> = {}): Task {
  const networks = [NET, INGRESS].map((networkId) => ({
    networkId,
    address: `${networkId}-${id}/24`,
    aliases: [],
  }));
  return aTask(id, serviceId, 'running', {
    nodeId: 'n1' as NodeId,
    spec: spec.task,
    endpointSpec: spec.endpoint,
    networks,
    ...over,
  });
}

const inState = (state: Task['status']['state']): Pick<Task, 'status'> => ({
  status: { state, at: 0, message: '', error: '' },
});
const storeOf = (services: Service[], tasks: Task[]): Store =>
  makeStore({
    nodes: [NODE],
    networks: [aNetwork(NET), { ...ingress, spec: { ...ingress.spec, ingress: true } }],
    services,
    tasks,
  });
const selectorsOf = (store: Store, task: Task): string[] | undefined =>
  endpointOf(store, task)?.selectedBy?.map(({ serviceId }) => serviceId);

test('a task is selected by its labels, stack, network and ordinal', () => {
  const web = workload('web');
  const task = taskOf('t', web, { slot: 2 });
  const selectors = [
    selecting('all'),
    selecting('first', { ordinal: 0 }),
    selecting('second', { ordinal: 1 }),
    selecting('more-labels', { labels: { app: 'web', tier: 'front' } }),
    selecting('other-stack', {}, { labels: { [STACK_LABEL]: 'shop' } }),
    selecting('other-network', {}, { task: taskSpec('', '', 'far' as NetworkId) }),
    { ...selecting('removed'), pendingDelete: true },
  ];
  assert.deepEqual(selectorsOf(storeOf([web, ...selectors], [task]), task), ['all', 'second']);
});

test('a task that is not ready has a record only for selectors that include it, under no service of its own', () => {
  const web = workload('web');
  const task = taskOf('t', web, inState('preparing'));
  assert.equal(endpointOf(storeOf([web, selecting('ready')], [task]), task), null);
  const store = storeOf([web, selecting('ready'), selecting('peers', { includeUnready: true })], [task]);
  assert.deepEqual(selectorsOf(store, task), ['peers']);
  assert.ok(isUnready(endpointOf(store, task) ?? task));
  for (const desiredState of ['ready', 'shutdown'] as const)
    assert.equal(endpointOf(store, { ...task, desiredState }), null);
});

test('a named port follows the service, but a task that an update replaces keeps its own', () => {
  const old = workload('web');
  const task = taskOf('t', old);
  const targetUnder = (next: Service): number | undefined =>
    endpointOf(storeOf([{ ...next, specVersion: 2 }, selecting('s')], [task]), task)?.selectedBy?.[0]
      ?.targets[0]?.target;
  assert.equal(targetUnder(workload('web', http(9090))), 9090);
  assert.equal(targetUnder(workload('web', http(9090), taskSpec('web', 'web:2'))), 8080);
  assert.equal(targetUnder(workload('web', http(9090, { name: 'admin' }))), undefined);
  const held = workload('web', http(9090), taskSpec('web', 'web:2'));
  const identity = { start: 'ordered', partition: 1 } as const;
  assert.equal(targetUnder({ ...held, spec: { ...held.spec, identity } }), 8080);
});

test('a dynamic port leads to the number that the node chose, and nowhere before that is known', () => {
  const web = workload('web', http(61_000));
  const dynamic = { ...port(61_000), publishMode: 'host', dynamic: true } as const;
  const targetsWith = (targetPort: number): number[] | undefined => {
    const ports = [{ protocol: 'tcp', targetPort, hostPort: 31_000 }] as const;
    const status = { ...inState('running').status, ports };
    const task = taskOf('t', web, { endpointPorts: [dynamic], status });
    const [selection] = endpointOf(storeOf([web, selecting('s')], [task]), task)?.selectedBy ?? [];
    return selection?.targets.map(({ target }) => target);
  };
  assert.deepEqual([targetsWith(61_000), targetsWith(22)], [[31_000], []]);
  const withPort = (one: PortConfig): ServiceSpec => workload('web', { mode: 'vip', ports: [one] }).spec;
  assert.ok(!runSameTasks(withPort({ ...port(61_000), publishMode: 'host' }), withPort(dynamic)));
});

test('a task is compared with no selector that lacks its labels, however many keys there are', () => {
  const web = workload('web');
  const task = taskOf('t', web);
  const readsAmong = (count: number): number => {
    let reads = 0;
    const labels = new Proxy(
      { app: 'web' },
      {
        get: (own, key) => {
          reads++;
          return Reflect.get(own, key);
        },
      },
    );
    const counted = { ...task, spec: { ...task.spec, container: { ...task.spec.container, labels } } };
    const others = Array.from({ length: count }, (_, at) =>
      selecting(`s${at}`, { labels: { app: 'web', [`vip${at}`]: 'true' } }),
    );
    assert.deepEqual(selectorsOf(storeOf([web, selecting('s'), ...others], []), counted), ['s']);
    return reads;
  };
  assert.equal(readsAmong(1_000), readsAmong(1));
});

test('only a new ingress port replaces tasks', () => {
  const [plain, moved, open] = [http(80), http(81), http(80, { ingress: true })].map(
    (one) => workload('web', one).spec,
  ) as [ServiceSpec, ServiceSpec, ServiceSpec];
  assert.deepEqual(
    [runSameTasks(plain, moved), runSameTasks(open, plain), runSameTasks(plain, open)],
    [true, true, false],
  );
});

test("a published port leads to each task's own port, if that is open to ingress", () => {
  const [a, b, closed] = [workload('a'), workload('b', http(3000)), workload('closed')] as const;
  const mapped = {
    ...inState('running').status,
    ports: [{ protocol: 'tcp', targetPort: 3000, hostPort: 31_000 }],
  } as const;
  const store = storeOf(
    [a, b, closed, selecting('s', {}, { endpoint: { mode: 'vip', ports: [port(80, 8000)] } })],
    [
      taskOf('t1', a, { endpointPorts: [port(8080)] }),
      taskOf('t2', b, { endpointPorts: [port(3000)], status: mapped }),
      taskOf('t3', closed),
      taskOf('t4', closed, { endpointPorts: [{ ...port(8080, 9000), hostIps: ['127.0.0.1'] }] }),
    ],
  );
  const message = {
    kind: 'assignments',
    type: 'complete',
    sequence: 1,
    more: false,
    put: completeSet(store, NODE),
    remove: [],
  } as const;
  const received = receive(noAssignments(), message, 'n1');
  assert.ok(received.ok);
  const table = new IngressTable({
    nodeId: 'n1',
    overlay: true,
  }).update(routingOf(received.value.assignments.tables));
  assert.deepEqual(
    table.get('tcp/8000')?.backends.map((one) => `${one.host}:${one.port}`),
    ['ingress-t1:8080', '127.0.0.1:31000'],
  );
});

test('a stopping task drains the routes of its selectors at its own port', () => {
  const web = workload('web');
  const task = taskOf('t', web, { desiredState: 'shutdown' });
  const routes = [{ scheme: 'http', host: 'a.test', path: '/', targetPort: 80, drainMs: 5_000 }] as const;
  const { endpointSpec } = assignedTask(storeOf([web, selecting('s', {}, { routes })], [task]), task);
  assert.deepEqual(taskDraining(endpointSpec, null), { ports: [8080], drainMs: 5_000 });
});

test('a dependant of a selector service waits for one selected task, and is woken by its service', () => {
  const [web, selector] = [workload('web'), selecting('s')];
  const stateOf = (services: Service[], tasks: Task[]): string =>
    readinessOf(storeOf([selector, ...services], tasks), selector, 'healthy', 0).state;
  assert.equal(stateOf([], []), 'failing');
  assert.equal(stateOf([web], [taskOf('t', web, inState('starting'))]), 'waiting');
  assert.equal(stateOf([web], [taskOf('t', web)]), 'ready');
  const dependsOn = [{ service: 's', condition: 'healthy', required: true, restart: true }] as const;
  const client = aService('client', { spec: aServiceSpec('client', { dependsOn }) });
  assert.deepEqual(
    [...storeOf([web, selector, client], []).derived(dependencyIndex).affectedBy(web)],
    ['client'],
  );
});

test('after any batches of changes a node has the complete set', async () => {
  const apps = fc.constantFrom('web', 'db');
  const service = fc.oneof(
    fc
      .tuple(fc.constantFrom('s1', 's2'), apps, fc.boolean())
      .map(([id, app, includeUnready]) => selecting(id, { labels: { app }, includeUnready })),
    fc
      .tuple(fc.constantFrom(80, 81), apps)
      .map(([number, app]) => workload('w', http(number), taskSpec(app))),
  );
  const states = fc.constantFrom('pending', 'starting', 'running', 'failed' as const);
  const step = fc.oneof(
    service.map((object) => ({ table: 'service' as const, id: object.id as string, object })),
    fc.record({ table: fc.constant('task' as const), id: fc.constantFrom('t1', 't2'), state: states }),
    fc.record({ table: fc.constant('service' as const), id: fc.constantFrom('s1', 's2') }),
    fc.record({ table: fc.constant('task' as const), id: fc.constantFrom('t1', 't2') }),
  );
  const batch = fc.uniqueArray(step, { selector: ({ id }) => id, minLength: 1, maxLength: 3 });
  const order = ['pending', 'starting', 'running', 'failed'];
  await fc.assert(
    fc.property(fc.array(batch, { maxLength: 25, size: 'max' }), (batches) => {
      const store = storeOf([workload('w')], []);
      const node = store.get('node', 'n1') as ClusterNode;
      const [core, mirror] = [new DispatcherCore(store, HEARTBEAT), new Mirror()];
      const [first, ...more] = core.open(store, node, 'session', 0);
      assert.ok(first);
      mirror.take({ ...first, put: [first, ...more].flatMap(({ put }) => put) });
      for (const steps of batches) {
        const actions = steps.flatMap((one): object[] => {
          const { table, id } = one;
          const before = store.get(table, id);
          const expect = before?.meta.version;
          const put = (object: object): object[] => [
            before ? { kind: 'update', table, object, expect } : { kind: 'create', table, object },
          ];
          if ('object' in one) {
            const old = store.get('service', id);
            return put({
              ...one.object,
              specVersion: (old?.specVersion ?? 0) + 1,
              ...(old && { previousSpec: old.spec, previousSpecVersion: old.specVersion }),
            });
          }
          if (!('state' in one)) return before ? [{ kind: 'delete', table, id, expect }] : [];
          const owner = store.get('service', 'w') as Service;
          const task =
            store.get('task', id) ??
            taskOf(id, owner, { specVersion: owner.specVersion, ...inState('pending') });
          return order.indexOf(one.state) < order.indexOf(task.status.state)
            ? []
            : put({ ...task, ...inState(one.state) });
        });
        const { result, changes } = store.apply(store.index + 1, { at: 1, actions: actions as Action[] });
        assert.ok(result.ok);
        core.changed(store, changes);
        for (const { messages } of core.flush(store)) for (const message of messages) mirror.take(message);
        assert.deepEqual(normal([...mirror.items.values()]), normal(completeSet(store, node)));
      }
    }),
    { numRuns: 200 },
  );
});
