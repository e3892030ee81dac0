import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  UNSCHEDULABLE_MS,
  NOT_READY_MS,
  ProgressDeadline,
  SLOT_FAILURES_MAX,
} from '../../../src/cli/wait/progress-deadline.ts';
import type { ServiceView } from '../../../src/model/api.ts';
import type { Task } from '../../../src/model/objects.ts';
import type { TaskState } from '../../../src/model/task-state.ts';
import { TestCli } from '../../support/cli.ts';
import { aTask } from '../../support/fixtures/builders.ts';

function status(state: TaskState, error = '', message = ''): Task['status'] {
  return { state, at: 0, message, error };
}

/** Runs `service create` (or another command on `web`) while `settle` decides what becomes of the tasks. */
async function waitWhile(
  settle: (cli: TestCli, service: ServiceView) => void,
  ...args: readonly string[]
): Promise<{ exitCode: number; stderr: string; stdout: string }> {
  const cli = new TestCli();
  cli.api.settle = (service) => settle(cli, service);
  return cli.run('service', 'create', '--name', 'web', ...args, 'busybox');
}

function fail(cli: TestCli, service: ServiceView, change: Partial<Task> = {}): void {
  cli.api.addTask(service, { desiredState: 'shutdown', status: status('failed', 'exit 3'), ...change });
}

