/** The commits of a followed project, with the real planners and a scripted repository and builder. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import { ATTEMPTS_MAX, STORED_LOG_LENGTH_MAX } from '../../../../../src/model/follow/attempt.ts';
import { NEW_META } from '../../../../../src/model/meta.ts';
import { withPins } from '../../../../../src/model/stack/project.ts';
import { type StackCluster, target } from '../../../../support/fixtures/stack-cluster.ts';
import { aProject, stack, web } from '../../../../support/fixtures/followed-project.ts';
import { UNHEALTHY_ERROR } from '../../../../support/released-sentences.ts';

test('older managers are given no project', async (t) => {
  await assert.rejects(aProject(t, web('v1'), {}, LEVEL_0_3), /following a project needs feature level 9/);
});

test('a broken first commit is built once, alerts, and keeps the values for the next', async (t) => {
  const { cluster, git, push, states, alerts, source } = await aProject(t, web('v1'), {
    fails: 'BuildFailed',
  });
  const written = cluster.log.batches.length;
  await cluster.run(130);
  assert.deepEqual([git.loads, cluster.log.batches.length, source().state], [1, written, 'failed']);
  await push(web('v2'), 8);
  assert.deepEqual([states(), source().state, git.values], ['failed deployed', 'synced', { TOKEN: 'kept' }]);
  assert.deepEqual(alerts, ['commit-failed', 'resolved']);
});

test('a lost builder is tried again in the same record, and alerts only if that lasts', async (t) => {
  const { cluster, git, push, states, alerts } = await aProject(t);
  await push(web('v2'), 8, { fails: 'BuildInterrupted' });
  assert.deepEqual([git.loads, alerts.length], [3, 0]);
  await cluster.run(30);
  git.build = {};
  await cluster.run(50);
  assert.deepEqual([states(), git.loads, alerts], ['deployed deployed', 6, ['commit-failed', 'resolved']]);
});

/** Records an image as a build does, and returns the files of a commit that runs it. */
async function aBuild(cluster: StackCluster, digit: number) {
  const holders = [...cluster.store.all('node')].map((node) => node.id);
  const id = `sha256:${String(digit).repeat(64)}`;
  const fields = {
    names: [],
    pushedAs: 'app:1',
    platform: { os: '', architecture: '' },
    builds: [{ stack }],
  };
  const object = { id, meta: NEW_META, holders, ...fields };
  await cluster.context.proposer.propose(
    [{ kind: 'create', table: 'image', object }],
    new AbortController().signal,
  );
  return web(`swarmd.internal/app:1@${id}`);
}

test('a built image takes its name only when its commit is deployed', async (t) => {
  const { cluster, push, states } = await aProject(t);
  const names = () => [...cluster.store.all('image')].map((image) => image.names.join());
  await push(await aBuild(cluster, 1), 15);
  await push((await aBuild(cluster, 2)).replace('{web:', '{other: {image: crash}, web:'), 20);
  assert.deepEqual([states(), names()], ['deployed deployed rolled-back', ['app:1', '']]);
  await push(await aBuild(cluster, 3), 15);
  assert.deepEqual(names(), ['', '', 'app:1']);
});

for (const [title, fails, outcome] of [
  ['is built again without a push', undefined, ' deployed'],
  ['is built only once if that fails', 'BuildFailed', ' failed'],
  ['does not undo a deployment by hand', undefined, ''],
] as const)
  test(`a lost image ${title}`, async (t) => {
    const { cluster, git, push, states } = await aProject(t);
    await push(await aBuild(cluster, 1), 15);
    if (outcome === '') await cluster.apply(target(git.text.replace('{image', '{command: other, image')));
    const [image] = cluster.store.all('image');
    Object.assign(git, { text: await aBuild(cluster, 2), build: { fails } });
    const loss = {
      kind: 'update',
      table: 'image',
      object: { ...image, holders: [] },
      expect: image.meta.version,
    };
    await cluster.context.proposer.propose([loss], new AbortController().signal);
    await cluster.run(15);
    assert.equal(states(), `deployed deployed${outcome}`);
  });

