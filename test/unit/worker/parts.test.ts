import assert from 'node:assert/strict';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import type { AssignmentMessage } from '../../../src/model/session/messages.ts';
import { PartsWriter } from '../../../src/model/shared-parts.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import type { Task, TaskStatus } from '../../../src/model/objects.ts';
import { beginSession, noAssignments, receive } from '../../../src/worker/core/assignments.ts';
import { checkedHealth, healthCommand, initialHealth } from '../../../src/worker/core/health.ts';
import { initialWorkerState, reconcile } from '../../../src/worker/core/reconcile.ts';
import { acknowledge, forget, isUrgent, nextReport, post } from '../../../src/worker/core/status-queue.ts';
import { limitWrites } from '../../../src/worker/runtime/process/sandbox/cgroup.ts';
import { signalName } from '../../../src/worker/runtime/signal-name.ts';
import { splitLines, LOG_LINE_BYTES_MAX } from '../../../src/worker/runtime/log-lines.ts';
import { timeAt } from '../../../src/worker/runtime/process/logs.ts';
import { resolveUser } from '../../../src/worker/runtime/process/sandbox/user.ts';
import { readLogSelection } from '../../../src/model/validation/task-io-schema.ts';
import { parseSessionMessage } from '../../../src/worker/connection/session-message.ts';
import { WorkerStore } from '../../../src/worker/store.ts';
import { freshTaskId, makeTask } from '../../support/fixtures/worker.ts';
import { afterProbe, dueProbes, type ProbesState } from '../../../src/worker/core/probes.ts';
import { SAFE_UPDATE_LABEL } from '../../../src/model/workload/safe-update.ts';

describe('assignments', () => {
  const set = (parts: Partial<AssignmentMessage>): AssignmentMessage => ({
    kind: 'assignments',
    type: 'complete',
    sequence: 0,
    more: false,
    put: [],
    remove: [],
    ...parts,
  });
  const task = makeTask();
  const put = [{ kind: 'task' as const, id: task.id, value: task }];

  test('a set in several messages takes effect with the last one', () => {
    const first = receive(noAssignments(), set({ put, more: true }), 'n1');
    assert.ok(first.ok);
    assert.equal(first.value.change, null);
    assert.equal(first.value.assignments.tables.task.size, 0);
    const last = receive(first.value.assignments, set({}), 'n1');
    assert.ok(last.ok);
    assert.deepEqual(last.value.change?.putTasks, [task]);
    assert.equal(last.value.assignments.tables.task.size, 1);
  });

  test('incrementals count up from the complete set; others are refused', () => {
    const whole = receive(noAssignments(), set({ put, sequence: 4 }), 'n1');
    assert.ok(whole.ok);
    const { assignments } = whole.value;
    assert.equal(receive(assignments, set({ type: 'incremental', sequence: 6 }), 'n1').ok, false);
    assert.equal(receive(noAssignments(), set({ type: 'incremental', sequence: 1 }), 'n1').ok, false);
    const remove = [{ kind: 'task' as const, id: task.id }];
    const next = receive(assignments, set({ type: 'incremental', sequence: 5, remove }), 'n1');
    assert.ok(next.ok);
    assert.deepEqual(next.value.change?.removedTasks, [task.id]);
    assert.equal(next.value.assignments.tables.task.size, 0);
  });

  test('a new session keeps everything until its complete set replaces it', () => {
    const whole = receive(noAssignments(), set({ put }), 'n1');
    assert.ok(whole.ok);
    const begun = beginSession(whole.value.assignments);
    assert.equal(begun.tables.task.size, 1);
    assert.equal(receive(begun, set({ type: 'incremental', sequence: 1 }), 'n1').ok, false);
    const fresh = receive(begun, set({}), 'n1');
    assert.ok(fresh.ok);
    assert.equal(fresh.value.assignments.tables.task.size, 0);
  });

  test('an unchanged object keeps its identity, in a complete set too', () => {
    const whole = receive(noAssignments(), set({ put }), 'n1');
    assert.ok(whole.ok);
    const again = structuredClone(put);
    const fresh = receive(beginSession(whole.value.assignments), set({ put: again }), 'n1');
    assert.ok(fresh.ok);
    assert.equal(fresh.value.assignments.tables.task.get(task.id), task);
    const changed = again.map((item) => ({ ...item, value: { ...item.value, slot: task.slot + 1 } }));
    const next = receive(
      fresh.value.assignments,
      set({ type: 'incremental', sequence: 1, put: changed }),
      'n1',
    );
    assert.ok(next.ok);
    assert.equal(next.value.assignments.tables.task.get(task.id)?.slot, task.slot + 1);
  });

  test('a message of another set is refused', () => {
    const first = receive(noAssignments(), set({ put, more: true }), 'n1');
    assert.ok(first.ok);
    assert.equal(receive(first.value.assignments, set({ sequence: 1 }), 'n1').ok, false);
  });
});

