/** Writes through the Kubernetes API: those of bench/kubernetes at a size that 0.3.0 reaches quickly. */
import { measureWrites } from '../kubernetes/writes.ts';
import type { Suite } from './suite.ts';

const OTHERS = 150;

export const suite: Suite = {
  since: '0.3.0',
  missing: () => [],
  async measure({ executable }) {
    const costs = await measureWrites([executable], OTHERS, false);
    return costs.map(({ name, times }) => ({ name, unit: 'ms', value: times.median }));
  },
};
