/** Which swarmd the tests of real daemons run: the executable that SWARMD_TEST_BINARY names, or else the checkout. */
import { join } from 'node:path';
import { projectRoot } from '../../tools/imports/check.ts';

const binary = process.env['SWARMD_TEST_BINARY'] ?? '';

/** Without `--`, Node would take `--env-file` for its own flag. */
export const checkoutCommand: readonly string[] = [
  process.execPath,
  '--',
  join(projectRoot, 'bin/swarmd.ts'),
];

/** The command line that starts the swarmd under test. */
export const swarmdCommand: readonly string[] = binary === '' ? checkoutCommand : [binary];

/** Path of the single executable, for tests that need that form. */
export function builtBinary(): string {
  // A runner may have built it since this module was loaded.
  const path = process.env['SWARMD_TEST_BINARY'];
  if (!path)
    throw new Error('this test needs the executable: add `@needs binary` and run it with `node test/run.ts`');
  return path;
}