test('the status queue keeps the latest status of a task until that one is acknowledged', () => {
  const id = freshTaskId();
  const status = (message: string): TaskStatus => ({ state: 'running', at: 0, message, error: '' });
  let outbox = post(new Map(), id, status('one'));
  const sent = nextReport(outbox, 10);
  outbox = post(outbox, id, status('two'));
  outbox = acknowledge(outbox, sent);
  assert.equal(nextReport(outbox, 10)[0]?.status.message, 'two');
  assert.equal(acknowledge(outbox, nextReport(outbox, 10)).size, 0);
  assert.equal(forget(outbox, id).size, 0);
  assert.equal(nextReport(post(outbox, freshTaskId(), status('three')), 1).length, 1);
});

describe('health checks', () => {
  const check = { test: ['CMD-SHELL', 'true'], intervalMs: 100, startPeriodMs: 1_000, retries: 2 };
  const afterCheck = (state: ProbesState, result: typeof failed, nowMs: number) =>
    afterProbe(state, 'readiness', result, { startedAtMs: nowMs - 5, nowMs });
  const failed = { passed: false, output: 'no' };

  test('forms of a test', () => {
    assert.deepEqual(healthCommand(undefined), { ok: true, value: null });
    assert.deepEqual(healthCommand({ test: ['NONE'] }), { ok: true, value: null });
    const shell = initialHealth({ test: ['CMD-SHELL', 'a b'] }, 0)?.probes.readiness;
    assert.deepEqual(shell?.action, { kind: 'exec', command: ['/bin/sh', '-c', 'a b'] });
    assert.deepEqual([shell?.intervalMs, shell?.failureThreshold], [30_000, 3]);
    for (const bad of [['CMD'], ['CMD-SHELL', 'a', 'b'], ['curl', 'x']])
      assert.equal(healthCommand({ test: bad }).ok, false);
  });

  test('failures in the start period do not count; consecutive ones after it do', () => {
    let state = initialHealth(check, 0);
    for (const at of [100, 500, 900]) state = afterCheck(state, failed, at);
    assert.deepEqual([checkedHealth(state), state.states.readiness?.streak], ['starting', 0]);
    state = afterCheck(state, failed, 1_000);
    assert.equal(checkedHealth(state), 'starting');
    state = afterCheck(state, failed, 1_100);
    assert.equal(checkedHealth(state), 'unhealthy');
  });

  test('the start interval applies until the start period ends', () => {
    const state = initialHealth({ ...check, startIntervalMs: 20 }, 0);
    assert.equal(dueProbes(state, 0).nextAtMs, 20);
    assert.equal(dueProbes(afterCheck(state, failed, 30), 30).nextAtMs, 50);
    assert.equal(dueProbes(afterCheck(state, failed, 1_000), 1_000).nextAtMs, 1_100);
  });

  test('a success ends the start period and the count', () => {
    let state = afterCheck(initialHealth(check, 0), { passed: true, output: '' }, 100);
    assert.deepEqual([checkedHealth(state), dueProbes(state, 100).nextAtMs], ['healthy', 200]);
    state = afterCheck(state, failed, 200);
    state = afterCheck(state, { passed: true, output: '' }, 300);
    state = afterCheck(state, failed, 400);
    assert.equal(checkedHealth(state), 'healthy');
    assert.equal(checkedHealth(afterCheck(state, failed, 500)), 'unhealthy');
  });
});

describe('session messages', () => {
  test('well-formed messages are accepted', () => {
    for (const message of [
      { kind: 'welcome', sessionId: 's', heartbeatMs: 1_000, managers: [] },
      { kind: 'managers', managers: [{ nodeId: 'n', address: 'a:1' }] },
      { kind: 'assignments', type: 'complete', sequence: 0, more: false, put: [], remove: [] },
    ]) {
      assert.equal(parseSessionMessage(message).ok, true);
    }
  });

  test('shared parts are restored in each task', () => {
    const tasks = [makeTask(), makeTask()];
    const writer = new PartsWriter();
    const put = tasks.map((task) => ({ kind: 'task', id: task.id, value: writer.write(task) }));
    const set = { kind: 'assignments', type: 'complete', sequence: 0, more: false, put, remove: [] };
    const read = parseSessionMessage({ ...set, parts: writer.parts });
    assert.ok(read.ok && read.value.kind === 'assignments');
    assert.deepEqual(
      read.value.put.map(({ value }) => value),
      tasks,
    );
    assert.equal(parseSessionMessage({ ...set, parts: [] }).ok, false);
  });

  test('malformed messages are refused', () => {
    const task = makeTask();
    const item = { kind: 'task', id: 'another', value: task };
    for (const message of [
      null,
      {},
      { kind: 'welcome', sessionId: 's', heartbeatMs: 0, managers: [] },
      { kind: 'managers', managers: [{ nodeId: 1 }] },
      { kind: 'assignments', type: 'complete', sequence: 0, more: false, put: [item], remove: [] },
      { kind: 'assignments', type: 'complete', sequence: '0', more: false, put: [], remove: [] },
    ]) {
      assert.equal(parseSessionMessage(message).ok, false);
    }
    assert.equal(readLogSelection({ follow: true, tail: -1, sinceMs: null }).ok, false);
    assert.equal(readLogSelection({ follow: true, tail: 1, sinceMs: 5 }).ok, true);
  });
});

