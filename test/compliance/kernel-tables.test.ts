/**
 * Rules that come by netlink are the same as those that `nft` makes of their text.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { projectRoot } from '../../tools/imports/check.ts';

const program = join(projectRoot, 'test/support/kernel/tables.ts');

function load(...flags: string[]) {
  const argv = ['--net', process.execPath, ...flags, program];
  return JSON.parse(execFileSync('unshare', argv, { encoding: 'utf8', maxBuffer: 2 ** 28 })) as {
    readonly byText: readonly (readonly string[])[];
    readonly byNetlink: readonly (readonly string[])[];
    readonly transactions: number;
  };
}

test('many services by netlink are what they are as text, loaded, changed and removed', () => {
  const { byText, byNetlink, transactions } = load();
  assert.ok(transactions > 3, String(transactions));
  assert.ok(byText[0]?.some((item) => item.includes('10.16.4.119')));
  for (const [index, listing] of byText.entries()) assert.deepEqual(byNetlink[index], listing);
});

test('without the library all of it is text', () => {
  const { byText, byNetlink, transactions } = load('--no-experimental-ffi');
  assert.equal(transactions, 0);
  assert.deepEqual(byNetlink, byText);
});
