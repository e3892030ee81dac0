import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { requireNoCycle } from '../../../../../src/manager/admission/service-conflicts.ts';
import { inspectService, listTasks } from '../../../../../src/manager/api/services.ts';
import { progressView } from '../../../../../src/cli/output/progress.ts';
import { DEPENDENCY_FAILED_MS, ProgressDeadline } from '../../../../../src/cli/wait/progress-deadline.ts';
import { planDependencies } from '../../../../../src/manager/planning/dependencies/planner.ts';
import { explainService } from '../../../../../src/manager/planning/forecast/explain.ts';
import { dirtySetOf } from '../../../../../src/manager/state/dirty-set.ts';
import {
  defaultRestartPolicy,
  defaultScheduleConfig,
  defaultUpdateConfig,
  UPDATE_START_DEADLINE_MS,
} from '../../../../../src/model/defaults.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { REMOVAL_WAIT_MS, type ServiceDependency } from '../../../../../src/model/stack/dependencies.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { taskConditions } from '../../../../../src/model/status/conditions.ts';
import { replicasText } from '../../../../../src/presentation/replicas.ts';
import { FakeCluster, type TaskFate } from '../../../../support/fakes/cluster.ts';
import { makeTaskSpec, planContext } from '../../../../support/fixtures/planner.ts';

const MINUTE_MS = 60_000;
const JOB = { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 } as const;
const NO_RESTART = makeTaskSpec({ restart: { ...defaultRestartPolicy, condition: 'none' } });
const ROLLS_BACK = { ...defaultUpdateConfig, failureAction: 'rollback' } as const;

function on(service: string, condition: ServiceDependency['condition'], more = {}): Partial<ServiceSpec> {
  return { dependsOn: [{ service, condition, required: true, restart: false, ...more }] };
}

/** A cluster whose tasks get their fate by `SERVICE:IMAGE`, or else by `SERVICE`. */
class Cluster extends FakeCluster {
  readonly fates: Record<string, TaskFate> = { migrate: 'complete' };

  constructor() {
    super();
    this.fate = ({ serviceId, spec }) =>
      this.fates[`${serviceId}:${spec.container.image}`] ?? this.fates[serviceId] ?? 'run';
  }

  /** A database, a migration and a web tier. */
  createApplication(migrate: Partial<ServiceSpec> = {}): this {
    this.create(on('migrate', 'completed'), 'web');
    this.create({ ...on('db', 'healthy'), ...migrate }, 'migrate');
    this.create({ update: ROLLS_BACK }, 'db');
    this.settle();
    return this;
  }

  images(id: string): string[] {
    return this.up(id).map(({ spec }) => spec.container.image);
  }

  view(id: string) {
    return inspectService({ view: this.store, nowMs: () => this.nowMs }, id);
  }

  health(id: string): string {
    const [{ type, reason }] = this.view(id).conditions ?? assert.fail('no conditions');
    return `${type}/${reason}`;
  }

  wait(id: string) {
    return this.service(id).dependencyStatus?.wait;
  }

  first(id: string): Task {
    return this.active(id)[0] ?? assert.fail(`${id} has no active task`);
  }
}

describe("a project's dependency that must be healthy", () => {
  function started(): Cluster {
    const cluster = new Cluster();
    cluster.create(on('db', 'healthy'), 'web');
    cluster.create({ labels: { [PROJECT_LABEL]: 'true' }, task: NO_RESTART }, 'db');
    cluster.settle();
    cluster.advance(defaultUpdateConfig.monitorMs - 1);
    assert.deepEqual([cluster.up('db').length, cluster.up('web').length], [1, 0]);
    return cluster;
  }

  it('is ready after its monitor period if it has no check', () => {
    const cluster = started();
    cluster.advance(1);
    assert.equal(cluster.up('web').length, 1);
  });

  it('releases nothing if it exits before that', () => {
    const cluster = started();
    cluster.report(cluster.first('db'), 'failed');
    cluster.advance(MINUTE_MS);
    assert.deepEqual([cluster.wait('web')?.state, cluster.up('web')], ['failed', []]);
  });

  it('is ready as soon as a check passes', () => {
    const cluster = started();
    cluster.report(cluster.first('db'), 'running', true);
    cluster.settle();
    assert.equal(cluster.up('web').length, 1);
  });
});

