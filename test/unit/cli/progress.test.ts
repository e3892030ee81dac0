import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { progressView } from '../../../src/cli/output/progress.ts';
import { defaultServiceSpec } from '../../../src/model/defaults.ts';
import type { ServiceView } from '../../../src/model/api.ts';
import type { Task, UpdateStatus } from '../../../src/model/objects.ts';
import type { ServiceMode } from '../../../src/model/spec.ts';
import { serviceConditions } from '../../../src/model/status/service-conditions.ts';
import type { TaskState } from '../../../src/model/task-state.ts';
import { TestCli } from '../../support/cli.ts';
import { FakeApi } from '../../support/fakes/api.ts';
import { updateFailureText } from '../../support/released-sentences.ts';

function service(api: FakeApi, mode: ServiceMode, change: Partial<ServiceView> = {}): ServiceView {
  api.settle = () => {};
  return { ...api.addService({ ...defaultServiceSpec, name: 'web', mode }), ...change };
}

function status(state: TaskState, text: { message?: string; error?: string } = {}): Task['status'] {
  return { state, at: 0, message: text.message ?? '', error: text.error ?? '' };
}

function viewOf(of: ServiceView, tasks: readonly Task[], nodes: FakeApi['nodes']) {
  const view = progressView(of, tasks, nodes, 0);
  return { ...view, errors: view.errors.map(({ message }) => message), message: view.interruption.message };
}

const three: ServiceMode = { kind: 'replicated', replicas: 3 };

