/**
 * Both monitors report drift and new task devices. Only netlink reports single rules, routes and neighbours.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { projectRoot } from '../../tools/imports/check.ts';

const program = join(projectRoot, 'test/support/kernel/events.ts');
const drift = ['drift'];
const byNetlink = [
  ...[['task0 on sw9'], [], [], [], drift, [], [], drift, drift, []],
  ['route del 10.9.2.0/24 via 10.9.0.2 dev sw9 proto 93 table main'],
  ['route del default via 10.9.0.2 dev sw9 proto 93 table 9'],
  [],
  ['route del fd09:2::/64 via fd09::2 dev sw9 proto 93 table main onlink'],
  ['neigh del 10.9.0.2 dev sw9'],
  ['neigh del fd09::2 dev sw9'],
  ['fdb del 02:5d:0a:09:00:02 dev vx9 dst 192.0.2.2 self'],
  ...[drift, drift],
];
const byTools = [
  ...[['task0 on sw9'], [], [], [], drift, [], [], [], drift],
  ...[[], [], [], [], [], [], [], [], []],
  drift,
];

for (const [way, flags, expected] of [
  ['by netlink', [], byNetlink],
  ['through the tools', ['--no-experimental-ffi'], byTools],
] as const) {
  test(`deletions and new bridge ports are reported ${way}`, () => {
    const argv = ['--net', process.execPath, ...flags, program];
    assert.deepEqual(
      JSON.parse(execFileSync('unshare', argv, { encoding: 'utf8', timeout: 60_000 })),
      expected,
    );
  });
}
