/**
 * With `node --import`, this loads the sources in two thirds of the time. Node would look up the real path and
 * the package of the target for each `import` statement, of which there are thousands.
 */
import { registerHooks } from 'node:module';

const SOURCE = /^\.\.?\/.*\.ts$/;
const SEEDED = new URL('seeded-properties.ts', import.meta.url).href;

if (process.env['SWARMD_TEST_SEED'])
  registerHooks({
    resolve: (specifier, context, next) =>
      next(specifier === 'fast-check' && context.parentURL !== SEEDED ? SEEDED : specifier, context),
  });

registerHooks({
  resolve: (specifier, context, next) =>
    SOURCE.test(specifier)
      ? { url: new URL(specifier, context.parentURL).href, format: 'module-typescript', shortCircuit: true }
      : next(specifier, context),
});
