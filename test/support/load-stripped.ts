/** Makes Node load `FILE.ts.js` for `FILE.ts`, where release.ts has written one. */
import { existsSync, readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import '../runner/resolve.ts';

registerHooks({
  load(url, context, next) {
    const stripped = /^file:.*\.ts$/.test(url) && new URL(`${url}.js`);
    return stripped && existsSync(stripped)
      ? { format: 'module', source: readFileSync(stripped), shortCircuit: true }
      : next(url, context);
  },
});
