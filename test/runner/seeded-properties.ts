/** Stands in for fast-check when SWARMD_TEST_SEED is set, so that every property draws the same cases in each run. */
import fc from 'fast-check';

fc.configureGlobal({ seed: Number(process.env['SWARMD_TEST_SEED']) });

// oxlint-disable-next-line import/no-default-export -- tests import fast-check that way
export default fc;
