/** The CPU time of the subject's tree for some shapes of bench/scheduler.ts, and the events of bench/control-loop.ts. */
import { live } from '../lib/cluster-life.ts';
import { loadPlanningCode } from '../lib/planning-code.ts';
import { shapeName, shapes, timeScheduling } from '../lib/scheduling.ts';
import type { Suite } from './suite.ts';

/** The best round counts: in others, the compiler or the collection of an earlier cluster takes up to as long again. */
const ROUNDS = 20;
const SHAPES = shapes.filter(({ nodes, tasks }) => nodes === 1_000 && tasks > 1);
const CLUSTER = { nodes: 1_000, services: 100, replicas: 100, scale: 1_000 };

export const suite: Suite = {
  since: '0.1.0',
  missing: () => [],
  async measure({ tree }) {
    const code = await loadPlanningCode(tree);
    const samples = new Map<string, number[]>();
    for (let round = 0; round < ROUNDS; round++) {
      for (const shape of SHAPES)
        samples
          .getOrInsert(`services, nodes, tasks: ${shapeName(shape)}`, [])
          .push(timeScheduling(code, shape).cpuMs);
      for (const [event, { cpuMs }] of live(code, CLUSTER, true)) samples.getOrInsert(event, []).push(cpuMs);
    }
    return [...samples].map(([name, times]) => ({
      name,
      unit: 'ms',
      value: Math.min(...times),
    }));
  },
};