describe('the progress of a replicated service', () => {
  it('reports why a task that is tried again makes no progress', () => {
    const api = new FakeApi();
    const web = service(api, three);
    const task = api.addTask(web, {
      slot: 1,
      status: status('preparing', { error: 'the registry is away' }),
    });
    const view = viewOf(web, api.tasks, api.nodes);
    assert.deepEqual(view.errors, [`task ${task.id.slice(0, 12)} preparing: the registry is away`]);
  });

  it('does not blame a resumed update for the failures before it', () => {
    const api = new FakeApi();
    const web = service(api, three);
    const { meta } = api.addTask(web, { status: status('rejected', { error: 'no such image' }) });
    const errorsSince = (startedAt: number): number =>
      viewOf({ ...web, updateStatus: { state: 'updating', startedAt, message: '' } }, api.tasks, api.nodes)
        .errors.length;
    assert.equal(errorsSince(meta.createdAt), 1);
    assert.equal(errorsSince(meta.createdAt + 1), 0);
  });

  it('reports which node cannot answer on a port, and why', () => {
    const api = new FakeApi();
    const port = { protocol: 'tcp', targetPort: 80, publishedPort: 8080, publishMode: 'ingress' } as const;
    const web = service(api, three, { endpoint: { ports: [port], virtualIps: [] } });
    const node = api.addNode('beta');
    const why = 'port tcp/8080 of service web is in use on this node by another process';
    const warnings = [why, 'port tcp/8080 of service website is in use', 'no route'];
    const told = { ...node, description: { ...node.description, warnings } };
    const view = viewOf(web, api.tasks, [told]);
    assert.deepEqual(view.errors, [`beta: ${why}`]);
    assert.equal(view.lines.at(-1), view.errors[0]);
  });

  it('has a line a slot and is done when all run', () => {
    const api = new FakeApi();
    const web = service(api, three);
    assert.deepEqual(viewOf(web, api.tasks, api.nodes).lines, [
      'overall progress: 0 out of 3 tasks',
      '1/3: waiting',
      '2/3: waiting',
      '3/3: waiting',
    ]);
    api.addTask(web, { slot: 1 });
    api.addTask(web, { slot: 2, status: status('starting') });
    api.addTask(web, {
      slot: 3,
      status: status('pending', { message: 'no suitable node (x)', error: 'no suitable node (x)' }),
    });
    const view = viewOf(web, api.tasks, api.nodes);
    assert.equal(view.state, 'progressing');
    assert.deepEqual(view.lines, [
      'overall progress: 1 out of 3 tasks',
      '1/3: running   [========>]',
      '2/3: starting  [=======> ]',
      '3/3: pending   [==>      ] no suitable node (x)',
    ]);
    assert.deepEqual(view.errors, ['no suitable node (x)']);
  });

  it('does not count tasks of the old spec', () => {
    const api = new FakeApi();
    const before = service(api, three);
    for (const slot of [1, 2, 3]) api.addTask(before, { slot });
    const container = { ...before.spec.task.container, image: 'new' };
    const after = {
      ...before,
      specVersion: before.specVersion + 5,
      spec: { ...before.spec, task: { ...before.spec.task, container } },
    };
    assert.equal(viewOf(before, api.tasks, api.nodes).state, 'converged');
    assert.equal(viewOf(after, api.tasks, api.nodes).done, 0);
  });

  it('counts tasks that only the placement told apart', () => {
    const api = new FakeApi();
    const before = service(api, { kind: 'replicated', replicas: 1 });
    api.addTask(before);
    const placement = { ...before.spec.task.placement, constraints: ['node.role==manager'] };
    const after = {
      ...before,
      specVersion: before.specVersion + 5,
      spec: { ...before.spec, task: { ...before.spec.task, placement } },
    };
    assert.equal(viewOf(after, api.tasks, api.nodes).state, 'converged');
  });

  it('waits for tasks that are to go, and for the update to end', () => {
    const api = new FakeApi();
    const web = service(api, { kind: 'replicated', replicas: 1 });
    api.addTask(web, { slot: 1 });
    api.addTask(web, { slot: 2 });
    assert.equal(viewOf(web, api.tasks, api.nodes).state, 'progressing');
    const updating: UpdateStatus = { state: 'updating', startedAt: 0, message: '' };
    const one = api.tasks.slice(0, 1);
    assert.equal(viewOf({ ...web, updateStatus: updating }, one, api.nodes).state, 'progressing');
    assert.equal(viewOf(web, one, api.nodes).state, 'converged');
  });

  it('ends with a paused update or a rollback', () => {
    const api = new FakeApi();
    const web = service(api, three);
    for (const [state, wanted] of [
      ['paused', 'paused'],
      ['rollback_completed', 'rolled-back'],
      ['rollback_paused', 'rollback-paused'],
    ] as const) {
      const view = viewOf({ ...web, updateStatus: { state, startedAt: 0, message: 'why' } }, [], api.nodes);
      assert.deepEqual([view.state, view.message], [wanted, 'why']);
    }
  });

  it('reports that a task ended by itself, which an update takes for a failure', () => {
    const api = new FakeApi();
    const web = service(api, { kind: 'replicated', replicas: 1 });
    const old = api.addTask(web, { desiredState: 'shutdown', status: status('complete') });
    const updateStatus = {
      state: 'rollback_completed',
      startedAt: 0,
      message: 'rollback completed',
    } as const;
    const task = { ...web.spec.task, forceUpdate: 1 };
    const now = { ...web, spec: { ...web.spec, task }, specVersion: web.specVersion + 1, updateStatus };
    assert.equal(
      viewOf(now, api.tasks, api.nodes).message,
      `rollback completed: task ${old.id.slice(0, 12)} ended, with exit code 0`,
    );
  });

  it('reports the errors of the current spec', () => {
    const api = new FakeApi();
    const web = service(api, { kind: 'replicated', replicas: 1 });
    const task = api.addTask(web, {
      desiredState: 'shutdown',
      status: status('failed', { error: 'task: non-zero exit (1)' }),
    });
    const { errors, lines } = viewOf(web, api.tasks, api.nodes);
    assert.deepEqual(errors, [`task ${task.id.slice(0, 12)} failed: task: non-zero exit (1)`]);
    assert.equal(lines[1], '1/1: failed (task: non-zero exit (1))');
  });

  it('is one line for many slots, and done at once for none', () => {
    const api = new FakeApi();
    assert.equal(viewOf(service(api, { kind: 'replicated', replicas: 21 }), [], api.nodes).lines.length, 1);
    assert.equal(viewOf(service(api, { kind: 'replicated', replicas: 0 }), [], api.nodes).state, 'converged');
  });
});

