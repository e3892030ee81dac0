/**
 * With `node --import`, this loads the sources in two thirds of the time. Node would look up the real path and
 * the package of the target for each `import` statement, of which there are thousands.
 */
import { registerHooks } from 'node:module';

const SOURCE = /^\.\.?\/.*\.ts$/;

registerHooks({
  resolve: (specifier, context, next) =>
    SOURCE.test(specifier)
      ? { url: new URL(specifier, context.parentURL).href, format: 'module-typescript', shortCircuit: true }
      : next(specifier, context),
});
