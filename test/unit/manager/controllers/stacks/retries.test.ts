/** The lifecycle of a Compose project: what ends, and what the next `up` starts again. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_4, LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { checkConfinement } from '../../../../../src/manager/admission/confinement.ts';
import { proposalOf } from '../../../../../src/manager/admission/proposal.ts';
import { startedAgain } from '../../../../../src/manager/controllers/stacks/retries.ts';
import { PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import { started, stopped } from '../../../../../src/model/stack/stopped.ts';
import { ONE_SHOT_MS_MAX } from '../../../../../src/model/workload/one-shot.ts';
import type { TaskStatus } from '../../../../../src/model/objects.ts';
import { toDefinition } from '../../../../../src/stacks/compose/definition.ts';
import { StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';
import { load } from '../../../../support/fixtures/stack-files.ts';
import { AWAITS_PORT_MESSAGE } from '../../../../support/released-sentences.ts';

class Project extends StackCluster {
  constructor(level = LEVEL_0_3) {
    super(level);
  }

  /** Resolves to the tasks that the plan says restart. */
  async up(services: string, retry = true, more = {}): Promise<string[]> {
    const definition = toDefinition(load(`services: {${services}}`, { stack: 'shop', isProject: true }));
    const { changes } = await this.apply({
      stack: 'shop',
      definition,
      revision: null,
      prune: false,
      retry,
      ...more,
    });
    await this.run(20);
    return changes.flatMap(({ restarts = [] }) => restarts);
  }

  /** Reports for the task whose image is `stuck`. */
  async report(change: Partial<TaskStatus>): Promise<void> {
    const { id, nodeId } =
      this.store.all('task').find(({ spec }) => spec.container.image === 'stuck') ?? assert.fail();
    const status: TaskStatus = { state: 'starting', at: this.log.nowMs, message: '', error: '', ...change };
    this.log.apply([{ kind: 'report-task', id, nodeId, status }]);
    await this.run(10);
  }

  async stop(...keys: string[]): Promise<void> {
    for (const key of keys) await this.update(`shop_${key}`, stopped);
    await this.run(5);
  }

  async start(...keys: string[]): Promise<void> {
    for (const key of keys) {
      const { id, meta, spec } = this.service(`shop_${key}`);
      await this.call('service.update', { ref: id, version: meta.version, spec: started(spec), start: true });
    }
    await this.run(20);
  }

  /** The images. */
  running(key: string): string[] {
    return [...this.store.tasksOfService(this.service(`shop_${key}`).id)]
      .filter(({ status }) => status.state === 'running')
      .map(({ spec }) => spec.container.image);
  }

  states(key: string): string[] {
    return [...this.store.tasksOfService(this.service(`shop_${key}`).id)]
      .toSorted((a, b) => a.meta.createdAt - b.meta.createdAt)
      .map(({ status }) => status.state);
  }
}

test('only a project without a restart policy gets on-failure', () => {
  const text =
    'services: {a: {image: a}, b: {image: a, restart: always}, c: {image: a, deploy: {restart_policy: {delay: 1s}}}}';
  const conditions = (isProject: boolean) =>
    load(text, { isProject }).services.map(({ task }) => task.restart.condition);
  assert.deepEqual(conditions(true), ['on-failure', 'any', 'any']);
  assert.deepEqual(conditions(false), ['any', 'any', 'any']);
});

test('a one-shot runs once for each up, which makes no revision and restarts no dependant', async () => {
  const project = new Project();
  const text = 'seed: {image: once}, web: {image: web, links: [seed]}';
  await project.up(text);
  assert.deepEqual(await project.up(text, false), []);
  assert.deepEqual(project.states('seed'), ['complete']);
  assert.deepEqual(await project.up(text), ['shop_seed.1']);
  assert.deepEqual([project.states('seed'), project.states('web')], [['complete', 'complete'], ['running']]);
  assert.equal(project.service('shop_seed').updateStatus?.state, 'completed');
  assert.deepEqual(await project.history(), ['1 deploy']);
});