describe('the progress of other modes', () => {
  it('global: a line a node', () => {
    const api = new FakeApi();
    const agent = service(api, { kind: 'global' });
    api.addTask(agent, { slot: 0 });
    const view = viewOf(agent, api.tasks, api.nodes);
    assert.deepEqual(view.lines, ['overall progress: 1 out of 1 tasks', 'alpha: running   [========>]']);
    assert.equal(view.state, 'converged');
  });

  it('global: does not wait for a node that takes no new task', () => {
    const api = new FakeApi();
    const taskCounts = { running: 2, desired: 2, completed: 0 };
    const agent = service(api, { kind: 'global' }, { taskCounts });
    const added = api.addNode('beta');
    const beta = { ...added, description: { ...added.description, runtimes: ['docker' as const] } };
    const { task } = agent.spec;
    const spec = { ...task, container: { ...task.container, image: 'old' } };
    api.addTask(agent, { slot: 0 });
    api.addTask(agent, { slot: 0, nodeId: beta.id, spec, specVersion: agent.specVersion - 1 });
    const viewWith = (node: typeof added) => viewOf(agent, api.tasks, [...api.nodes.slice(0, 1), node]);
    assert.equal(viewWith(beta).state, 'progressing');
    const closed: (typeof added)[] = [
      { ...beta, spec: { ...beta.spec, availability: 'pause' } },
      { ...beta, spec: { ...beta.spec, taints: [{ key: 'gpu', value: '', effect: 'no-schedule' }] } },
      { ...beta, description: { ...beta.description, runtimes: [] } },
    ];
    for (const { state, lines } of closed.map(viewWith)) {
      assert.equal(state, 'converged');
      assert.deepEqual(lines, [
        'overall progress: 1 out of 1 tasks',
        'alpha: running   [========>]',
        'beta: skipped until the node takes new tasks',
      ]);
    }
  });

  it('jobs: completions of this run', () => {
    const api = new FakeApi();
    const job = service(
      api,
      { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 2 },
      { jobIteration: 2 },
    );
    api.addTask(job, { jobIteration: 1, status: status('complete'), desiredState: 'complete' });
    api.addTask(job, { slot: 0, jobIteration: 2, status: status('complete'), desiredState: 'complete' });
    assert.deepEqual(viewOf(job, api.tasks, api.nodes).lines, [
      'job progress: 1 out of 2 complete',
      'active tasks: 0',
    ]);
    api.addTask(job, { slot: 1, jobIteration: 2, status: status('complete'), desiredState: 'complete' });
    assert.equal(viewOf(job, api.tasks, api.nodes).state, 'converged');
  });

  it('a global job whose task failed once is done when its second completed', () => {
    const api = new FakeApi();
    const taskCounts = { running: 0, desired: 1, completed: 1 };
    const job = service(api, { kind: 'global-job' }, { jobIteration: 0, taskCounts });
    api.addTask(job, { jobIteration: 0, status: status('failed'), desiredState: 'shutdown' });
    api.addTask(job, { jobIteration: 0, status: status('complete'), desiredState: 'complete' });
    assert.equal(viewOf(job, api.tasks, api.nodes).state, 'converged');
  });
});