describe('the first start', () => {
  it('stops passing on the trouble of a dependency as soon as that is ready', () => {
    const cluster = new Cluster();
    cluster.create(on('api', 'healthy'), 'web');
    cluster.create(on('db', 'healthy'), 'api');
    cluster.settle();
    assert.equal(cluster.wait('web')?.state, 'failed');
    cluster.create({ mode: { kind: 'replicated', replicas: 0 } }, 'db');
    cluster.turn();
    assert.deepEqual([cluster.wait('api'), cluster.wait('web')?.state], [undefined, 'waiting']);
  });

  it('goes from the database over the migration to the web tier, across changes of leader', () => {
    const cluster = new Cluster();
    Object.assign(cluster.fates, { db: 'unhealthy', migrate: 'run' });
    cluster.createApplication().failOver();
    cluster.advance(MINUTE_MS);
    assert.deepEqual(taskConditions(cluster.first('migrate')), [
      { type: 'Waiting', reason: 'AwaitingDependency', message: 'waiting for dependency db to be healthy' },
    ]);
    assert.equal(cluster.first('migrate').nodeId, '');
    assert.equal(cluster.health('web'), 'Progressing/AwaitingDependency');
    cluster.report(cluster.first('db'), 'running', true);
    cluster.failOver();
    cluster.settle();
    assert.equal(cluster.health('migrate'), 'Progressing/Completing');
    const [explained] = explainService(cluster.store, cluster.service('web'), cluster.nowMs).tasks;
    assert.equal(explained?.reason, 'waiting for dependency migrate to complete');
    cluster.report(cluster.first('migrate'), 'complete');
    cluster.settle();
    assert.deepEqual(cluster.images('web'), ['app']);
    assert.equal(cluster.service('web').dependencyStatus, undefined);
  });

  it('counts a task as started before its health check passes', () => {
    const cluster = new Cluster();
    cluster.fates['db'] = 'hang';
    cluster.create({}, 'db');
    cluster.create(on('db', 'started'), 'web');
    cluster.settle();
    assert.equal(cluster.up('web').length, 0);
    cluster.report(cluster.first('db'), 'starting', false);
    cluster.settle();
    assert.equal(cluster.up('web').length, 1);
  });

  it('starts only the newest spec', () => {
    const cluster = new Cluster();
    cluster.create(on('db', 'started'), 'web');
    cluster.settle();
    assert.equal(cluster.wait('web')?.problem, 'dependency db failed: it does not exist');
    assert.equal(cluster.health('web'), 'Unavailable/DependencyFailed');
    cluster.updateImage('v2', 'web');
    cluster.create({}, 'db');
    cluster.settle();
    assert.deepEqual(
      cluster.tasks('web').map(({ spec, status }) => [spec.container.image, status.state]),
      [['v2', 'running']],
    );
  });

  for (const mode of [{ kind: 'global' }, { kind: 'global-job' }, JOB] as const) {
    it(`holds a service of mode ${mode.kind}, and waits for all its tasks`, () => {
      const cluster = new Cluster();
      cluster.create({ mode, ...on('db', 'started') }, 'middle');
      cluster.create(on('middle', 'completed'), 'web');
      cluster.settle();
      assert.deepEqual([...new Set(cluster.tasks('middle').map(({ status }) => status.state))], ['new']);
      cluster.create({}, 'db');
      cluster.settle();
      for (const task of cluster.tasks('middle')) {
        assert.equal(cluster.up('web').length, 0);
        cluster.report(task, 'complete');
        cluster.settle();
      }
      assert.equal(cluster.up('web').length, 1);
    });
  }

  it('does not wait for a service that is scaled to 0, nor once the dependency is dropped', () => {
    const cluster = new Cluster();
    cluster.create({ mode: { kind: 'replicated', replicas: 0 } }, 'db');
    cluster.create(on('db', 'healthy'), 'web');
    cluster.create(on('missing', 'healthy'), 'api');
    cluster.settle();
    cluster.update(({ dependsOn: _dropped, ...spec }) => spec, 'api');
    cluster.settle();
    assert.deepEqual([cluster.up('web').length, cluster.up('api').length], [1, 1]);
  });

  it('waits for an optional dependency until it is in trouble', () => {
    for (const fate of ['rejected', 'hang'] as const) {
      const cluster = new Cluster();
      cluster.fates['db'] = 'hang';
      cluster.create({}, 'db');
      cluster.create(on('db', 'healthy', { required: false }), 'web');
      cluster.create(on('db', 'healthy'), 'api');
      cluster.advance(MINUTE_MS);
      assert.equal(cluster.up('web').length, 0);
      cluster.fates['db'] = fate;
      cluster.advance(fate === 'hang' ? UPDATE_START_DEADLINE_MS : 0);
      assert.equal(cluster.up('web').length, 1);
      assert.equal(cluster.health('api'), 'Progressing/DependencyFailing');
    }
  });

  it('holds each run of a scheduled job', () => {
    const cluster = new Cluster();
    cluster.fates['backup'] = 'complete';
    const schedule = { ...defaultScheduleConfig, cron: '* * * * *' };
    cluster.create({}, 'db');
    cluster.create({ mode: JOB, schedule, ...on('db', 'healthy') }, 'backup');
    cluster.create(on('backup', 'completed'), 'web');
    cluster.settle();
    assert.equal(cluster.wait('web')?.message, 'waiting for dependency backup to complete its first run');
    cluster.advance(MINUTE_MS);
    assert.equal(cluster.up('web').length, 1);
    cluster.report(cluster.first('db'), 'running', false);
    cluster.advance(3 * MINUTE_MS);
    assert.deepEqual(
      cluster
        .tasks('backup')
        .map(({ status }) => status.state)
        .sort(),
      ['complete', 'new'],
    );
  });
});