describe('waiting for a service that does not come up', () => {
  it('ends with 1 and the error when the tasks of a slot keep failing', async () => {
    const { exitCode, stderr } = await waitWhile((cli, service) => {
      const again = (left: number): void => {
        fail(cli, service);
        if (left > 1) setImmediate(() => again(left - 1));
      };
      setTimeout(() => again(SLOT_FAILURES_MAX), 1);
    });
    assert.equal(exitCode, 1);
    assert.match(stderr, /^Error: service web does not come up: 5 tasks in a row ended, .* with: exit 3\n/);
    assert.match(stderr, /stays as it is\. To check: swarmd service ps web\n$/);
  });

  it('ends with 1 when a container keeps restarting in a task that runs', async () => {
    const member = { name: '', state: 'backoff', isReady: false, restarts: 4, exitsInRow: 5 } as const;
    const { exitCode, stderr } = await waitWhile((cli, service) =>
      cli.api.addTask(service, {
        status: { ...status('running', 'exit 3'), healthy: false, members: [member] },
      }),
    );
    assert.equal(exitCode, 1);
    assert.match(
      stderr,
      /^Error: service web does not come up: a container of task .* keeps exiting: exit 3\n/,
    );
  });

  it('reports where the output is when the tasks ended by themselves', async () => {
    const exit = { ...status('failed', 'exit 3'), container: { containerId: 'c', pid: 0, exitCode: 3 } };
    const { stderr } = await waitWhile((cli, service) =>
      fail(cli, service, { finished: true, status: exit }),
    );
    assert.match(stderr, /\nWhat its tasks printed: swarmd service logs web\n$/);
  });

  it('reports that a job does not succeed', async () => {
    const { exitCode, stderr } = await waitWhile(
      (cli, service) => fail(cli, service, { finished: true }),
      ...['--mode', 'replicated-job'],
    );
    assert.equal(exitCode, 1);
    assert.match(
      stderr,
      /^Error: service web does not succeed: .* failed and is not started again: exit 3\n/,
    );
  });

  it('reports a job whose task has passed its deadline', async () => {
    const error = 'the task was active for longer than its deadline';
    const ended = { finished: true, eviction: error, status: status('rejected', error) };
    const job = ['--mode', 'replicated-job'];
    const { exitCode, stderr } = await waitWhile((cli, service) => fail(cli, service, ended), ...job);
    assert.equal(exitCode, 1);
    assert.match(stderr, /does not succeed: .* longer than its deadline\n/);
  });

  it('sees that a service of a stack keeps failing which the deployment did not change', async () => {
    const cli = new TestCli();
    cli.stdin = 'services: {web: {image: busybox}, db: {image: busybox}}';
    // The registry's time limit would move the clock.
    const deploy = ['stack', 'deploy', '--resolve-image', 'never', '-c', '-', 'shop'] as const;
    await cli.run(...deploy);
    const service = cli.api.service('shop_web');
    // Each task runs for a second or two.
    let looks = 0;
    const look = (): void => {
      cli.api.meddlers.set('node.list', look);
      if (++looks % 6 !== 0) return;
      cli.api.tasks = cli.api.tasks.map((task) =>
        task.serviceId !== service.id || task.desiredState === 'shutdown'
          ? task
          : { ...task, desiredState: 'shutdown', status: status('failed', 'exit 3') },
      );
      cli.api.addTask(service);
    };
    look();
    const { exitCode, stdout, stderr } = await cli.run(...deploy, '--detach=false');
    assert.equal(exitCode, 1);
    assert.match(stdout, /^shop_db: running$/m);
    assert.match(stdout, /^shop_web: failing$/m);
    assert.match(stderr, /shop_web does not come up: 5 tasks in a row ended/);
  });

  it('ends when tasks keep exiting with 0, and says how to run them once', async () => {
    const { exitCode, stderr } = await waitWhile(
      (cli, service) => {
        const exit = (): void => {
          cli.api.meddlers.set('node.list', exit);
          cli.api.addTask(service, { desiredState: 'shutdown', status: status('complete') });
        };
        exit();
      },
      '--timeout',
      '1m',
    );
    assert.equal(exitCode, 1);
    assert.match(stderr, /5 tasks in a row ended, .* with exit code 0\. .*restart: "no"/);
  });

  it('gives up on the dependants of a failing service with it, and reports the cause once', async () => {
    const cli = new TestCli();
    cli.stdin = 'services: {db: {image: x}, api: {image: x}, web: {image: x}, seed: {image: x}}';
    const awaited: Record<string, string> = { shop_api: 'shop_db', shop_web: 'shop_api' };
    cli.api.settle = (service) => {
      const { name } = service.spec;
      const dependency = awaited[name];
      if (name === 'shop_db') fail(cli, service, { finished: true });
      else if (dependency === undefined)
        cli.api.addTask(service, { status: status('complete'), desiredState: 'shutdown', finished: true });
      else
        cli.api.put({
          ...service,
          spec: {
            ...service.spec,
            dependsOn: [{ service: dependency, condition: 'started', required: true, restart: false }],
          },
          dependencyStatus: {
            wait: { state: 'waiting', service: dependency, message: 'waiting', problem: '' },
          },
        });
    };
    const { exitCode, stdout, stderr } = await cli.run(
      ...['stack', 'deploy', '--resolve-image', 'never', '--detach=false', '-c', '-', 'shop'],
    );
    assert.equal(exitCode, 1);
    assert.match(stdout, /^shop_web: blocked$/m);
    assert.match(stdout, /^shop_seed: completed$/m);
    assert.deepEqual(stderr.match(/^Error: .{30}/gm), [
      'Error: service shop_db does not come ',
      'Error: these services still wait for ',
    ]);
    assert.match(stderr, /dependencies: shop_api, shop_web\n$/);
  });

  it('reports no old rollback of a service that is as the stack wants it', async () => {
    const cli = new TestCli();
    cli.stdin = 'services: {web: {image: busybox}}';
    const deploy = ['stack', 'deploy', '--detach=false', '--strict', '-c', '-', 'shop'] as const;
    await cli.run(...deploy);
    const updateStatus = { state: 'rollback_completed', startedAt: 1, completedAt: 2, message: 'x' } as const;
    cli.api.put({ ...cli.api.service('shop_web'), updateStatus });
    const { exitCode, stderr } = await cli.run(...deploy);
    assert.deepEqual([exitCode, stderr], [0, '']);
  });

  it('ends when a task failed that is not started again', async () => {
    const { exitCode, stderr } = await waitWhile((cli, service) => fail(cli, service, { finished: true }));
    assert.equal(exitCode, 1);
    assert.match(stderr, /task \w{12} failed and is not started again: exit 3/);
  });

  it('ends when no node is suitable, or a task does not get ready', async () => {
    const noPlace = status('pending', 'no suitable node (x)');
    const first = await waitWhile((cli, service) => void cli.api.addTask(service, { status: noPlace }));
    assert.equal(first.exitCode, 1);
    assert.match(first.stderr, /web does not come up: no suitable node \(x\)/);
    assert.match(first.stderr, /swarmd service explain web\n$/);
    const unready = status('starting', 'not ready: no answer');
    const second = await waitWhile((cli, service) => void cli.api.addTask(service, { status: unready }));
    assert.match(second.stderr, /web does not come up: not ready: no answer/);
  });

  it('ends after --timeout', async () => {
    const starting = status('starting');
    const settle = (cli: TestCli, service: ServiceView): void =>
      void cli.api.addTask(service, { status: starting });
    const { exitCode, stderr } = await waitWhile(settle, '--timeout', '3s');
    assert.equal(exitCode, 1);
    assert.match(stderr, /web did not settle in 3 seconds/);
  });

  it('is over when a task did its work and is not started again', async () => {
    const done = { status: status('complete'), desiredState: 'shutdown', finished: true } as const;
    const { exitCode, stdout } = await waitWhile((cli, service) => void cli.api.addTask(service, done));
    assert.equal(exitCode, 0);
    assert.match(stdout, /1 out of 1 tasks/);
  });
});

