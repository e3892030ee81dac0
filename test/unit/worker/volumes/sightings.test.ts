/** A node finds a project's directory again, whatever a person has done to it. */
import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { isServerDirectory } from '../../../../src/model/volumes/databases.ts';
import { handleOf, pathOfHandle } from '../../../../src/system/file-handles.ts';
import { identityOf } from '../../../../src/worker/volumes/paths/identity.ts';
import { Sightings } from '../../../../src/worker/volumes/paths/sightings.ts';
import { PUSH } from '../../../support/fixtures/push.ts';

const CREATED_AT = 1;

/** Starts a task on app/data, runs the script, and restarts the daemon. */
async function scene(t, script: string, files = 'PG_VERSION rows README', setup = ':') {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'swarmd-sightings-')));
  t.after(() => rmSync(root, { recursive: true }));
  const sh = (text: string) => execSync(`set -e; ${text}`, { cwd: root });
  sh(`mkdir -p app/data; cd app/data; mkdir -p $(dirname ${files}); touch -d 2020-01-01 ${files}; ${setup}`);
  const data = { name: 'shop_bind.data', path: join(root, 'app/data') };
  const clock = { monotonicMs: () => 0 };
  const task = { serviceAnnotations: { labels: {} }, status: {}, stackCreatedAt: CREATED_AT };
  await new Sightings(root, clock).adoptFor(task, data, data.path);
  const { mountPoint } = await identityOf(root);
  const hasHandles = pathOfHandle(handleOf(root), mountPoint) === root;
  sh(script);
  const sightings = new Sightings(root, clock);
  await sightings.load();
  const shown = (one) => one.loss ?? one.found.slice(root.length + 1);
  return {
    hasHandles,
    sh,
    sightings,
    path: data.path,
    start: async (path = 'app/data') =>
      shown(await sightings.forStart({ ...data, path: join(root, path) }, CREATED_AT)),
    afterDown: async () => shown(await sightings.forStart(data, CREATED_AT + 1)),
    backup: async () => shown(await sightings.inUse(data)),
  };
}

for (const [what, script, start, afterDown] of [
  ['cleaned by git', 'rm app/data/*; touch app/data/.gitkeep', 'emptied', 'app/data'],
  ['copied by hand', 'cp -a app/data copy; rm -r app/data; mv copy app/data', 'app/data', 'app/data'],
  ['moved, with a link left', 'mv app/data disk; ln -s ../disk app/data', 'app/data', 'app/data'],
  ['deleted', 'rm -r app/data', 'deleted', 'app/data'],
  ['cloned again', 'mkdir new; touch new/README; rm -r app/data; mv new app/data', 'replaced', 'app/data'],
])
  test(`a directory that was ${what}`, async (t) => {
    const found = await scene(t, script);
    assert.deepEqual(
      [await found.start(), await found.backup(), await found.afterDown()],
      [start, start, afterDown],
    );
  });

test('after a fresh clone the data is in the old checkout, or counts as lost if the node cannot look for it', async (t) => {
  const { hasHandles, start, backup } = await scene(t, 'mv app old; mkdir -p app/data');
  const expected = hasHandles ? 'old/data' : 'deleted';
  assert.deepEqual(
    [await start(), await backup(), await start('old/data')],
    [expected, expected, 'old/data'],
  );
});

test('a second checkout gets the first directory, unless it has a current copy', async (t) => {
  const { start } = await scene(t, 'mkdir empty; cp -a app/data copy');
  assert.deepEqual([await start('empty'), await start('copy')], ['app/data', 'copy']);
  const outdated = await scene(t, 'cp -a app/data copy; touch -d tomorrow app/data/rows');
  assert.equal(await outdated.start('copy'), 'app/data');
});

test('a copy that takes the place of a directory gets the next container, and backups follow only then', async (t) => {
  const { start, backup } = await scene(
    t,
    'cd app; mkdir copy; touch copy/older; mv data broken; mv copy data',
  );
  assert.deepEqual([await start(), await backup()], ['app/data', 'app/broken']);
});

test('a directory that is set aside after down stays aside', async (t) => {
  assert.equal(await (await scene(t, 'mv app/data app/data.old')).afterDown(), 'app/data');
});

test('a database that is deleted after a move is lost too', async (t) => {
  const { hasHandles, start } = await scene(t, 'mv app old; rm old/data/*');
  assert.equal(await start(), hasHandles ? 'emptied' : 'deleted');
});

