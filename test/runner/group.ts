/**
 * Runs the test files in its arguments in one process, one after another. Each is a suite, so that its hooks
 * apply only to its own tests.
 */
import { relative } from 'node:path';
import { describe } from 'node:test';
import { pathToFileURL } from 'node:url';

for (const path of process.argv.slice(2))
  await describe(relative('.', path), async () => {
    await import(pathToFileURL(path).href);
  });
