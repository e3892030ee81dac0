/** Loaded before a test by soak.ts: stands in for fast-check, with an `assert` that goes on until its time is over. */
import { registerHooks } from 'node:module';
import * as fc from 'fast-check';

export * from 'fast-check';

const LIMIT_MS = 1_000 * Number(process.env['SWARMD_SOAK_SECONDS']);

registerHooks({
  resolve: (specifier, context, next) =>
    next(specifier === 'fast-check' ? import.meta.url : specifier, context),
});

export function assert(property: fc.Property<unknown>, parameters?: fc.Parameters<unknown>): Promise<void> {
  const plugins = [fc.interruptAfterTimeLimit(LIMIT_MS)];
  return fc.assert(property, { ...parameters, numRuns: Number.MAX_SAFE_INTEGER, plugins });
}
