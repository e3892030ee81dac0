/** A cluster image reaches two nodes: all new, and after a small edit. */
import { missingFor, thisMachine } from '../../test/support/needs.ts';
import { timeSpread, timesOf } from '../lib/image-spread.ts';
import { spreadOf } from '../lib/results.ts';
import type { Suite } from './suite.ts';

const MEGABYTES = 60;

export const suite: Suite = {
  since: '0.2.0',
  missing: () => missingFor('images', thisMachine),
  async measure({ executable }) {
    const samples = await timeSpread({ executable, ways: ['cluster'], megabytes: MEGABYTES, runs: 3 });
    return [false, true].map((isEdit) => ({
      name: `an image of ${MEGABYTES} MB reaches two nodes${isEdit ? ' after a small edit' : ''}`,
      unit: 'ms',
      value: spreadOf(timesOf(samples, 'cluster', isEdit)).median,
    }));
  },
};
