/**
 * What standby connections assume of the kernel.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';

test('without pings, a TCP timeout ends a connection whose path is lost, but not one whose peer stalls', () => {
  const program = join(import.meta.dirname, '../support/kernel/standby.ts');
  const output = execFileSync('unshare', ['--net', process.execPath, program], { encoding: 'utf8' });
  assert.deepEqual(JSON.parse(output), { stalled: 'answered', cut: 'UNAVAILABLE' });
});
