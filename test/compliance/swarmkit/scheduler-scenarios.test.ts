/** Scheduling scenarios with every outcome seen of the reference scheduler: ours must be one of them. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { planScheduling } from '../../../src/manager/planning/scheduler/scheduler.ts';
import type { Task } from '../../../src/model/objects.ts';
import type { NodeSpec, PortConfig } from '../../../src/model/spec.ts';
import {
  applyAll,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  NOW_MS,
  planContext,
} from '../../support/fixtures/planner.ts';
import { readVectors } from '../../support/shared-data.ts';

interface ScenarioNode {
  id: string;
  hostname: string;
  arch: string;
  os: string;
  cpus: number;
  memBytes: number;
  running?: Record<string, number>;
  availability?: NodeSpec['availability'];
  state?: 'down' | 'ready' | 'unknown';
  labels?: Record<string, string>;
  role?: NodeSpec['role'];
  engineLabels?: Record<string, string>;
  addr?: string;
  generic?: Record<string, number>;
  plugins?: [string, string][];
  recentFailedTasksOfService?: number;
}

interface Scenario {
  name: string;
  nodes: ScenarioNode[];
  service: {
    replicas: number;
    constraints?: string[];
    preferences?: string[];
    maxReplicasPerNode?: number;
    reserveCpus?: number;
    reserveMemBytes?: number;
    reserveGeneric?: Record<string, number>;
    platforms?: [string, string][];
    hostPorts?: number[];
    logDriver?: string;
    volumeDriver?: string;
  };
  observedOutcomes: { assigned: Record<string, number>; pendingByError?: Record<string, number> }[];
  deterministic: boolean;
}

/** Where ours differs on purpose, with the outcome we give. */
const intended: Readonly<Record<string, { why: string; assigned: Record<string, number> }>> = {
  'faulty node avoided (5 recent failures)': {
    why: 'the reference still gives the faulty node one task a round; here it gets none while others have room',
    assigned: { b: 2, c: 2 },
  },
};

function taskSpecOf(service: Scenario['service']): Task['spec'] {
  const reservations = {
    ...(service.reserveCpus === undefined ? {} : { nanoCpus: service.reserveCpus * 1e9 }),
    ...(service.reserveMemBytes === undefined ? {} : { memoryBytes: service.reserveMemBytes }),
    ...(service.reserveGeneric === undefined ? {} : { generic: service.reserveGeneric }),
  };
  return makeTaskSpec({
    resources: { reservations },
    placement: {
      constraints: service.constraints ?? [],
      preferences: (service.preferences ?? []).map((spread) => ({ spread })),
      maxReplicasPerNode: service.maxReplicasPerNode ?? 0,
      platforms: (service.platforms ?? []).map(([os, architecture]) => ({ os, architecture })),
    },
    container: {
      mounts:
        service.volumeDriver === undefined
          ? []
          : [
              {
                type: 'volume',
                source: 'v',
                target: '/v',
                readOnly: false,
                volume: { driver: service.volumeDriver },
              },
            ],
    },
    ...(service.logDriver === undefined ? {} : { logDriver: { name: service.logDriver, options: {} } }),
  });
}

function storeOf(scenario: Scenario) {
  const spec = taskSpecOf(scenario.service);
  const endpointPorts = (scenario.service.hostPorts ?? []).map(
    (port): PortConfig => ({ protocol: 'tcp', targetPort: port, publishedPort: port, publishMode: 'host' }),
  );
  const tasks: Task[] = [];
  const add = (overrides: Parameters<typeof makeTask>[1]): void => {
    tasks.push(makeTask(`t${tasks.length}`, overrides));
  };
  for (const node of scenario.nodes) {
    for (const [service, count] of Object.entries(node.running ?? {})) {
      for (let i = 0; i < count; i++) {
        const own = service === 'svc' ? { spec, endpointPorts } : {};
        add({ service, node: node.id, status: { state: 'running' }, ...own });
      }
    }
    for (let i = 0; i < (node.recentFailedTasksOfService ?? 0); i++) {
      add({ node: node.id, status: { state: 'failed', at: NOW_MS - 1_000 }, desiredState: 'shutdown', spec });
    }
  }
  for (let i = 0; i < scenario.service.replicas; i++)
    add({ spec, endpointPorts, status: { state: 'pending' } });
  return makeStore({
    nodes: scenario.nodes.map((node) =>
      makeNode(node.id, {
        spec: {
          labels: node.labels ?? {},
          role: node.role ?? 'worker',
          availability: node.availability ?? 'active',
        },
        description: {
          hostname: node.hostname,
          platform: { os: node.os, architecture: node.arch },
          resources: { nanoCpus: node.cpus * 1e9, memoryBytes: node.memBytes, generic: node.generic ?? {} },
          engineLabels: node.engineLabels ?? {},
          plugins: (node.plugins ?? []).map(([type, name]) => ({ type, name })),
        },
        state: node.state ?? 'ready',
        address: node.addr ?? '',
      }),
    ),
    services: [makeService('svc')],
    tasks,
  });
}

function outcomeOf(scenario: Scenario): Scenario['observedOutcomes'][number] {
  const store = storeOf(scenario);
  const waiting = [...store.all('task')]
    .filter((task) => task.status.state === 'pending')
    .map((task) => task.id);
  applyAll(store, planScheduling(store, planContext()).actions);
  const assigned: Record<string, number> = {};
  const pendingByError: Record<string, number> = {};
  for (const id of waiting) {
    const task = store.get('task', id) as Task;
    if (task.status.state === 'assigned') assigned[task.nodeId] = (assigned[task.nodeId] ?? 0) + 1;
    else pendingByError[task.status.error] = (pendingByError[task.status.error] ?? 0) + 1;
  }
  return { assigned, ...(Object.keys(pendingByError).length === 0 ? {} : { pendingByError }) };
}

/** Per-node counts in order of size: enough where the reference breaks ties at random among many nodes. */
function shape(outcome: Scenario['observedOutcomes'][number]): unknown {
  return [Object.values(outcome.assigned).toSorted((a, b) => a - b), outcome.pendingByError ?? {}];
}

function matches(a: unknown, b: unknown): boolean {
  try {
    assert.deepEqual(a, b);
    return true;
  } catch {
    return false;
  }
}

const scenarios = readVectors<Scenario>('swarmkit-scheduler-scenarios');

test('scheduler scenarios', {
  skip: scenarios === null ? 'scenario vectors are not here' : false,
}, async (t) => {
  for (const scenario of scenarios ?? []) {
    await t.test(scenario.name, () => {
      const outcome = outcomeOf(scenario);
      const exception = intended[scenario.name];
      if (exception !== undefined) {
        assert.deepEqual(outcome.assigned, exception.assigned, exception.why);
        return;
      }
      const seen = scenario.deterministic
        ? scenario.observedOutcomes.some((observed) => matches(observed, outcome))
        : scenario.observedOutcomes.some((observed) => matches(shape(observed), shape(outcome)));
      assert.ok(seen, `${JSON.stringify(outcome)} is none of ${JSON.stringify(scenario.observedOutcomes)}`);
    });
  }
});