describe('a service that others wait to complete', () => {
  it('runs once, whatever else changes', () => {
    const cluster = new Cluster().createApplication();
    const [run] = cluster.tasks('migrate');
    cluster.updateImage('v2', 'web');
    cluster.update((spec) => spec, 'migrate');
    cluster.update((spec) => ({ ...spec, labels: { a: 'b' } }), 'migrate');
    cluster.removeNode(run?.nodeId ?? '');
    cluster.failOver();
    cluster.advance(MINUTE_MS);
    assert.deepEqual(cluster.tasks('migrate'), [run]);
    assert.deepEqual(cluster.images('web'), ['v2']);
    assert.equal(cluster.health('migrate'), 'Available/Complete');
    assert.equal(replicasText(cluster.view('migrate')), '0/0 (1/1 completed)');
    assert.equal(progressView(cluster.view('migrate'), cluster.tasks('migrate'), [], 0).state, 'converged');
  });

  it('runs again for each change of its own, also back to an earlier spec', () => {
    const cluster = new Cluster().createApplication();
    cluster.updateImage('v2', 'migrate');
    cluster.advance(MINUTE_MS);
    assert.equal(cluster.service('migrate').updateStatus?.state, 'completed');
    cluster.fates['migrate'] = 'run';
    cluster.updateImage('app', 'migrate');
    cluster.updateImage('v2', 'web');
    cluster.advance(MINUTE_MS);
    assert.deepEqual(cluster.images('web'), ['app']);
    assert.equal(replicasText(cluster.view('migrate')), '1/1 (0/1 completed)');
  });

  it('does not run again as a job when only its dependencies change', () => {
    const cluster = new Cluster().createApplication({ mode: JOB });
    cluster.update((spec) => ({ ...spec, ...on('db', 'started') }), 'migrate');
    cluster.advance(MINUTE_MS);
    assert.equal(cluster.tasks('migrate').length, 1);
  });
});