describe('worker store', () => {
  test('stored state is loaded; corrupt files are renamed', async (t) => {
    const dataDir = await mkdtemp(join(tmpdir(), 'swarmd-store-'));
    t.after(() => rm(dataDir, { recursive: true, force: true }));
    const [task, gone] = [makeTask(), makeTask()];
    const store = new WorkerStore(dataDir, silentLogger);
    await store.load();
    for (const message of ['one', 'two']) store.putTask({ task, status: { ...task.status, message } });
    store.putTask({ task: gone, status: gone.status });
    store.removeTask(gone.id);
    store.putManagers([{ nodeId: 'n' as NodeId, address: 'a:1' }]);
    await store.flush();
    const directory = join(dataDir, 'worker', 'tasks');
    const broken = `${freshTaskId()}.json`;
    await writeFile(join(directory, broken), '{"task":');
    const loaded = await new WorkerStore(dataDir, silentLogger).load();
    assert.deepEqual(
      loaded.tasks.map((record) => [record.task.id, record.status.message]),
      [[task.id, 'two']],
    );
    assert.deepEqual(loaded.managers, [{ nodeId: 'n', address: 'a:1' }]);
    assert.deepEqual(
      (await readdir(directory)).toSorted(),
      [`${task.id}.json`, `${broken}.corrupt`].toSorted(),
    );
    assert.equal(await readFile(join(directory, `${broken}.corrupt`), 'utf8'), '{"task":');
  });

  test('a failed write is retried with the next one, and leaves no temporary file', async (t) => {
    const dataDir = await mkdtemp(join(tmpdir(), 'swarmd-store-'));
    t.after(() => rm(dataDir, { recursive: true, force: true }));
    const task = makeTask();
    const store = new WorkerStore(dataDir, silentLogger);
    await store.load();
    const tasks = join(dataDir, 'worker', 'tasks');
    const obstacle = join(tasks, `${task.id}.json`);
    await mkdir(obstacle);
    store.putTask({ task, status: task.status });
    await store.flush();
    assert.deepEqual(await readdir(tasks), [`${task.id}.json`]);
    await rm(obstacle, { recursive: true });
    store.putManagers([]);
    await store.flush();
    const loaded = await new WorkerStore(dataDir, silentLogger).load();
    assert.deepEqual(
      loaded.tasks.map((record) => record.task.id),
      [task.id],
    );
  });
});

test('users and groups by name and number', () => {
  const passwd = 'root:x:0:0:root:/root:/bin/sh\nwww-data:x:33:34:www:/var/www:/bin/false\n';
  const group = 'root:x:0:\nwww-data:x:33:\nusers:x:100:\n';
  const resolve = (spec: string) => {
    const user = resolveUser(spec, passwd, group);
    return user.ok ? [user.value.uid, user.value.gid, user.value.home] : user.reason;
  };
  assert.deepEqual(resolve('www-data'), [33, 34, '/var/www']);
  assert.deepEqual(resolve('33'), [33, 34, '/var/www']);
  assert.deepEqual(resolve('www-data:users'), [33, 100, '/var/www']);
  assert.deepEqual(resolve('1234:5'), [1234, 5, '']);
  assert.match(String(resolve('nobody')), /nobody is not in/);
  assert.match(String(resolve('root:none')), /group none is not in/);
});

test('stop signals by any of their names', () => {
  for (const name of ['TERM', 'sigterm', '15']) assert.equal(signalName(name), 'SIGTERM');
  assert.equal(signalName('SIGUSR1'), 'SIGUSR1');
  assert.throws(() => signalName('SIGNOPE'), { code: 'INVALID_ARGUMENT' });
});

test('limits become cgroup writes', () => {
  const limits = { memoryBytes: 1_048_576, nanoCpus: 5e8, pids: 10 };
  assert.deepEqual(
    limitWrites(limits, 2).map(({ file, value }) => `${file}=${value}`),
    ['memory.max=1048576', 'cpu.max=50000 100000', 'pids.max=10'],
  );
  assert.deepEqual(
    limitWrites(limits, 1).map(({ file, value }) => `${file}=${value}`),
    ['memory.limit_in_bytes=1048576', 'cpu.cfs_period_us=100000', 'cpu.cfs_quota_us=50000', 'pids.max=10'],
  );
  assert.deepEqual(limitWrites({}, 2), []);
});

