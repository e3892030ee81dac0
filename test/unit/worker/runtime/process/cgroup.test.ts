import assert from 'node:assert/strict';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, test } from 'node:test';
import { TaskCgroups, unitCgroup } from '../../../../../src/worker/runtime/process/sandbox/cgroup.ts';

const UNIT = 'system.slice/swarmd.service';
const limits = { memoryBytes: 2 ** 20, swapBytes: 0, nanoCpus: 5e8, pids: 9 };
const V2_FILES = ['memory.max', 'memory.swap.max', 'cpu.max', 'pids.max'];
const V2_VALUES = ['1048576', '0', '50000 100000', '9'];

/** A plain directory stands in for the cgroup file system. */
let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'swarmd-cgroup-'));
});
afterEach(() => rmSync(root, { recursive: true }));

function create(files: Readonly<Record<string, string>>): void {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), content);
  }
}

function read(group: string, ...files: string[]): string[] {
  return files.map((file) => readFileSync(join(root, group, file), 'utf8'));
}

function delegatedV2(processes = ''): TaskCgroups {
  create({
    'cgroup.controllers': 'cpu memory pids',
    'cgroup.subtree_control': '',
    [`${UNIT}/cgroup.subtree_control`]: '',
    [`${UNIT}/processes/cgroup.subtree_control`]: '',
    [`${UNIT}/cgroup.procs`]: processes,
  });
  return new TaskCgroups({ root, membership: `0::/${UNIT}\n` });
}

test("the unit's cgroup is found from the daemon's, in both versions", () => {
  assert.equal(unitCgroup(`0::/${UNIT}\n`, ''), `/${UNIT}`);
  assert.equal(unitCgroup(`0::/${UNIT}/daemon\n`, ''), `/${UNIT}`);
  assert.equal(unitCgroup('0::/user.slice/session-3.scope\n', ''), null);
  assert.equal(unitCgroup('0::/\n', ''), null);
  const hybrid = `4:cpu,cpuacct:/${UNIT}\n3:memory:/system.slice\n0::/${UNIT}\n`;
  assert.deepEqual(
    ['cpu', 'memory', 'pids'].map((controller) => unitCgroup(hybrid, controller)),
    [`/${UNIT}`, null, null],
  );
});

test('without delegation, version 2 limits are set below the root and joined by commands', async () => {
  create({ 'cgroup.controllers': '', 'cgroup.subtree_control': '', 'swarmd/cgroup.subtree_control': '' });
  const cgroups = new TaskCgroups({ root, membership: null });
  assert.equal(await cgroups.apply('t1', 42, limits), '');
  assert.deepEqual(read('swarmd/t1', ...V2_FILES, 'cgroup.procs'), [...V2_VALUES, '42']);
  assert.deepEqual(cgroups.joinFiles('t1'), [join(root, 'swarmd/t1/cgroup.procs')]);
  assert.equal(await cgroups.apply('t2', 43, undefined), '');
  assert.deepEqual(cgroups.joinFiles('t2'), []);
});

test('limits that cannot be set are named', async () => {
  assert.match(
    await new TaskCgroups({ root: '/proc/none', membership: null }).apply('t1', 42, limits),
    /limits not enforced on this node: memory, cpu, pids/,
  );
});

test("with delegation, the daemon moves to a leaf and nothing outside the unit's cgroup changes", async () => {
  const cgroups = delegatedV2('7\n');
  assert.equal(await cgroups.apply('t1', 42, limits), '');
  assert.deepEqual(read(`${UNIT}/processes/task-t1`, ...V2_FILES, 'cgroup.procs'), [...V2_VALUES, '42']);
  assert.deepEqual(read(`${UNIT}/daemon`, 'cgroup.procs'), ['7']);
  assert.deepEqual(read('', 'cgroup.subtree_control'), ['']);
  assert.equal(existsSync(join(root, 'swarmd')), false);
});

test('an adopted task gets back the limits that a restart of the unit erased', async () => {
  const cgroups = delegatedV2();
  create({ [`${UNIT}/processes/task-t1/cgroup.procs`]: '42' });
  assert.equal(await cgroups.restore('t1', limits), '');
  assert.deepEqual(read(`${UNIT}/processes/task-t1`, ...V2_FILES), V2_VALUES);
  assert.deepEqual(read(UNIT, 'cgroup.subtree_control', 'processes/cgroup.subtree_control'), [
    '+pids',
    '+pids',
  ]);
});

test('a task that was started without delegation is used and removed where it is', async () => {
  const cgroups = delegatedV2();
  create({ 'swarmd/t1/memory.events': 'oom 1\noom_kill 1\n' });
  assert.equal(await cgroups.restore('t1', limits), '');
  assert.equal(existsSync(join(root, UNIT, 'processes/task-t1')), false);
  assert.deepEqual(cgroups.joinFiles('t1'), [join(root, 'swarmd/t1/cgroup.procs')]);
  assert.deepEqual([await cgroups.wasOutOfMemory('t1'), await cgroups.wasOutOfMemory('t2')], [true, false]);
  rmSync(join(root, 'swarmd/t1/memory.events'));
  await cgroups.remove('t1');
  assert.deepEqual(readdirSync(join(root, 'swarmd')), []);
});

test('version 1 uses the delegated controllers, and names the others', async () => {
  create({ [`memory/${UNIT}/tasks`]: '', 'pids/system.slice/tasks': '' });
  const cgroups = new TaskCgroups({ root, membership: `4:memory:/${UNIT}\n3:pids:/system.slice\n` });
  assert.equal(
    await cgroups.apply('t1', 42, { memoryBytes: 4096, pids: 9 }),
    'limits not enforced on this node: pids: systemd did not delegate the pids controller to swarmd',
  );
  assert.deepEqual(read(`memory/${UNIT}/processes/task-t1`, 'memory.limit_in_bytes', 'cgroup.procs'), [
    '4096',
    '42',
  ]);
  assert.deepEqual(readdirSync(join(root, 'pids'), { recursive: true }), [
    'system.slice',
    'system.slice/tasks',
  ]);
});