describe('waiting', () => {
  /** An update that ends in `state`. */
  async function update(
    state: UpdateStatus['state'],
    ...flags: readonly string[]
  ): Promise<{ exitCode: number; stderr: string }> {
    const cli = new TestCli();
    await cli.run('service', 'create', '-d', '--name', 'web', 'nginx:1');
    cli.api.settle = (web) =>
      cli.api.put({ ...web, updateStatus: { state, startedAt: 0, message: 'the reason' } });
    return cli.run('service', 'update', ...flags, '--image', 'nginx:2', 'web');
  }

  it('exits with 1 when the update pauses', async () => {
    const { exitCode, stderr } = await update('paused');
    assert.deepEqual(
      [exitCode, stderr],
      [1, 'Error: the reason\nThe next update resumes from here; to go back: swarmd service rollback web\n'],
    );
  });

  it('suggests no rollback when the rollback itself pauses', async () => {
    assert.equal((await update('rollback_paused')).stderr, 'Error: the reason\n');
  });

  for (const sendsConditions of [true, false]) {
    it(`reports the task that paused an update, ${sendsConditions ? 'with' : 'without'} conditions from the manager`, async () => {
      const cli = new TestCli();
      cli.api.sendsConditions = sendsConditions;
      await cli.run('service', 'create', '-d', '--name', 'web', 'nginx:1');
      cli.api.settle = (web) => {
        const container = { containerId: 'c', pid: 0, exitCode: 3 };
        const { id } = cli.api.addTask(web, {
          status: { ...status('failed', { error: 'boom' }), container },
        });
        const message = updateFailureText('update paused', id);
        cli.api.put({ ...web, updateStatus: { state: 'paused', startedAt: 0, message } });
      };
      const { stderr } = await cli.run('service', 'update', '--image', 'nginx:2', 'web');
      assert.match(stderr, /^Error: update paused .*: boom\n.*service rollback web\n.*service logs web\n$/);
    });
  }

  it('exits with 0 after an automatic rollback, with 1 when strict', async () => {
    assert.equal((await update('rollback_completed')).exitCode, 0);
    assert.equal((await update('rollback_completed', '--strict')).exitCode, 1);
    assert.equal((await update('rollback_paused')).exitCode, 1);
  });

  it('judges the tasks after it has resumed a paused rollback', async () => {
    const cli = new TestCli();
    cli.api.settle = () => {};
    await cli.run('service', 'create', '-d', '--name', 'web', 'nginx:1');
    const paused = { state: 'rollback_paused', startedAt: 1, message: 'x' } as const;
    const { specVersion } = cli.api.service('web');
    cli.api.put({ ...cli.api.service('web'), updateStatus: paused });
    cli.api.settle = (web) => {
      cli.api.addTask(
        { ...web, specVersion },
        { status: status('failed', { error: 'boom' }), finished: true },
      );
      const updateStatus = { ...paused, state: 'rollback_completed', startedAt: 2, completedAt: 2 } as const;
      cli.api.put({ ...web, specVersion, updateStatus });
    };
    const { exitCode, stderr } = await cli.run('service', 'update', '--force', 'web');
    assert.equal(exitCode, 1, stderr);
    assert.doesNotMatch(stderr, /roll/);
  });

  it('reports why an update was rolled back, even when the rollback took no time', async () => {
    const cli = new TestCli();
    cli.stdin = 'services: { web: { image: "nginx:1" } }';
    await cli.run('stack', 'deploy', '-c', '-', 'shop');
    const before = cli.api.service('shop_web');
    cli.api.settle = (web) => {
      const error = 'the engine has no room';
      cli.api.addTask(web, { status: status('rejected', { error }), desiredState: 'shutdown' });
      const updateStatus = {
        state: 'rollback_completed',
        startedAt: 7,
        message: 'rollback completed',
      } as const;
      cli.api.put({ ...before, updateStatus });
    };
    cli.stdin = 'services: { web: { image: "nginx:2" } }';
    const { exitCode, stderr } = await cli.run('stack', 'deploy', '--detach=false', '-c', '-', 'shop');
    assert.deepEqual(
      [exitCode, stderr],
      [0, 'warning: service shop_web: rollback completed: the engine has no room\n'],
    );
  });

  it('exits with 0 at Ctrl-C and prints how to check', async () => {
    const cli = new TestCli();
    cli.api.settle = () => setImmediate(() => cli.interrupt.abort(new Error('interrupted')));
    const { exitCode, stderr } = await cli.run('service', 'create', '--name', 'web', 'nginx');
    assert.equal(exitCode, 0);
    assert.match(stderr, /continues in the background\. To check: swarmd service ps web/);
  });

  /** Says that a rollback completed, and lets the tasks run a little later. */
  function rolledBack(cli: TestCli): void {
    const status = { state: 'rollback_completed', startedAt: 7, completedAt: 9, message: 'done' } as const;
    cli.api.put({ ...cli.api.service('web'), updateStatus: status });
    const run = cli.api.settle;
    cli.api.settle = (web) => {
      cli.api.tasks.length = 0;
      cli.api.put({ ...web, updateStatus: status });
      setTimeout(() => run(web), 20);
    };
  }

  it('keeps waiting after a requested rollback until the tasks run', async () => {
    const cli = new TestCli();
    await cli.run('service', 'create', '-d', '--name', 'web', 'nginx:1');
    await cli.run('service', 'update', '-d', '--image', 'nginx:2', 'web');
    rolledBack(cli);
    const { exitCode, stdout, stderr } = await cli.run('service', 'rollback', 'web');
    assert.deepEqual([exitCode, stderr], [0, '']);
    assert.match(stdout, /1 out of 1 tasks[^]*web converged\n$/);
  });

  it('does not take the end of an earlier rollback for its own', async () => {
    const cli = new TestCli();
    await cli.run('service', 'create', '-d', '--name', 'web', 'nginx:1');
    rolledBack(cli);
    for (const args of [
      ['scale', 'web=2'],
      ['update', '--label-add', 'a=b', 'web'],
    ]) {
      const { exitCode, stdout, stderr } = await cli.run('service', ...args);
      assert.deepEqual([exitCode, stderr], [0, '']);
      assert.match(stdout, /2 out of 2 tasks[^]*web converged\n$/);
    }
  });

  it('redraws on a terminal', async () => {
    const cli = new TestCli();
    cli.isTty = true;
    const { stdout } = await cli.run('service', 'create', '--name', 'web', 'nginx');
    assert.ok(
      stdout.includes('\u001B[3A\r\u001B[2Koverall progress: 1 out of 1 tasks\n'),
      JSON.stringify(stdout.slice(0, 300)),
    );
  });
});

it('agrees with the conditions on when a global job is complete', () => {
  const verdicts = (...states: TaskState[]): string[] => {
    const api = new FakeApi();
    // A task that waits to restart is not counted as desired.
    const desired = states.filter((state) => state !== 'ready').length;
    const completed = states.filter((state) => state === 'complete').length;
    const taskCounts = { running: desired - completed, desired, completed };
    const job = service(api, { kind: 'global-job' }, { jobIteration: 1, taskCounts });
    for (const state of states) {
      const desiredState = state === 'ready' ? 'ready' : 'complete';
      api.addTask(job, { slot: 0, jobIteration: 1, desiredState, status: status(state) });
    }
    return [viewOf(job, api.tasks, api.nodes).state, serviceConditions(job, api.tasks, [], 0)[0].reason];
  };
  assert.deepEqual(verdicts(), ['progressing', 'Running']);
  assert.deepEqual(verdicts('complete', 'running'), ['progressing', 'Running']);
  assert.deepEqual(verdicts('complete', 'ready'), ['progressing', 'Running']);
  assert.deepEqual(verdicts('complete', 'complete'), ['converged', 'Complete']);
});