test('a clone of any commit takes the place of a directory in which no service has written', async (t) => {
  const clone = 'mkdir -p new/data; touch new/data/b.css; mv app old; mv new app';
  const add = `git init -q ..; git add a.css; ${PUSH}`;
  for (const [script, setup, expected] of [
    [clone, add, 'app/data'],
    [`${clone}; rm -rf old`, add, 'app/data'],
    [`${clone}; rm -rf old`, `${add}; touch upload`, 'replaced'],
    [`${clone}; rm -rf old`, `${add}; echo written >a.css`, 'replaced'],
    [`${clone}; rm -rf old`, `${add}; touch upload; git add upload`, 'replaced'],
    ['rm -rf app', add, 'deleted'],
  ])
    assert.equal(await (await scene(t, script, 'a.css', setup)).start(), expected, `${setup}; ${script}`);
});

test('a program may empty its cache', async (t) => {
  assert.equal(await (await scene(t, 'rm app/data/*', 'a b')).start(), 'app/data');
});

for (const [what, steps, expected] of [
  ['while a container has it open is lost', 'open rm run', 'emptied'],
  ['while a container has it open is lost before the next check', 'open rm', 'emptied'],
  ['stays lost if its program then exits', 'open rm run close end', 'emptied'],
  ['just before a restart is lost', 'open rm signal close stop', 'emptied'],
  ['by a program that is being stopped is no loss', 'drain rm stop', 'app/data'],
  ['by a successor that has started first is no loss', 'surge stop rm', 'app/data'],
  ['after its container was stopped is lost', 'stop rm', 'emptied'],
  ['after its job has ended is lost', 'end rm', 'emptied'],
  ['is no loss if another has taken its place', 'stop rm other', 'app/data'],
  ['by a running program is no loss', 'rm run', 'app/data'],
  ['by a program that then stops is no loss', 'rm stop end', 'app/data'],
  ['by the next run of a job is no loss', 'end start rm', 'app/data'],
] as const)
  test(`an SQLite file that is deleted ${what}`, async (t) => {
    const { sh, sightings, path, start, afterDown } = await scene(t, ':', 'app.db app.db-wal settings.json');
    const data = { name: 'shop_bind.data', path };
    const task = {
      id: 'task',
      serviceAnnotations: { labels: {} },
      stackCreatedAt: CREATED_AT,
      spec: { placement: { directories: [data] } },
      status: { state: 'running', container: { pid: process.pid } },
    };
    using open = new DisposableStack();
    const acts = {
      start: () => sightings.adoptFor(task, data, path),
      run: () => sightings.check([task], []),
      drain: () => sightings.check([], [task]),
      surge: () => sightings.adoptFor({ ...task, id: 'next' }, data, path),
      signal: () => sightings.stopping(task.id),
      stop: () => sightings.stopped(task.id),
      end: () => sightings.check([], []),
      open: () => open.adopt(openSync(join(path, 'app.db'), 'r'), closeSync),
      close: () => open.dispose(),
      rm: () => sh('rm app/data/app.db'),
      other: () => sh('touch app/data/v2.sqlite'),
    };
    for (const step of ['run', ...steps.split(' ')]) await acts[step]();
    assert.deepEqual([await start(), await afterDown()], [expected, 'app/data']);
  });

test('a directory is prefilled if it had files before a task got it', async (t) => {
  const { sh, sightings, path } = await scene(t, ':', 'a.js');
  const data = { name: 'shop_bind.data', path };
  const start = () => sightings.adoptFor({ serviceAnnotations: { labels: {} }, status: {} }, data, path);
  const found = [];
  for (const [before, after] of [
    ['touch new/b.js', ':'],
    [':', 'touch app/data/written'],
    ['touch new/settings.json', 'touch app/data/app.db'],
    ['touch new/settings.json', ':'],
  ]) {
    sh(`mkdir new; ${before}; rm -r app/data; mv new app/data`);
    await start();
    sh(after);
    await start();
    found.push(await sightings.isPrefilled(data.name, path));
  }
  assert.deepEqual(found, [true, false, false, false]);
});

test('files that are all deep in the tree count too', async (t) => {
  const { start } = await scene(t, 'mkdir empty', '2027/01/15/a/photo');
  assert.equal(await start('empty'), 'app/data');
});

test('a checkout that contains a database is no database', () => {
  assert.ok(isServerDirectory(['18/docker/PG_VERSION', '18/docker/postgresql.conf', '.psql_history']));
  assert.ok(!isServerDirectory(['data/PG_VERSION', 'compose.yaml']));
});