test('a one-shot runs again only after its dependencies', async () => {
  const project = new Project();
  const seed = 'seed: {image: once, depends_on: [db]}';
  await project.up(`${seed}, db: {image: db}`);
  await project.up(`${seed}, db: {image: stuck}`);
  assert.deepEqual(project.states('seed'), ['complete']);
  await project.up(`${seed}, db: {image: db2}`);
  assert.deepEqual(project.states('seed'), ['complete', 'complete']);
});

for (const mode of ['replicated', 'replicated-job'])
  test(`a ${mode} migration that failed is tried again, and releases its dependant`, async () => {
    const project = new Project();
    const text = `migrate: {image: once, restart: "no", deploy: {mode: ${mode}}}, web: {image: web, depends_on: {migrate: {condition: service_completed_successfully}}}`;
    project.crashes = () => true;
    await project.up(text);
    project.crashes = () => false;
    await project.up(text);
    assert.deepEqual(
      [project.states('migrate'), project.states('web')],
      [['failed', 'complete'], ['running']],
    );
  });

test('a service that recovered from a paused update keeps its task, and is no longer paused', async () => {
  const project = new Project();
  await project.up('web: {image: a, ports: [80]}');
  project.crashes = ({ origin, spec }) => spec.container.image === 'b' && origin?.kind !== 'ended';
  await project.up('web: {image: b, ports: [80]}');
  assert.equal(project.service('shop_web').updateStatus?.state, 'paused');
  assert.deepEqual(await project.up('web: {image: b, ports: [80]}'), []);
  assert.equal(project.service('shop_web').updateStatus, undefined);
  assert.deepEqual(project.states('web'), ['shutdown', 'failed', 'running']);
});

for (const status of [{ healthy: false }, { message: `${AWAITS_PORT_MESSAGE} 80` }])
  test(`service_started does not wait for an updated dependency with ${JSON.stringify(status)}`, async () => {
    const project = new Project();
    const deploy = `deploy: {labels: [${PROJECT_LABEL}=true]}`;
    await project.up(`db: {image: a, ${deploy}}, web: {image: a, depends_on: [db]}`);
    await project.up(`db: {image: stuck, ${deploy}}, web: {image: b, depends_on: [db]}`);
    assert.deepEqual(project.states('web'), ['running']);
    await project.report(status);
    assert.deepEqual(project.states('web'), ['shutdown', 'running']);
  });

test('an unhealthy dependency fails those that require it, until it is healthy', async () => {
  const project = new Project();
  const dependant = (required: boolean) =>
    `{image: a, depends_on: {db: {condition: service_healthy, required: ${required}}}}`;
  await project.up(`db: {image: stuck}, web: ${dependant(true)}, cron: ${dependant(false)}`);
  await project.report({ healthy: false, error: 'unhealthy container' });
  assert.equal(project.service('shop_web').dependencyStatus?.wait?.state, 'failed');
  assert.deepEqual(project.states('cron'), ['running']);
  await project.report({ state: 'running', healthy: true });
  assert.deepEqual(project.states('web'), ['running']);
});

test('a skipped dependency does not hold that deployment, but holds the next', async () => {
  const project = new Project(LEVEL_0_4);
  const text = (image: string) => `db: {image: stuck}, web: {image: ${image}, depends_on: [db]}`;
  const skip = { skipDependencies: ['shop_db'] };
  await project.up(text('a'), true, skip);
  await project.up(text('b'));
  assert.deepEqual(project.states('web'), ['running']);
  await project.up(text('b'), true, skip);
  await project.up(text('c'), true, skip);
  assert.deepEqual(project.states('web'), ['shutdown', 'shutdown', 'running']);
});

function withMigration(migration: string, web: string): string {
  const label = `deploy: {labels: [${PROJECT_LABEL}=true]}`;
  return `migrate: {image: ${migration}, ${label}}, web: {image: ${web}, ${label}, depends_on: {migrate: {condition: service_completed_successfully}}}`;
}