describe('an update', () => {
  for (const mode of [{ kind: 'replicated', replicas: 1 }, JOB] as const) {
    it(`is held by a failed ${mode.kind} migration, while repairs run the old spec`, () => {
      const cluster = new Cluster().createApplication({ mode, task: NO_RESTART });
      cluster.fates['migrate:v2'] = 'failed';
      for (const id of ['web', 'migrate']) cluster.updateImage('v2', id);
      cluster.advance(MINUTE_MS);
      const problem = 'dependency migrate failed: task: failed';
      assert.equal(cluster.health('web'), 'Degraded/DependencyFailed');
      const listed = listTasks(
        { view: cluster.store, nowMs: () => cluster.nowMs },
        { service: 'web', node: null, stack: null },
      );
      assert.equal(listed[0]?.conditions?.[0]?.message, `update held: ${problem}`);
      const deadline = new ProgressDeadline([]);
      assert.equal(deadline.check(cluster.view('web'), [], 0, 0), null);
      assert.equal(deadline.check(cluster.view('web'), [], 0, DEPENDENCY_FAILED_MS)?.message, problem);

      cluster.updateImage('v3', 'web');
      cluster.scale(3, 'web');
      cluster.report(cluster.first('web'), 'failed');
      cluster.advance(MINUTE_MS);
      cluster.setNode(cluster.first('web').nodeId, 'ready', 'drain');
      cluster.rollback('web');
      cluster.scale(3, 'web');
      cluster.advance(MINUTE_MS);
      assert.deepEqual(cluster.images('web'), ['app', 'app', 'app']);

      cluster.updateImage('v3', 'migrate');
      cluster.advance(MINUTE_MS);
      assert.deepEqual(cluster.images('web'), ['v3', 'v3', 'v3']);
    });
  }

  it('is held by a dependency that rolls back meanwhile, but not by an earlier rollback', () => {
    const cluster = new Cluster().createApplication();
    cluster.fates['db:v2'] = 'failed';
    for (const id of ['db', 'migrate', 'web']) cluster.updateImage('v2', id);
    cluster.advance(MINUTE_MS);
    assert.equal(cluster.wait('web')?.problem, 'dependency db failed: its update was rolled back');
    assert.deepEqual([cluster.tasks('migrate').length, cluster.images('web')], [1, ['app']]);
    cluster.updateImage('v3', 'migrate');
    cluster.advance(MINUTE_MS);
    assert.deepEqual(cluster.images('web'), ['v2']);
  });

  it('goes on after a dependency that only had to start has exited with code 0', () => {
    const cluster = new Cluster();
    cluster.create({ task: NO_RESTART }, 'migrate');
    cluster.create(on('migrate', 'started'), 'web');
    cluster.settle();
    for (const id of ['migrate', 'web']) cluster.updateImage('v2', id);
    cluster.advance(MINUTE_MS);
    assert.deepEqual(cluster.images('web'), ['v2']);
  });

  it('waits for an indirect dependency behind an unchanged one', () => {
    const cluster = new Cluster().createApplication();
    for (const id of ['db', 'web']) cluster.updateImage('v2', id);
    cluster.settle();
    assert.equal(cluster.wait('web')?.message, 'waiting for dependency db to finish its update');
    cluster.advance(MINUTE_MS);
    assert.deepEqual(cluster.images('web'), ['v2']);
  });

  it('ends its hold when it is rolled back, and keeps its tasks', () => {
    const cluster = new Cluster().createApplication();
    const tasks = cluster.tasks('web');
    cluster.remove('migrate');
    cluster.updateImage('v2', 'web');
    cluster.settle();
    assert.equal(cluster.wait('web')?.state, 'failed');
    cluster.rollback('web');
    cluster.advance(MINUTE_MS);
    assert.deepEqual([cluster.wait('web'), cluster.tasks('web')], [undefined, tasks]);
  });
});

