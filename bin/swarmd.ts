#!/usr/bin/env -S node --
/**
 * The command `swarmd` in a checkout. It has no types, so that any Node can parse it.
 *
 * Node is started with `--`: it would take `service create --env-file` for its own flag, and the variables meant for
 * containers for its own.
 */
require('./start.cjs')(() =>
  process.argv[2] === 'data-plane' ? import('../src/data-plane/main.ts') : import('../src/cli/main.ts'),
);
