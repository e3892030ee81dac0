/**
 * The netlink and iproute views report the same state, and the two executors have the same effect.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { projectRoot } from '../../tools/imports/check.ts';

const program = join(projectRoot, 'test/support/kernel/views.ts');

function runProgram(...flags: string[]) {
  const argv = ['--net', process.execPath, ...flags, program];
  return JSON.parse(execFileSync('unshare', argv, { encoding: 'utf8' })) as {
    /** Failure codes of each batch. */
    readonly outcomes: readonly unknown[];
    /** How many batches the iproute executor ran. */
    readonly byTools: number;
    readonly tools: Readonly<Record<string, readonly unknown[]>>;
    readonly netlink: unknown;
    /** Tools that the netlink view started. */
    readonly toolsRun: readonly string[];
    readonly generations: readonly [number, number];
  };
}

test('the netlink view matches the iproute view, and reads the nftables generation', () => {
  const { tools, netlink, toolsRun, generations } = runProgram();
  assert.equal(tools['own']?.length, 13);
  assert.deepEqual(
    tools['ports']?.map((port) => (port as { readonly hairpin: boolean }).hairpin),
    [false, false, true],
  );
  assert.deepEqual(netlink, tools);
  assert.deepEqual(toolsRun, ['iptables']);
  assert.equal(generations[1], generations[0] + 1);
});

test('without FFI the iproute executor and view give the same results', () => {
  const byNetlink = runProgram();
  const { outcomes, byTools, tools, netlink, generations } = runProgram('--no-experimental-ffi');
  assert.deepEqual([byNetlink.byTools, byTools], [0, 3]);
  assert.deepEqual(netlink, tools);
  assert.deepEqual(generations, [null, null]);
  assert.deepEqual(outcomes, [['EEXIST', 'ENODEV', 'ESRCH'], [], []]);
  assert.deepEqual(byNetlink.outcomes, outcomes);
  assert.deepEqual(byNetlink.tools, tools);
});