describe('restart', () => {
  function linked(): Cluster {
    const cluster = new Cluster();
    cluster.create({ update: ROLLS_BACK }, 'db');
    cluster.create({ ...on('db', 'healthy', { restart: true }), update: ROLLS_BACK }, 'web');
    cluster.settle();
    return cluster;
  }

  it('replaces the tasks once, after the update of the dependency, and leaves the spec alone', () => {
    const cluster = linked();
    const [before, task] = [cluster.service('web'), cluster.first('web')];
    cluster.updateImage('v2', 'db');
    cluster.settle();
    assert.equal(cluster.first('web'), task);
    cluster.failOver();
    cluster.advance(MINUTE_MS);
    assert.notEqual(cluster.first('web').id, task.id);
    assert.equal(cluster.tasks('web').length, 2);
    assert.deepEqual(
      [cluster.service('web').spec, cluster.service('web').previousSpec],
      [before.spec, undefined],
    );
  });

  it('is covered by an update of the same deployment', () => {
    const cluster = linked();
    for (const id of ['db', 'web']) cluster.updateImage('v2', id);
    cluster.advance(MINUTE_MS);
    assert.equal(cluster.tasks('web').length, 2);
  });

  it('follows neither scaling, nor a failed task, nor an update that was rolled back', () => {
    const cluster = linked();
    cluster.fates['db:v2'] = 'failed';
    cluster.scale(2, 'db');
    cluster.report(cluster.first('db'), 'failed');
    cluster.advance(MINUTE_MS);
    cluster.updateImage('v2', 'db');
    cluster.advance(MINUTE_MS);
    assert.deepEqual([cluster.tasks('web').length, cluster.wait('web')], [1, undefined]);
  });

  it('pauses when it fails, instead of returning to an older spec, until the next update', () => {
    const cluster = linked();
    cluster.updateImage('v2', 'web');
    cluster.advance(MINUTE_MS);
    cluster.updateImage('v2', 'db');
    cluster.fate = (task) => (task.serviceId === 'web' && task.specVersion > 2 ? 'failed' : 'run');
    cluster.advance(MINUTE_MS);
    const { updateStatus, spec } = cluster.service('web');
    assert.deepEqual([updateStatus?.state, spec.task.container.image], ['paused', 'v2']);
    cluster.fate = () => 'run';
    cluster.updateImage('v3', 'db');
    cluster.advance(MINUTE_MS);
    assert.equal(cluster.service('web').updateStatus?.state, 'completed');
  });
});

describe('removal', () => {
  function removed(): Cluster {
    const cluster = new Cluster().createApplication();
    cluster.stopsAtOnce = false;
    for (const id of ['db', 'migrate', 'web']) cluster.remove(id);
    cluster.settle();
    assert.deepEqual([cluster.active('web').length, cluster.up('db').length], [0, 1]);
    return cluster;
  }

  const endings: Record<string, (cluster: Cluster) => void> = {
    'they have stopped': (cluster) => cluster.finishStopping(),
    'their node is lost': (cluster) => cluster.setNode(cluster.tasks('web')[0]?.nodeId ?? '', 'down'),
    'the time is up': (cluster) => cluster.advance(REMOVAL_WAIT_MS + 10_000),
    'its name is taken again': (cluster) => cluster.create({ name: 'db' }, 'db-again'),
  };
  for (const [name, end] of Object.entries(endings)) {
    it(`keeps a dependency for its dependants until ${name}`, () => {
      const cluster = removed();
      end(cluster);
      cluster.settle();
      assert.equal(cluster.active('db').length, 0);
    });
  }
});

describe('a chain of 2,000 services', () => {
  const cluster = new Cluster();
  for (let i = 2_000; i > 0; i--) cluster.create(on(`s${i - 1}`, 'started'), `s${i}`);

  it('passes trouble to its end in one plan, and then plans only the neighbours of a change', () => {
    const dirty = cluster.store.derived(dirtySetOf);
    cluster.apply(planDependencies(cluster.store, planContext()).actions);
    assert.equal(cluster.wait('s2000')?.problem, 'dependency s0 failed: it does not exist');
    dirty.end();
    cluster.setService(cluster.service('s7'));
    assert.deepEqual([...(dirty.begin(cluster.nowMs)?.services ?? [])], ['s7', 's8']);
  });

  it('cannot be closed to a cycle', () => {
    const { spec } = cluster.service('s1');
    assert.throws(() => requireNoCycle(cluster.store, [{ ...spec, ...on('s2000', 'started') }]), {
      code: 'INVALID_ARGUMENT',
      message: /^dependency cycle: s1 -> s2000 -> .* -> \(1988 more\) -> s2 -> s1;/,
    });
    const reversed = [
      { ...spec, ...on('s2', 'started') },
      { ...cluster.service('s2').spec, dependsOn: [] },
    ];
    assert.doesNotThrow(() => requireNoCycle(cluster.store, reversed));
  });
});