test('a commit that changes no file leaves a change by hand, and the history is bounded', async (t) => {
  const { cluster, push, image, source } = await aProject(t);
  await cluster.apply(target(web('by-hand')));
  for (let count = 0; count < ATTEMPTS_MAX; count++) await push(web('v1'), 0.25);
  assert.deepEqual([image(), source().state, source().latest?.state], ['by-hand', 'drifted', 'unchanged']);
  assert.deepEqual(
    [source().latest?.number, cluster.store.count('attempt')],
    [ATTEMPTS_MAX + 1, ATTEMPTS_MAX],
  );
});

test('a crashing version is rolled back, except for a finished migration and an upgraded database', async (t) => {
  const files = (version: number, image: string): string => `
services:
  db: {image: "db:${version}", volumes: ["data:/data"]}
  cache: {image: "cache:${version}"}
  migrate: {image: "once:${version}", restart: "no", configs: [sql${version}]}
  web: {image: ${image}, depends_on: {migrate: {condition: service_completed_successfully}}}
configs: {sql${version}: {content: x}}
volumes: {data: {}}`;
  const { cluster, push, image, states, source, alerts } = await aProject(t, files(1, 'v1'));
  await push(files(2, 'crash'), 70);
  assert.deepEqual(['web', 'cache', 'db', 'migrate'].map(image), ['v1', 'cache:1', 'db:2', 'once:2']);
  assert.deepEqual([states(), source().state], ['deployed rolled-back', 'rolled-back']);
  assert.match(source().problem?.message ?? '', /may have migrated data: shop_db, shop_migrate/);
  assert.ok(
    cluster.store
      .all('task')
      .some(({ spec, status }) => spec.container.image === 'v1' && status.state === 'running'),
  );
  await push(files(2, 'v3'), 15);
  assert.deepEqual([image(), source().state, alerts], ['v3', 'synced', ['rolled-back', 'resolved']]);
});

const RUNNING = { state: 'running', error: '' } as const;
const UNHEALTHY = { state: 'starting', error: UNHEALTHY_ERROR } as const;
const SLOW = 'deploy: {labels: {swarmd.slow-start: "true"}}';
const shop = (db: string, migrate: string, image: string): string => `
services:
  db: {image: "${db}", volumes: ["data:/data"], ${SLOW}}
  migrate: {image: "${migrate}", restart: "no"}
  worker: {image: worker, depends_on: {migrate: {condition: service_completed_successfully}}}
  web: {image: "${image}", ${SLOW}}
volumes: {data: {}}`;

for (const [slow, status, end, expected] of [
  ['db:2', UNHEALTHY, 'works', 'db:2 once:2'],
  ['db:2', UNHEALTHY, 'crashes', 'db:1 once:2'],
  ['db:2', UNHEALTHY, 'hangs', 'db:1 once:2'],
  ['once:2', RUNNING, 'works', 'db:2 once:2'],
  ['once:2', RUNNING, 'crashes', 'db:2 once:1'],
  ['once:2', RUNNING, 'hangs', 'db:2 once:2'],
] as const)
  test(`a rollback waits while ${slow} migrates data, which then ${end}`, async (t) => {
    const { cluster, push, image, states } = await aProject(t, shop('db:1', 'once:1', 'v1'));
    cluster.lingers = ({ spec }) => spec.container.image === slow && status;
    await push(shop('db:2', 'once:2', 'crash'), 5);
    await cluster.skip(300);
    assert.equal(states(), 'deployed deploying');
    cluster.crashes = ({ spec }) => end === 'crashes' && spec.container.image === slow;
    if (end === 'hangs') await cluster.skip(300);
    else cluster.lingers = () => false;
    await cluster.run(2);
    assert.deepEqual(
      [states(), ['db', 'migrate', 'web'].map(image).join(' ')],
      ['deployed rolled-back', `${expected} v1`],
    );
  });

const built = (digit: string): string => `swarmd.internal/db:latest@sha256:${digit.repeat(64)}`;

for (const [base, expected] of [
  ['mariadb:10', '1'],
  ['mariadb:11', '2'],
] as const)
  test(`a rollback leaves a built database only if its base has changed: mariadb:10 to ${base}`, async (t) => {
    const { cluster, push, image } = await aProject(t);
    for (const [digit, from] of [
      ['1', 'mariadb:10'],
      ['2', base],
    ] as const) {
      const { platform } = cluster.store.all('node')[0].description;
      const builds = [{ stack, inputs: digit, from, nodeId: 'n1', number: Number(digit) }];
      const object = {
        id: `sha256:${digit.repeat(64)}`,
        meta: NEW_META,
        names: [],
        pushedAs: 'db',
        platform,
        sizeBytes: 1,
        holders: ['n1'],
        builds,
      };
      cluster.log.apply([{ kind: 'create', table: 'image', object }]);
    }
    await push(shop(built('1'), 'once:1', 'v1'), 8);
    await push(shop(built('2'), 'once:1', 'crash'), 5);
    assert.deepEqual([image('db'), image()], [built(expected), 'v1']);
  });