describe('the progress deadline', () => {
  const cli = new TestCli();
  cli.api.settle = () => {};

  async function web(): Promise<ServiceView> {
    cli.api.services.length = 0;
    cli.api.tasks.length = 0;
    await cli.run('service', 'create', '-d', '--name', 'web', 'busybox');
    return cli.api.service('web');
  }

  it('does not count what failed before, nor what an update still handles', async () => {
    const service = await web();
    for (let i = 0; i < SLOT_FAILURES_MAX; i++) fail(cli, service);
    const patience = new ProgressDeadline(cli.api.tasks);
    assert.equal(patience.check(service, cli.api.tasks, 0, 0), null);
    const updating: ServiceView = {
      ...service,
      updateStatus: { state: 'updating', startedAt: 0, message: '' },
    };
    for (let i = 0; i < SLOT_FAILURES_MAX; i++) fail(cli, service);
    assert.equal(patience.check(updating, cli.api.tasks, 0, 0), null);
    assert.equal(patience.check(service, cli.api.tasks, 0, 0), null);
    fail(cli, service);
    assert.match(patience.check(service, cli.api.tasks, 0, 0)?.message ?? '', /in a row/);
  });

  it('restarts when another task came up, and is longer for one that was started', async () => {
    const service = await web();
    const task = cli.api.addTask(service, { status: status('pending', 'no suitable node') });
    const patience = new ProgressDeadline([task]);
    assert.equal(patience.check(service, [task], 0, 0), null);
    assert.equal(patience.check(service, [task], 1, UNSCHEDULABLE_MS), null);
    assert.equal(patience.check(service, [task], 1, 2 * UNSCHEDULABLE_MS)?.message, 'no suitable node');
    const started = { ...task, status: status('starting', 'not ready') };
    const longer = new ProgressDeadline([started]);
    longer.check(service, [started], 0, 0);
    assert.equal(longer.check(service, [started], 0, NOT_READY_MS - 1), null);
    assert.equal(longer.check(service, [started], 0, NOT_READY_MS)?.message, 'not ready');
  });

  it('lasts while tasks of the job are at work', async () => {
    const service = { ...(await web()), jobIteration: 0 };
    const waiting = cli.api.addTask(service, {
      jobIteration: 0,
      status: status('pending', 'no suitable node'),
    });
    const atWork = cli.api.addTask(service, { jobIteration: 0 });
    const patience = new ProgressDeadline([]);
    patience.check(service, [waiting, atWork], 0, 0);
    assert.equal(patience.check(service, [waiting, atWork], 0, 10 * UNSCHEDULABLE_MS), null);
  });
});

it('waits for the queued tasks of a surge while another is starting', async () => {
  const cli = new TestCli();
  await cli.run('service', 'create', '-d', '--name', 'web', '--update-max-surge', '2', 'busybox');
  const created = cli.api.service('web');
  const service = {
    ...created,
    updateStatus: { state: 'updating', startedAt: 0, message: '' },
  } as ServiceView;
  const givesUpBeside = (state: TaskState): boolean => {
    const tasks = [status('pending', 'no suitable node (full)'), status(state)].map((one) =>
      aTask(one.state, service.id, one.state, { specVersion: service.specVersion, status: one }),
    );
    const deadline = new ProgressDeadline([]);
    deadline.check(service, tasks, 0, 0);
    return deadline.check(service, tasks, 0, UNSCHEDULABLE_MS) !== null;
  };
  assert.deepEqual([givesUpBeside('starting'), givesUpBeside('running')], [false, true]);
});
