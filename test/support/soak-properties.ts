/** Loaded before a test by soak.ts: stands in for fast-check, with an `assert` that goes on until its time is over. */
import { registerHooks } from 'node:module';
import fc from 'fast-check';

const timeLimit = {
  numRuns: Number.MAX_SAFE_INTEGER,
  interruptAfterTimeLimit: 1_000 * Number(process.env['SWARMD_SOAK_SECONDS']),
};

registerHooks({
  resolve: (specifier, context, next) =>
    next(specifier === 'fast-check' ? import.meta.url : specifier, context),
});

// oxlint-disable-next-line import/no-default-export -- tests import fast-check that way
export default {
  ...fc,
  assert: (property: fc.IRawProperty<unknown>, parameters?: fc.Parameters<unknown>) =>
    fc.assert(property, { ...parameters, ...timeLimit }),
};
