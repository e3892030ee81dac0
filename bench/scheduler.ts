/**
 * Tasks scheduled per second, in the shapes of swarmkit's benchmark: the scheduler alone on a store in memory, without
 * log and network. control-loop.ts measures all planners, and pipeline.ts the whole path over three managers.
 *
 * `npm run bench -- scheduler [--runs 3] [--only TEXT]`. Needs only Node. Nodes have 64 CPUs, 256 GiB and a
 * zone (number mod 10); "full" adds `zone!=z3`, `os==linux`, a spread over zones, 0.1 CPU, 64 MiB and a limit
 * of replicas per node; the other kinds are in lib/scheduling.ts. CPU time is printed too, since it is more
 * reliable on a busy machine.
 */
import { parseArgs } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Action } from '../src/manager/state/actions.ts';
import { decodeBatch, encodeBatch } from '../src/manager/state/codec.ts';
import { applyAll, makeTask } from '../test/support/fixtures/planner.ts';
import { projectRoot } from '../tools/imports/check.ts';
import { loadPlanningCode } from './lib/planning-code.ts';
import { print, printHeading, printTable, spreadOf, spreadText } from './lib/results.ts';
import { clusterOf, shapeName, shapes, timeScheduling } from './lib/scheduling.ts';

const { values } = parseArgs({
  options: { runs: { type: 'string', default: '3' }, only: { type: 'string', default: '' } },
});
const code = await loadPlanningCode(projectRoot);

/** Bytes of this process's heap that one task of a large service takes, indexes included. */
function bytesPerTask(): number {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const store = clusterOf(code, { services: 1, nodes: 1_000, tasks: 0 });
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
for (let round = 0; round < 5; round++) for (const shape of small) timeScheduling(code, shape);
const rows: string[][] = [['services, nodes, tasks', 'time', 'processor', 'tasks/s', 'by CPU time']];
for (const shape of shapes) {
  const { tasks } = shape;
  const name = shapeName(shape);
  if (!name.includes(values.only)) continue;
  const samples = Array.from({ length: Number(values.runs) }, () => timeScheduling(code, shape));
  const wall = spreadOf(samples.map((sample) => sample.wallMs));
  const cpu = spreadOf(samples.map((sample) => sample.cpuMs));
  // Other work on the machine only adds CPU time, so the minimum is the best estimate.
  const rates = [perSecond(wall.median, tasks), perSecond(cpu.min, tasks)];
  rows.push([name, spreadText(wall, 'ms'), spreadText(cpu, 'ms'), ...rates.map(whole)]);
}
printTable(rows);
print();
print(`memory of a task: ${whole(bytesPerTask())} bytes`);