for (const next of ['a', 'b'])
  test(`a service starts again in its old version after a failed migration, after up with ${next}`, async () => {
    const project = new Project(LEVEL_0_4);
    project.hasContainers = true;
    await project.up(withMigration('once', 'a'));
    await project.up(withMigration('crash', next));
    for (const keys of [['web'], ['web', 'migrate']]) {
      await project.stop(...keys);
      await project.start('migrate', 'web');
      assert.deepEqual(project.running('web'), ['a']);
    }
    await project.up(withMigration('crash', 'b'));
    assert.deepEqual(project.running('web'), ['a']);
    await project.up(withMigration('once-more', 'b'));
    assert.deepEqual(project.running('web'), ['b']);
  });

async function afterFailedMigration(text = withMigration): Promise<Project> {
  const project = new Project(LEVEL_0_4);
  project.hasContainers = true;
  await project.up(text('once', 'a'));
  await project.up(text('crash', 'b'));
  return project;
}

for (const stopsFirst of [false, true])
  test(`so it does after a second failed release${stopsFirst ? ' onto the stopped service' : ''}`, async () => {
    const project = await afterFailedMigration();
    project.crashes = ({ spec }) => spec.container.image === 'broken';
    if (stopsFirst) await project.stop('web');
    await project.up(withMigration('broken', 'c'));
    await project.stop('web');
    await project.start('migrate', 'web');
    assert.deepEqual(project.running('web'), ['a']);
  });

test('so it does with its new number of replicas', async () => {
  const project = await afterFailedMigration();
  await project.update('shop_web', (spec) => ({ ...spec, mode: { ...spec.mode, replicas: 2 } }));
  await project.run(10);
  await project.stop('web');
  await project.start('migrate', 'web');
  assert.deepEqual(project.running('web'), ['a', 'a']);
});

for (const [migration, running] of [
  ['crash', 'a'],
  ['once-more', 'b'],
])
  test(`after stop and an up with the migration ${migration}, version ${running} starts`, async () => {
    const project = new Project(LEVEL_0_4);
    project.hasContainers = true;
    const text = (one: string, web: string) =>
      `${withMigration(one, web).replace('on: {', 'on: {cache: {condition: service_healthy}, ')}, cache: {image: ${web}}`;
    await project.up(text('once', 'a'));
    await project.stop('web');
    project.crashes = ({ serviceAnnotations: { name } }) => name === 'shop_cache';
    await project.up(text(migration, 'b'));
    await project.stop('web');
    project.crashes = () => false;
    await project.up('cache: {image: c}');
    await project.start('migrate', 'web');
    assert.deepEqual(project.running('web'), [running]);
  });

test('the old version also starts if the migration holds up another one-shot', async () => {
  const seed = 'seed: {image: once, depends_on: {migrate: {condition: service_completed_successfully}}}';
  const project = await afterFailedMigration(
    (migration, web) => `${withMigration(migration, web).replace('on: {migrate', 'on: {seed')}, ${seed}`,
  );
  await project.stop('web');
  await project.start('migrate', 'seed', 'web');
  assert.deepEqual(project.running('web'), ['a']);
});

test('the old version does not start after an indirect migration has succeeded', async () => {
  const project = new Project(LEVEL_0_4);
  project.hasContainers = true;
  const text = (migration: string, seed: string, web: string) =>
    `${withMigration(migration, web).replace('on: {migrate', 'on: {seed')}, seed: {image: ${seed}, depends_on: {migrate: {condition: service_completed_successfully}}}`;
  await project.up(text('once', 'once', 'a'));
  await project.stop('web');
  await project.up(text('once-more', 'crash', 'b'));
  await project.stop('web');
  await project.start('seed', 'web');
  assert.deepEqual(project.running('web'), []);
});

test('a service starts again that has served while its unchanged migration failed', async () => {
  const project = new Project(LEVEL_0_4);
  project.hasContainers = true;
  await project.up(withMigration('once', 'a'));
  project.crashes = ({ spec }) => spec.container.image === 'once';
  await project.up(withMigration('once', 'a'));
  await project.stop('web');
  await project.start('migrate', 'web');
  assert.deepEqual(project.running('web'), ['a']);
});

test('a stopped service waits for a corrected migration that runs', async () => {
  const project = await afterFailedMigration();
  await project.stop('web');
  await project.update('shop_migrate', (spec) => ({
    ...spec,
    task: { ...spec.task, container: { ...spec.task.container, image: 'slow' } },
  }));
  await project.start('web');
  assert.deepEqual([project.running('migrate'), project.running('web')], [['slow'], []]);
});