describe('output of processes', () => {
  test('a line has the time of the first checkpoint past its start', () => {
    const notes = [
      { offset: 10, atMs: 100 },
      { offset: 20, atMs: 200 },
    ];
    assert.deepEqual(
      [0, 9, 10, 19, 20].map((position) => timeAt(notes, position, 999)),
      [100, 100, 200, 200, 999],
    );
  });

  test('lines stay whole until the end, and long ones are split', () => {
    const text = Buffer.from('one\n\nthree');
    const texts = (atEnd: boolean): string[] =>
      splitLines(text, atEnd).lines.map(({ start, end }) => text.toString('utf8', start, end));
    assert.deepEqual(texts(false), ['one', '']);
    assert.equal(splitLines(text, false).used, 5);
    assert.deepEqual(texts(true), ['one', '', 'three']);
    const long = Buffer.alloc(LOG_LINE_BYTES_MAX * 2 + 5, 'x');
    assert.deepEqual(
      splitLines(long, true).lines.map(({ start, end, partial }) => [end - start, partial]),
      [
        [LOG_LINE_BYTES_MAX, true],
        [LOG_LINE_BYTES_MAX, true],
        [5, true],
      ],
    );
  });
});

test('a status is urgent if the task is ready or shut down as desired, and the node is idle', () => {
  const urgent = (
    desiredState: Task['desiredState'],
    state: TaskStatus['state'],
    isOtherBusy = false,
    labels = {},
  ): boolean => {
    const task = makeTask({ desiredState, serviceAnnotations: { name: 'web', labels } });
    const event = { kind: 'assignments', complete: true, put: [task, makeTask()], remove: [] } as const;
    const worker = reconcile(initialWorkerState(), event, 0).state;
    const tasks = new Map(worker.tasks);
    for (const [id, local] of tasks)
      tasks.set(id, { ...local, busy: isOtherBusy && id !== task.id ? 'stop' : null });
    return isUrgent({ ...worker, tasks }, new Map(), task.id, { ...task.status, state });
  };
  assert.equal(urgent('ready', 'ready'), true);
  assert.equal(urgent('running', 'running', false, { [SAFE_UPDATE_LABEL]: 'true' }), true);
  assert.equal(urgent('shutdown', 'shutdown'), true);
  assert.equal(urgent('shutdown', 'shutdown', true), false);
  for (const state of ['ready', 'running', 'failed'] as const)
    assert.equal(urgent('running', state), false, state);
});

test('the removal of an ended task delays no report that an update waits for', () => {
  const [task, old] = [makeTask({ desiredState: 'ready' }), makeTask()];
  const event = { kind: 'assignments', complete: true, put: [task, old], remove: [] } as const;
  const worker = reconcile(initialWorkerState(), event, 0).state;
  const isUrgentBeside = (state: TaskStatus['state']): boolean => {
    const tasks = new Map(worker.tasks);
    for (const [id, local] of tasks)
      if (id === task.id) tasks.set(id, { ...local, busy: null });
      else tasks.set(id, { ...local, busy: 'remove', status: { ...local.status, state } });
    return isUrgent({ ...worker, tasks }, new Map(), task.id, { ...task.status, state: 'ready' });
  };
  assert.equal(isUrgentBeside('shutdown'), true);
  assert.equal(isUrgentBeside('starting'), false);
});

test('the start of a routed task is reported at once while no other task of its service serves', () => {
  const task = makeTask({ endpointSpec: { mode: 'vip', ports: [], routedPorts: [80] } });
  const event = { kind: 'assignments', complete: true, put: [task], remove: [] } as const;
  const worker = reconcile(initialWorkerState(), event, 0).state;
  const urgentBeside = (serviceId): boolean =>
    isUrgent(worker, new Map([['other', { serviceId }]]), task.id, { ...task.status, state: 'running' });
  assert.deepEqual([urgentBeside('another service'), urgentBeside(task.serviceId)], [true, false]);
});

test('a task that is assigned again, as after a recovery, reports the status that the managers lack', () => {
  const task = makeTask();
  const assignment = { kind: 'assignments', complete: false, put: [task], remove: [] } as const;
  const first = reconcile(initialWorkerState(), { ...assignment, complete: true }, 0).state;
  const { state } = reconcile(first, { ...assignment, complete: true, put: [] }, 0);
  const reported = reconcile(state, assignment, 0).effects.flatMap((one) =>
    one.kind === 'report' ? one.status.state : [],
  );
  assert.deepEqual(reported, ['preparing']);
});
