/** For `node --import`: appends the URL of every module that the main thread loads to the file in SWARMD_TEST_MODULES. */
import { appendFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { isMainThread } from 'node:worker_threads';

const path = process.env['SWARMD_TEST_MODULES'];
if (isMainThread && path !== undefined) {
  registerHooks({
    resolve(specifier, context, next) {
      const resolved = next(specifier, context);
      appendFileSync(path, `${resolved.url}\n`);
      return resolved;
    },
  });
}
