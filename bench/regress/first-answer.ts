/** A new leader's first work: bench/first-answer.ts at a smaller size. */
import { measureTakeover } from '../lib/new-leader.ts';
import type { Suite } from './suite.ts';

const TASKS = 60_000;

export const suite: Suite = {
  since: '0.2.0',
  missing: () => [],
  async measure({ executable }) {
    const { readMs, writeMs, placedMs } = await measureTakeover([executable], TASKS);
    const size = `${TASKS.toLocaleString('en')} tasks`;
    return [
      { name: `a new leader's first read, ${size}`, unit: 'ms', value: readMs },
      { name: 'its first write', unit: 'ms', value: writeMs },
      { name: 'its first placement', unit: 'ms', value: placedMs },
    ];
  },
};