test('a stopped service waits for a migration that has failed since', async () => {
  const project = new Project(LEVEL_0_4);
  project.hasContainers = true;
  await project.up(withMigration('once', 'a'));
  await project.stop('web');
  project.crashes = ({ spec }) => spec.container.image === 'once';
  for (let round = 0; round < 2; round++) {
    await project.start('migrate', 'web');
    assert.deepEqual(project.running('web'), []);
  }
});

test('a skipped dependant restarts neither in turn, later nor for a rollback, but after the next update', async () => {
  const project = new Project(LEVEL_0_4);
  const text = (image: string) =>
    `db: {image: ${image}}, app: {image: a, links: [db]}, proxy: {image: a, links: [app]}, cron: {image: a, links: [db]}`;
  const runs = () => ['app', 'proxy', 'cron'].map((key) => project.states(key).length);
  await project.up(text('a'));
  await project.up(text('b'), true, { skipDependants: ['shop_proxy', 'shop_cron'] });
  await project.up(text('b'));
  assert.deepEqual(runs(), [2, 1, 1]);
  await project.apply({ stack: 'shop', definition: null, revision: 1, prune: false });
  await project.run(40);
  assert.deepEqual(runs(), [3, 1, 1]);
  await project.up(text('c'));
  await project.run(20);
  assert.deepEqual(runs(), [4, 2, 2]);
});

test('a post_start that an earlier release ignored restarts nothing, and a new one does', async () => {
  const web = `image: a, deploy: {labels: [${PROJECT_LABEL}=true]}`;
  for (const [level, restarts] of [
    [LEVEL_0_3, []],
    [LEVEL_0_4, ['shop_web.1']],
  ] as const) {
    const project = new Project(level);
    await project.up(`web: {${web}}`);
    assert.deepEqual(await project.up(`web: {${web}, post_start: [{command: warm}]}`), restarts);
  }
});

test('a deployer may start an ended replica in its own stacks only', async () => {
  const project = new Project(LEVEL_0_4);
  await project.up('seed: {image: once}');
  const { actions } = startedAgain(project.store, project.service('shop_seed'));
  const refusal = (stack: string) => {
    const caller = { name: 'ci', role: 'deployer', stacks: [stack], via: 'socket', from: 'test' } as const;
    return checkConfinement(proposalOf(project.store, caller, actions))?.message ?? '';
  };
  assert.equal(refusal('shop'), '');
  assert.match(refusal('other'), /outside the stacks other/);
});

test('a data container does not run again', async () => {
  const project = new Project();
  const text = 'data: {image: once, volumes: [/data]}, web: {image: web, volumes_from: [data]}';
  await project.up(text);
  await project.up(text);
  assert.deepEqual(project.states('data'), ['complete']);
});

test('a seed that an earlier release kept restarting ends, and a service with a policy keeps its task', async () => {
  const project = new Project();
  const text = 'seed: {image: once}, db: {image: db, restart: always}';
  await project.apply(target(`services: {${text}}`));
  await project.run(12);
  await project.up(text);
  assert.equal(project.service('shop_seed').updateStatus?.state, 'completed');
  assert.deepEqual([project.states('seed').at(-1), project.states('db')], ['complete', ['running']]);
});

for (const [deploy, more, outcome] of [
  ['', {}, 'updating'],
  ['replicas: 2', {}, 'paused'],
  ['update_config: {failure_action: rollback}', {}, 'rollback_started'],
  ['', { atomicTimeoutMs: 600_000 }, 'rolled-back'],
] as const)
  test(`the rollout of an unhealthy slow starter with {${deploy}} is ${outcome}`, async () => {
    const project = new Project();
    await project.elect();
    await project.up(`web: {image: a, deploy: {${deploy}}}`);
    await project.up(`web: {image: stuck, deploy: {${deploy}}}`, true, more);
    const { id, nodeId } =
      project.store.all('task').find(({ spec }) => spec.container.image === 'stuck') ?? assert.fail();
    const status = {
      state: 'starting',
      at: project.log.nowMs,
      message: '',
      error: 'unhealthy container: no',
    } as const;
    project.log.apply([{ kind: 'report-task', id, nodeId, status }]);
    await project.run(2);
    const rollout = project.store.get('stack', 'shop')?.atomic ?? project.service('shop_web').updateStatus;
    assert.equal(rollout?.state, outcome);
  });