for (const outcome of ['deployed', 'rolled-back'])
  test(`a slow starter has two minutes after its health check gives up, and is ${outcome}`, async (t) => {
    const { cluster, push, states } = await aProject(t);
    cluster.lingers = ({ spec }) => spec.container.image === 'v2' && UNHEALTHY;
    await push(`services: {web: {image: v2, ${SLOW}}}`, 3);
    await cluster.skip(113);
    assert.equal(states(), 'deployed deploying');
    if (outcome === 'deployed') cluster.lingers = () => false;
    await cluster.run(8);
    assert.equal(states(), `deployed ${outcome}`);
  });

for (const end of ['completes', 'has run for two minutes'])
  test(`a push waits until the running migration ${end}`, async (t) => {
    const { cluster, push, image, read } = await aProject(t, shop('db:1', 'once:1', 'v1'));
    cluster.lingers = ({ spec }) => spec.container.image === 'once:2' && RUNNING;
    await push(shop('db:1', 'once:2', 'v1'), 3);
    await push(shop('db:1', 'once:3', 'v1'), 1);
    await cluster.skip(100);
    assert.equal(image('migrate'), 'once:2');
    assert.match((await read(3)).log, /Waiting for shop_migrate to end\n$/);
    if (end === 'completes') cluster.lingers = () => false;
    await cluster.skip(end === 'completes' ? 0 : 20);
    assert.equal(image('migrate'), 'once:3');
  });

test('a migration that keeps starting again holds a push for two minutes in all', async (t) => {
  const { cluster, push, image } = await aProject(t, shop('db:1', 'once:1', 'v1'));
  cluster.lingers = ({ spec }) => spec.container.image === 'once:2' && RUNNING;
  await push(shop('db:1', 'once:2', 'v1'), 3);
  await push(shop('db:1', 'once:3', 'v1'), 1);
  await cluster.skip(100);
  const { id, nodeId, status } =
    cluster.store.all('task').find(({ spec }) => spec.container.image === 'once:2') ?? assert.fail();
  cluster.log.apply([{ kind: 'report-task', id, nodeId, status: { ...status, message: 'started again' } }]);
  await cluster.skip(25);
  assert.equal(image('migrate'), 'once:3');
});

test('the third failed poll in a row raises one alert, also across leaders', async (t) => {
  const { cluster, git, alerts, elect } = await aProject(t);
  const poll = async (...outages: boolean[]): Promise<void> => {
    for (git.isDown of outages) await cluster.skip(600);
  };
  await poll(true, true, false, true, true);
  assert.equal(alerts.length, 0);
  await elect();
  await cluster.run(1);
  const written = cluster.log.batches.length;
  await poll(true, true);
  assert.deepEqual([alerts, cluster.log.batches.length], [['poll-failed'], written]);
  await poll(false);
  assert.deepEqual(alerts, ['poll-failed', 'resolved']);
});

test('a failed first deployment stays, and counts as failed until it is up', async (t) => {
  const { cluster, push, states, source } = await aProject(t, web('v1'), { seconds: 10 });
  cluster.crashes = () => true;
  await cluster.run(20);
  await push(web('v1'), 1);
  assert.deepEqual([states(), source().problem?.reason], ['failed unchanged', 'RolloutFailed']);
  cluster.crashes = () => false;
  await cluster.run(40);
  assert.equal(source().state, 'synced');
});

test('a push replaces a rollout that hangs, and its failure returns to the last good version', async (t) => {
  const { push, states, image } = await aProject(t);
  await push(web('stuck'), 2);
  await push(web('crash'), 15);
  assert.deepEqual([states(), image()], ['deployed superseded rolled-back', 'v1']);
});

test('pushes that come faster than builds end still get deployed, and the last one wins', async (t) => {
  const { cluster, push, image } = await aProject(t);
  for (let version = 2; version <= 12; version++) await push(web(`v${version}`), 10, { seconds: 45 });
  assert.notEqual(image(), 'v1');
  await cluster.run(90);
  assert.equal(image(), 'v12');
});

