/** The scheduler alone on a store in memory, in the shapes that bench/scheduler.ts describes. */
import type { Store } from '../../src/manager/state/store.ts';
import type { Placement, TaskSpec } from '../../src/model/spec.ts';
import type { PlanningCode } from './planning-code.ts';
import { cpuMsSince } from './results.ts';

const full = {
  constraints: ['node.labels.zone!=z3', 'node.platform.os==linux'],
  preferences: [{ spread: 'node.labels.zone' }],
  maxReplicasPerNode: 100,
};
const placements = {
  full,
  binpack: { ...full, strategy: 'binpack' },
  'anti-affinity': { ...full, affinities: [{ kind: 'anti-affinity', service: 's0', required: true }] },
  'by host name': { constraints: ['node.hostname==host-n999'] },
} satisfies Record<string, Partial<Placement>>;

export interface Shape {
  readonly services: number;
  readonly nodes: number;
  readonly tasks: number;
  readonly kind?: keyof typeof placements;
}

export const shapes: readonly Shape[] = [
  { services: 1, nodes: 1_000, tasks: 10_000 },
  { services: 1, nodes: 1_000, tasks: 10_000, kind: 'full' },
  { services: 1, nodes: 10_000, tasks: 100_000 },
  { services: 1, nodes: 10_000, tasks: 100_000, kind: 'full' },
  { services: 1_000, nodes: 10_000, tasks: 100_000 },
  { services: 1_000, nodes: 1_000, tasks: 1_000 },
  { services: 100_000, nodes: 5_000, tasks: 100_000 },
  { services: 1_000, nodes: 100_000, tasks: 1_000 },
  { services: 1, nodes: 1_000, tasks: 1 },
  { services: 1, nodes: 100_000, tasks: 1 },
  ...(Object.keys(placements) as (keyof typeof placements)[]).flatMap((kind) =>
    [1_000, 100_000].map((nodes) => ({ services: 1, nodes, tasks: 1, kind })),
  ),
  { services: 1_000, nodes: 1_000, tasks: 1_000, kind: 'full' },
  { services: 1_000, nodes: 100_000, tasks: 1_000, kind: 'full' },
];

export function clusterOf(code: PlanningCode, { services, nodes, kind }: Shape): Store {
  return code.makeStore({
    nodes: Array.from({ length: nodes }, (_, index) =>
      code.makeNode(`n${index}`, {
        spec: { labels: { zone: `z${index % 10}` } },
        description: {
          ...code.ofCurrentNode,
          resources: { nanoCpus: 64e9, memoryBytes: 256 * 1024 ** 3, generic: {} },
        },
      }),
    ),
    services: Array.from({ length: services }, (_, index) =>
      code.makeService(`s${index}`, { spec: { task: specOf(code, kind) } }),
    ),
  });
}

function specOf({ makeTaskSpec }: PlanningCode, kind: Shape['kind']): TaskSpec {
  if (kind === undefined) return makeTaskSpec();
  return makeTaskSpec({
    resources: { reservations: { nanoCpus: 1e8, memoryBytes: 64 * 1024 ** 2 } },
    placement: placements[kind],
  });
}

/** One iteration: plans on a tentative copy, as the control loop does, and applies the result. */
function schedule({ applyAll, planContext, planScheduling }: PlanningCode, store: Store): number {
  const actions = store.tentatively(planContext().nowMs, (_, conclude) => {
    conclude(planScheduling(store, planContext()).actions);
  });
  applyAll(store, actions);
  return actions.length;
}

/** Times the assignment of the tasks in a new cluster. */
export function timeScheduling(code: PlanningCode, shape: Shape): Times {
  const { applyAll, makeTask } = code;
  const store = clusterOf(code, shape);
  // A real leader schedules all the time, so its index of the nodes is already built for the strategy.
  const spec = specOf(code, shape.kind);
  const first = shape.kind === 'binpack' ? spec : specOf(code, undefined);
  applyAll(store, [
    { kind: 'create', table: 'task', object: makeTask('first', { service: 's0', spec: first }) },
  ]);
  schedule(code, store);
  applyAll(
    store,
    Array.from({ length: shape.tasks }, (_, index) => ({
      kind: 'create',
      table: 'task',
      object: makeTask(`t${index}`, { service: `s${index % shape.services}`, slot: index, spec }),
    })),
  );
  const cpu = process.cpuUsage();
  const startedMs = performance.now();
  const assigned = schedule(code, store);
  const wallMs = performance.now() - startedMs;
  const cpuMs = cpuMsSince(cpu);
  if (assigned !== shape.tasks) throw new Error(`${assigned} of ${shape.tasks} tasks were assigned`);
  return { wallMs, cpuMs };
}

interface Times {
  readonly wallMs: number;
  readonly cpuMs: number;
}

export function shapeName({ services, nodes, tasks, kind }: Shape): string {
  const counts = [services, nodes, tasks].map((count) => count.toLocaleString('en'));
  return [...counts, ...(kind === undefined ? [] : [kind])].join(', ');
}