test('repeating a broken update costs no further replica, and it resumes once the cause is gone', async () => {
  const project = new Project();
  const running = () =>
    project.store
      .all('task')
      .flatMap(({ status, spec }) => (status.state === 'running' ? spec.container.image : []));
  project.crashes = ({ spec }) => spec.container.image === 'b';
  for (const image of 'abb') await project.up(`web: {image: ${image}, scale: 2}`);
  assert.deepEqual(running(), ['a']);
  project.crashes = () => false;
  await project.run(10);
  await project.up('web: {image: b, scale: 2}');
  assert.deepEqual(running(), ['b', 'b']);
});

for (const cause of ['crashes', 'lacksImage'] as const)
  test(`so it is with a stack file whose service ${cause}, and the deployment says which happens`, async () => {
    const stack = new Project();
    const deploy = async (image: string) => {
      const { warnings } = await stack.apply(
        target(`services: {web: {image: ${image}, deploy: {replicas: 2}}}`),
      );
      await stack.run(20);
      const running = stack.store.all('task').filter(({ status }) => status.state === 'running');
      return [warnings.join(), ...running.map(({ spec }) => spec.container.image)].join(' ');
    };
    stack[cause] = ({ spec }) => spec.container.image === 'b';
    for (const image of 'ab') await deploy(image);
    assert.match(await deploy('b'), /^the update of shop_web stays paused.*shop_web( a)+$/);
    stack[cause] = () => false;
    await stack.run(10);
    assert.equal(await deploy('b'), 'the paused update of shop_web goes on b b');
    assert.equal(await deploy('b'), ' b b');
  });

for (const keys of [
  'replicas: 3, restart_policy: {max_attempts: 1}',
  'replicas: 3, update_config: {order: start-first}',
  'replicas: 1',
])
  test(`deploying a broken stack file with {${keys}} again changes nothing`, async () => {
    const stack = new Project();
    const deploy = async (image: string) => {
      await stack.apply(target(`services: {web: {image: ${image}, deploy: {${keys}}}}`));
      await stack.run(20);
      const reached = stack.store.all('task').filter(({ spec }) => spec.container.image === 'crash');
      return [stack.service('shop_web').updateStatus?.state, new Set(reached.map(({ slot }) => slot)).size];
    };
    await deploy('a');
    for (let i = 0; i < 3; i++) assert.deepEqual(await deploy('crash'), ['paused', 1]);
  });

test('a paused rollout resumes only once its new task has settled', async () => {
  const project = new Project();
  const deploy = `deploy: {replicas: 2, x-rollout: {}, update_config: {delay: 60s, failure_action: rollback}}`;
  const stack = (image: string, more = ''): string =>
    `services: {web: {image: ${image}, ${deploy}, ${more}}}`;
  const retry = async (): Promise<string | undefined> => {
    await project.apply(target(stack('b')), { retry: true });
    await project.run(1);
    return project.service('shop_web').updateStatus?.state;
  };
  await project.elect();
  await project.call('secret.create', { spec: { name: 'tls', labels: {}, data: 'eA==' } });
  await project.apply(target(`${stack('a', 'secrets: [tls]')}\nsecrets: {tls: {external: true}}`));
  await project.run(1);
  // The first new task crashes, and the rollout pauses because the old spec has lost its secret.
  project.crashes = ({ origin, spec }) => spec.container.image === 'b' && origin?.kind !== 'ended';
  await project.apply(target(stack('b')));
  await project.call('secret.remove', { ref: 'tls' });
  await project.run(20);
  project.crashes = () => false;
  assert.equal(await retry(), 'paused');
  await project.run(60);
  assert.equal(await retry(), 'updating');
});

const AWAITS = 'web: {image: web, depends_on: {job: {condition: service_completed_successfully}}}';