test('long builds hold up no other stack', async (t) => {
  const { cluster, git, follow, push, image } = await aProject(t);
  git.build = { seconds: 600 };
  for (const name of 'abcde') await follow({}, { stack: name });
  await cluster.run(1);
  await push(web('v2'), 1);
  assert.deepEqual([git.running, image()], [5, 'v2']);
});

test('eight commits load at once, and the others wait for their turn', async (t) => {
  const { cluster, git, follow } = await aProject(t);
  git.build = { seconds: 2 };
  for (const name of 'abcdefghij') await follow({}, { stack: name });
  await cluster.run(1);
  assert.equal(git.running, 8);
  assert.match((await cluster.call('source.attempt', { stack: 'j', number: 1, offset: 0 })).log, /^Waiting/);
  await cluster.call('source.remove', { stack: 'i' });
  await cluster.run(4);
  assert.deepEqual([git.running, git.loads, cluster.store.count('service')], [0, 10, 10]);
});

test('a forced commit that fails is rebuilt once, and later pushes must descend from it', async (t) => {
  const { cluster, push, loads } = await aProject(t);
  await push(web('v2'), 1, { fails: 'Refused' });
  await cluster.call('source.sync', { stack, force: true, detach: true });
  await cluster.run(6);
  await push(web('v3'), 1);
  await push(web('v4'), 1);
  assert.deepEqual(
    loads.map(
      ({ ancestor, appliedDigest }) =>
        `${ancestor?.[0] ?? 'any'}${appliedDigest === undefined ? ' rebuilt' : ''}`,
    ),
    ['any rebuilt', '1', '2 rebuilt', '2', '2', '3'],
  );
  assert.deepEqual(
    loads.slice(0, 2).map(({ followsCommit }) => followsCommit),
    [false, true],
  );
});

test('a source that allows forced pushes, or follows releases, takes any commit; older managers cannot', async (t) => {
  const [older, current] = [await aProject(t), await aProject(t, web('v1'), {}, LEVEL_0_5)];
  for (const setting of [{ allowForcePush: true }, { tag: 'v*' }]) {
    const spec = { url: '/shop', resolveImage: 'never', project: {}, ...setting };
    await assert.rejects(older.follow({}, { spec }), /needs feature level 10/);
    await current.follow({}, { spec });
    await current.cluster.run(15);
    await current.push(web('v2'), 15);
    assert.equal(current.loads.at(-1).ancestor, null);
  }
});

test('older managers would deploy all services, so naming some needs their upgrade', async (t) => {
  const spec = { url: '/shop', project: { services: ['web'] } };
  await assert.rejects((await aProject(t)).follow({}, { spec }), /needs feature level 10/);
});

test('a commit follows a commit after a rollback, but not after a deployment by hand', async (t) => {
  const { cluster, push, loads, states } = await aProject(t);
  await push(web('v2'), 15);
  await push(web('crash'), 30);
  await push(web('v3'), 15);
  assert.deepEqual([states(), loads.at(-1).followsCommit], ['deployed deployed rolled-back deployed', true]);
  await cluster.apply(target(web('hand')));
  await push(web('v4'), 15);
  assert.equal(loads.at(-1).followsCommit, false);
});

test('a first commit that would change running values is loaded once, until that is accepted', async (t) => {
  const { cluster, git, follow } = await aProject(t);
  await cluster.apply(target('services: {web: {image: v1, environment: [A=1]}}', {}, 'blog'));
  await follow({}, { stack: 'blog' });
  await cluster.context.following.changesOf('blog/1', t.signal);
  await cluster.skip(600);
  assert.deepEqual([git.loads, cluster.store.get('source', 'blog')?.problem?.reason], [2, 'NeedsApproval']);
  await follow({ acceptChanges: true }, { stack: 'blog' });
  await cluster.run(1);
  assert.deepEqual(cluster.service('blog_web').spec.task.container.env, []);
});

test('the eighth retry of an interrupted build is the last for a failing step', async (t) => {
  const { cluster, loads } = await aProject(t, web('v1'), { fails: 'BuildInterrupted' });
  for (let retry = 0; retry < 8; retry++) await cluster.skip(600);
  assert.equal(
    loads.findIndex(({ isLastTry }) => isLastTry),
    8,
  );
});

