/** Stands in for fast-check when SWARMD_TEST_SEED is set, so that every property draws the same cases in each run. */
import * as fc from 'fast-check';

fc.configureGlobal({ seed: Number(process.env['SWARMD_TEST_SEED']) });

export * from 'fast-check';