for (const text of ['job: {image: crash}', `job: {image: crash, ports: [80]}, ${AWAITS}`])
  test(`a one-shot fails once for each up: ${text}`, async () => {
    const project = new Project();
    await project.up(text);
    assert.deepEqual(project.states('job'), ['failed']);
    await project.up(text);
    assert.deepEqual(project.states('job'), ['failed', 'failed']);
  });

for (const [text, seconds, error] of [
  ['job: {image: a, ports: [80]}', 0, '(1)'],
  ['job: {image: a, healthcheck: {test: x}}', 0, '(1)'],
  [`job: {image: a, restart: on-failure}, ${AWAITS}`, 0, '(1)'],
  ['job: {image: a}', ONE_SHOT_MS_MAX / 1_000, '(1)'],
  ['job: {image: a}', 0, '(255)'],
  ['job: {image: a}', 0, '(1): the engine stopped'],
] as const)
  test(`exit ${error} after ${seconds} s is restarted, and so is the next failure: ${text}`, async () => {
    const project = new Project();
    await project.up(text);
    await project.run(seconds);
    for (const exit of [error, '(1)']) {
      const { id, nodeId } =
        project.store.all('task').find(({ status }) => status.state === 'running') ?? assert.fail();
      const status = {
        state: 'failed',
        at: project.log.nowMs,
        message: '',
        error: `task: non-zero exit ${exit}`,
      } as const;
      project.log.apply([{ kind: 'report-task', id, nodeId, status }]);
      await project.run(20);
    }
    assert.deepEqual(project.states('job'), ['failed', 'failed', 'running']);
  });

for (const [more, state] of [
  ['', 'completed'],
  ['ports: [80]', 'paused'],
  ['scale: 2', 'paused'],
])
  test(`an update from a running task to exit code 0 with {${more}} is ${state}`, async () => {
    const project = new Project();
    for (const image of ['a', 'once']) await project.up(`job: {image: ${image}, ${more}}`);
    assert.equal(project.service('shop_job').updateStatus?.state, state);
  });

test('one-shots do not run again because their node was removed', async () => {
  const project = new Project();
  const deploy = `deploy: {labels: [${PROJECT_LABEL}=true]}`;
  await project.up(`seed: {image: once, ${deploy}}, job: {image: crash, ${deploy}}`);
  project.log.apply(
    project.store.all('node').map(({ id }) => ({ kind: 'delete', table: 'node', id, expect: null })),
  );
  await project.run(5);
  assert.deepEqual([project.states('seed'), project.states('job')], [['complete'], ['failed']]);
});

test('up releases a dependant once the file has the version to which its dependency went back', async () => {
  const project = new Project(LEVEL_0_4);
  const safe = 'deploy: {labels: [swarmd.safe-update=true], update_config: {order: start-first}}';
  const problemAfter = async (api: string, web: string): Promise<string | undefined> => {
    await project.up(
      `api: {image: ${api}, ${safe}}, web: {image: ${web}, depends_on: {api: {condition: service_healthy}}}`,
    );
    return project.service('shop_web').dependencyStatus?.wait?.problem;
  };
  await problemAfter('a', 'a');
  for (let round = 0; round < 2; round++)
    assert.match((await problemAfter('crash', 'b')) ?? '', /rolled back/);
  assert.equal(await problemAfter('a', 'b'), undefined);
});

test('up does not resume a failed update while it adds a replica, which would leave none that serves', async () => {
  const project = new Project(LEVEL_0_5);
  const web = (image: string, replicas: number) =>
    `web: {image: ${image}, deploy: {replicas: ${replicas}, labels: [${PROJECT_LABEL}=true]}}`;
  await project.up(web('a', 2));
  await project.up(web('crash', 2));
  await project.update('shop_web', (spec) => ({ ...spec, mode: { kind: 'replicated', replicas: 1 } }));
  await project.run(10);
  assert.deepEqual(project.running('web'), ['a']);
  await project.up(web('crash', 2));
  assert.deepEqual(project.running('web'), ['a', 'a']);
  await project.up(web('crash', 2));
  assert.deepEqual(project.running('web'), ['a']);
});
