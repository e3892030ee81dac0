/**
 * Large rule sets load through `nft`, and applying differences gives the same ruleset as a full load.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { projectRoot } from '../../tools/imports/check.ts';

const program = join(projectRoot, 'test/support/kernel/tables.ts');

test('rules of many services are the same whether changed incrementally or loaded from scratch', () => {
  const output = execFileSync('unshare', ['--net', process.execPath, program], {
    encoding: 'utf8',
    maxBuffer: 2 ** 28,
  });
  const { incremental, fromScratch } = JSON.parse(output) as Record<
    'incremental' | 'fromScratch',
    string[][]
  >;
  assert.ok(incremental[0]?.some((item) => item.includes('10.16.4.119')));
  assert.deepEqual(incremental, fromScratch);
});

test('one command deletes the tracked connections of several backends, and no others', () => {
  const script = join(projectRoot, 'test/support/kernel/connections.ts');
  const output = execFileSync('unshare', ['--net', process.execPath, script], { encoding: 'utf8' });
  assert.deepEqual(JSON.parse(output), {
    commands: 1,
    left: ['tcp 10.0.0.1', 'tcp 10.0.0.3', 'tcp 10.0.0.4', 'tcp fd00::1', 'udp 10.0.0.4'],
  });
});
