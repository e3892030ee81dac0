import { spawnSync } from 'node:child_process';
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loadLibc } from '../../../src/system/libc.ts';

/** Tests of the modules that use FFI, relative to this directory. */
const users = ['./datagrams.test.ts', '../dns/server.test.ts'];

for (const user of users) {
  test(`${user} holds without the system's library`, (t) => {
    // There it runs so already, and Node does not know the flag.
    if (loadLibc() === null) return t.skip('no library here');
    const { NODE_TEST_CONTEXT: _, ...env } = process.env;
    const { status, stdout } = spawnSync(
      process.execPath,
      ['--no-experimental-ffi', new URL(user, import.meta.url).pathname],
      { env, encoding: 'utf8' },
    );
    assert.equal(status, 0, stdout);
  });
}
