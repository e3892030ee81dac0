/**
 * The two ways to look at the kernel's network show the same, and the two ways to change it do the same.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { projectRoot } from '../../tools/imports/check.ts';

const program = join(projectRoot, 'test/support/kernel/views.ts');

function look(...flags: string[]) {
  const argv = ['--net', process.execPath, ...flags, program];
  return JSON.parse(execFileSync('unshare', argv, { encoding: 'utf8' })) as {
    /** Failure codes of each batch. */
    readonly outcomes: readonly unknown[];
    /** How many batches of changes the tools were given. */
    readonly byTools: number;
    readonly tools: Readonly<Record<string, readonly unknown[]>>;
    readonly netlink: unknown;
    /** Tools that the view by netlink started. */
    readonly asked: readonly string[];
    readonly generations: readonly [number, number];
  };
}

test('netlink shows what the tools show, and a change of nftables', () => {
  const { tools, netlink, asked, generations } = look();
  assert.equal(tools['own']?.length, 13);
  assert.deepEqual(
    tools['ports']?.map((port) => (port as { readonly hairpin: boolean }).hairpin),
    [false, false, true],
  );
  assert.deepEqual(netlink, tools);
  assert.deepEqual(asked, ['iptables']);
  assert.equal(generations[1], generations[0] + 1);
});

test('without the library the tools alone are asked and told, to the same effect', () => {
  const byNetlink = look();
  const { outcomes, byTools, tools, netlink, generations } = look('--no-experimental-ffi');
  assert.deepEqual([byNetlink.byTools, byTools], [0, 3]);
  assert.deepEqual(netlink, tools);
  assert.deepEqual(generations, [null, null]);
  assert.deepEqual(outcomes, [['EEXIST', 'ENODEV', 'ESRCH'], [], []]);
  assert.deepEqual(byNetlink.outcomes, outcomes);
  assert.deepEqual(byNetlink.tools, tools);
});