for (const method of ['stack.remove', 'source.remove'] as const)
  test(`${method} cancels a first build, and leaves nothing`, async (t) => {
    const { cluster, git } = await aProject(t, web('v1'), { seconds: 20 });
    await cluster.call(method, { stack });
    await cluster.run(1);
    assert.equal(git.running, 0);
    await cluster.run(20);
    assert.deepEqual([await cluster.call('stack.list', {}), cluster.store.count('attempt')], [[], 0]);
  });

test('a new leader continues the build and its log, and deploys once', async (t) => {
  const { cluster, push, elect, read, states } = await aProject(t);
  await push(web('v2'), 15, { seconds: 20 });
  const { log, offset } = await read(2);
  assert.match(log, /step 14\n/);
  await elect();
  await cluster.run(21);
  await elect();
  await cluster.run(10);
  assert.match((await read(2, offset)).log, /^Trying again\n.*step 19\n/s);
  assert.match((await read(2)).log, /step 9\n.*Trying again/s);
  assert.deepEqual([states(), await cluster.history()], ['deployed deployed', ['1 deploy', '2 deploy']]);
});

test('a flood of output is stored seldom and cut, and viewers get none of it', async (t) => {
  const { cluster, push, read } = await aProject(t);
  const written = cluster.log.batches.length;
  await push(web('v2'), 26, { seconds: 25, line: '\u001b[2Jnoise\n'.repeat(5000), fails: 'BuildFailed' });
  const { log, isCut } = await read(2);
  assert.deepEqual([cluster.log.batches.length - written, isCut, log.includes('\u001b')], [5, true, false]);
  assert.ok(log.length <= STORED_LOG_LENGTH_MAX);
  const viewer = { ...cluster.context, caller: { ...cluster.context.caller, role: 'viewer' } } as const;
  await assert.rejects(runMethod(viewer, 'source.attempt', { stack, number: 2 }, t.signal), {
    code: 'PERMISSION_DENIED',
  });
  for (const method of ['source.attempts', 'stack.inspect'] as const)
    assert.doesNotMatch(
      JSON.stringify(await runMethod(viewer, method, { stack }, t.signal)),
      /PLANTED|noise/,
    );
});

test('a commit that changes something waits for its backup, also under a new leader', async (t) => {
  const { cluster, backups, follow, push, elect, image, source } = await aProject(t);
  await follow({ backup: true });
  await cluster.run(1);
  assert.deepEqual([source().latest?.state, backups.taken], ['unchanged', 0]);
  backups.phase = 'failed';
  await push(web('v2'), 1);
  assert.equal(source().problem?.reason, 'BackupFailed');
  backups.phase = 'copying';
  await cluster.run(6);
  assert.deepEqual([source().latest?.state, image()], ['backing-up', 'v1']);
  await elect();
  backups.phase = 'done';
  await cluster.run(1);
  assert.deepEqual([source().latest?.undo, image()], ['swarmd stack restore shop --backup b3', 'v2']);
});

test('a project whose pin has moved with its data has not drifted', async (t) => {
  const deploy = '{labels: {swarmd.project: "true"}, placement: {constraints: [node.id==n1]}}';
  const { cluster, source } = await aProject(t, `services: {web: {image: v1, deploy: ${deploy}}}`);
  await cluster.update('shop_web', (spec) => ({ ...spec, task: withPins(spec.task, () => 'n2') }));
  assert.deepEqual(source().drift, []);
});

test('a plan is made again if a service has moved during the build', async (t) => {
  const { cluster, git, push, image } = await aProject(t);
  await push(web('v2'), 1, { seconds: 3 });
  await cluster.apply(
    target(
      'services: {web: {image: v1, deploy: {labels: {swarmd.project: "true"}, placement: {constraints: [node.id==n1]}}}}',
    ),
  );
  await cluster.run(12);
  assert.deepEqual([git.loads, image()], [3, 'v2']);
});

test('a sync that does not detach returns the failure or the changes', async (t) => {
  const { cluster, git, push } = await aProject(t);
  await push(web('v2'), 1, { fails: 'BuildFailed' });
  await assert.rejects(cluster.call('source.sync', { stack, force: false }), { code: 'COMPOSE' });
  git.build = {};
  assert.equal((await cluster.call('source.sync', { stack, force: false })).changes?.revision, 2);
});
