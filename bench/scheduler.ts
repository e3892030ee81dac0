/**
 * Tasks scheduled per second, in the shapes of swarmkit's benchmark: the scheduler alone on a store in memory, without
 * log and network. control-loop.ts measures all planners, and pipeline.ts the whole path over three managers.
 *
 * `npm run bench -- scheduler [--runs 3] [--only TEXT]`. Needs only Node. Nodes have 64 CPUs, 256 GiB and a
 * zone (number mod 10); "full" adds `zone!=z3`, `os==linux`, a spread over zones, 0.1 CPU, 64 MiB and a limit
 * of replicas per node; the other kinds are in `placements`. CPU time is printed too, since it is more
 * reliable on a busy machine.
 */
import { parseArgs } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { SUPPORTED_FEATURE_LEVEL } from '../src/base/feature-level.ts';
import { planScheduling } from '../src/manager/planning/scheduler/scheduler.ts';
import type { Action } from '../src/manager/state/actions.ts';
import { decodeBatch, encodeBatch } from '../src/manager/state/codec.ts';
import type { Store } from '../src/manager/state/store.ts';
import type { Placement } from '../src/model/spec.ts';
import {
  applyAll,
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  planContext,
} from '../test/support/fixtures/planner.ts';
import { print, printHeading, printTable, spreadOf, spreadText } from './lib/results.ts';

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

interface Shape {
  readonly services: number;
  readonly nodes: number;
  readonly tasks: number;
  readonly kind?: keyof typeof placements;
}

const shapes: readonly Shape[] = [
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

const { values } = parseArgs({
  options: { runs: { type: 'string', default: '3' }, only: { type: 'string', default: '' } },
});

function clusterOf({ services, nodes, kind }: Shape): Store {
  return makeStore({
    nodes: Array.from({ length: nodes }, (_, index) =>
      makeNode(`n${index}`, {
        spec: { labels: { zone: `z${index % 10}` } },
        description: {
          featureLevel: SUPPORTED_FEATURE_LEVEL,
          resources: { nanoCpus: 64e9, memoryBytes: 256 * 1024 ** 3, generic: {} },
        },
      }),
    ),
    services: Array.from({ length: services }, (_, index) =>
      makeService(`s${index}`, { spec: { task: specOf(kind) } }),
    ),
  });
}

function specOf(kind: Shape['kind']): ReturnType<typeof makeTaskSpec> {
  if (kind === undefined) return makeTaskSpec();
  return makeTaskSpec({
    resources: { reservations: { nanoCpus: 1e8, memoryBytes: 64 * 1024 ** 2 } },
    placement: placements[kind],
  });
}

/** One iteration: plans on a tentative copy, as the control loop does, and applies the result. */
function schedule(store: Store): number {
  const actions = store.tentatively(planContext().nowMs, (_, conclude) => {
    conclude(planScheduling(store, planContext()).actions);
  });
  applyAll(store, actions);
  return actions.length;
}

function run(shape: Shape): { readonly wallMs: number; readonly cpuMs: number } {
  const store = clusterOf(shape);
  // A real leader schedules all the time, so its index of the nodes is already built for the strategy.
  const spec = specOf(shape.kind);
  const first = shape.kind === 'binpack' ? spec : specOf(undefined);
  applyAll(store, [
    { kind: 'create', table: 'task', object: makeTask('first', { service: 's0', spec: first }) },
  ]);
  schedule(store);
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
  const assigned = schedule(store);
  const wallMs = performance.now() - startedMs;
  const { user, system } = process.cpuUsage(cpu);
  if (assigned !== shape.tasks) throw new Error(`${assigned} of ${shape.tasks} tasks were assigned`);
  return { wallMs, cpuMs: (user + system) / 1_000 };
}

/** Bytes of this process's heap that one task of a large service takes, indexes included. */
function bytesPerTask(): number {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const store = clusterOf({ services: 1, nodes: 1_000, tasks: 0 });
  const used = (): number => {
    collect();
    return process.memoryUsage().heapUsed;
  };
  const before = used();
  const count = 100_000;
  for (let from = 0; from < count; from += 1_000) {
    const actions = Array.from({ length: 1_000 }, (_, index): Action => {
      const object = makeTask(`t${from + index}`, { service: 's0', slot: from + index, node: `n${index}` });
      return { kind: 'create', table: 'task', object };
    });
    // As a manager gets them: out of the log.
    const batch = decodeBatch(encodeBatch({ at: 0, actions }));
    if (!batch.ok) throw new Error(batch.reason);
    applyAll(store, batch.value.actions);
  }
  const bytes = (used() - before) / count;
  if (store.count('task') !== count) throw new Error('tasks are missing');
  return bytes;
}

const perSecond = (ms: number, tasks: number): number => (tasks * 1_000) / ms;
const whole = (value: number): string => Math.round(value).toLocaleString('en');

printHeading('scheduler: from commit to the last task assigned');
// A leader's code is compiled long before a large service comes.
const small = shapes.filter(({ nodes }) => nodes === 1_000);
for (let round = 0; round < 5; round++) for (const shape of small) run(shape);
const rows: string[][] = [['services, nodes, tasks', 'time', 'processor', 'tasks/s', 'by CPU time']];
for (const shape of shapes) {
  const { services, nodes, tasks, kind } = shape;
  const name = `${[services, nodes, tasks].map(whole).join(', ')}${kind === undefined ? '' : `, ${kind}`}`;
  if (!name.includes(values.only)) continue;
  const samples = Array.from({ length: Number(values.runs) }, () => run(shape));
  const wall = spreadOf(samples.map((sample) => sample.wallMs));
  const cpu = spreadOf(samples.map((sample) => sample.cpuMs));
  // Other work on the machine only adds CPU time, so the minimum is the best estimate.
  const rates = [perSecond(wall.median, tasks), perSecond(cpu.min, tasks)];
  rows.push([name, spreadText(wall, 'ms'), spreadText(cpu, 'ms'), ...rates.map(whole)]);
}
printTable(rows);
print();
print(`memory of a task: ${whole(bytesPerTask())} bytes`);
