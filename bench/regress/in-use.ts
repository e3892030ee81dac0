/** The memory of a manager in use, over all of swarmd's processes, as bench/in-use.ts measures it. */
import { measureUsage, missingForUsage } from '../lib/node-in-use.ts';
import { total } from '../lib/node-memory.ts';
import type { Suite } from './suite.ts';

const ROUNDS = 10;

export const suite: Suite = {
  since: '0.3.0',
  missing: missingForUsage,
  async measure({ executable }) {
    const { inUse, rested } = await measureUsage(executable, ROUNDS);
    return [
      { name: 'a manager in use, all its processes', unit: 'MiB', value: total(inUse, 'pssMiB') },
      { name: 'the same after 30 s of rest', unit: 'MiB', value: total(rested, 'pssMiB') },
    ];
  },
};
