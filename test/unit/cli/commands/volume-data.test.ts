/** The `volume` commands against the real API methods, on the nodes `vm` and `far`. The tests play the controller. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { LEVEL_0_3 } from '../../../../src/base/feature-level.ts';
import { withInventoryCalls } from '../../../../src/daemon/inventory-calls.ts';
import { CallerScope } from '../../../../src/manager/access/caller-scope.ts';
import { operationView, redactedOperation } from '../../../../src/manager/api/volumes/views.ts';
import { type Caller, LOCAL_ADMIN } from '../../../../src/model/access/caller.ts';
import { NEW_META, STACK_LABEL } from '../../../../src/model/meta.ts';
import { unknownMethodError } from '../../../../src/model/unsupported.ts';
import { progressText } from '../../../../src/presentation/volumes.ts';
import { reportVolumes } from '../../../../src/worker/runtime/process/volumes.ts';
import { aNode } from '../../../support/fixtures/builders.ts';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';
import { aConnection } from '../../../support/fixtures/manager.ts';

const HOUR_MS = 3_600_000;
const KEPT = 'shop_data.kept-20260131-120000';
const as = (role, stacks): Caller => ({ name: 'ann', via: 'token', from: '127.0.0.1', role, stacks });
const [SHOP, VIEWER] = [as('deployer', ['shop']), as('viewer', null)];

async function site(t: TestContext) {
  const cli = await ManagedCli.start(t);
  const dataDir = mkdtempSync(join(tmpdir(), 'swarmd-volumes-'));
  t.after(() => rmSync(dataDir, { recursive: true }));
  const { log, nodeId, connections } = cli.node;
  const { store } = log;
  cli.api.nowMs = log.nowMs;
  const create = (table, object) =>
    log.apply([{ kind: 'create', table, object: { meta: NEW_META, ...object } }]);
  const patch = (table, id, over) => {
    const stored = store.get(table, id);
    log.apply([{ kind: 'update', table, object: { ...stored, ...over }, expect: stored.meta.version }]);
  };
  const describe = (id, over) =>
    patch('node', id, { description: { ...store.get('node', id).description, ...over } });
  const pathOf = (name: string) => join(dataDir, 'volumes', name);
  for (const name of ['shop_data', 'bank_data', 'loose', KEPT, KEPT.replace('shop', 'bank')])
    mkdirSync(pathOf(name), { recursive: true });
  create('node', aNode('far'));
  describe('far', { featureLevel: LEVEL_0_3 });
  describe(nodeId, { featureLevel: LEVEL_0_3, ...(await reportVolumes(dataDir)) });
  const { calls } = withInventoryCalls({ calls: {} } as never, nodeId, { engineHost: null, dataDir });
  const call = async (method, params, options) => {
    const answer = await calls[method](params, options);
    describe(nodeId, await reportVolumes(dataDir));
    return answer;
  };
  const noSteps = () => assert.fail('the node serves no steps');
  connections.set(nodeId, { ...aConnection(null, noSteps), call });
  create('backupTarget', { id: 'offsite', url: '/backups', key: 'secret-key', credentials: {} });
  for (const stack of ['shop', 'bank']) {
    const capture = (hours: number) => ({
      snapshot: 'a'.repeat(64),
      at: log.nowMs - hours * HOUR_MS,
      sizeBytes: 2048,
      operationId: `${stack}${hours}`,
    });
    const copies = [{ ...capture(2), nodeId: 'far', epoch: 1 }];
    const rest = { runtime: 'docker', labels: {}, epoch: 1, backupEpoch: 1, formerNodes: [], failures: {} };
    create('managedVolume', {
      id: stack,
      name: `${stack}_data`,
      stack,
      nodeId,
      hostname: 'vm',
      key: 'secret-key',
      copies,
      ...rest,
    });
    for (const hours of [9, 3])
      create('volumeBackup', {
        id: `${stack}${hours}`,
        volumeId: stack,
        target: 'offsite',
        path: 'p',
        ...capture(hours),
      });
  }
  const run = async (exitCode: number, line: string, caller = LOCAL_ADMIN): Promise<string> => {
    const result = await cli.runAs(caller, ...line.split(' '));
    assert.equal(result.exitCode, exitCode, `${line}: ${result.stdout}${result.stderr}`);
    return result.stdout + result.stderr;
  };
  const mount = async (name: string, volumes: string[], flags = ''): Promise<void> => {
    const mounts = volumes.map((one) => `--mount src=${one},dst=/${one.replace(/\W/g, '')}`).join(' ');
    await run(
      0,
      `service create -d --no-resolve-image --name ${name} -l ${STACK_LABEL}=shop ${mounts}${flags} pg`,
    );
    cli.node.plan();
    const status = { state: 'running', at: log.nowMs, message: '', error: '' } as const;
    log.apply(Array.from(store.all('task'), ({ id }) => ({ kind: 'report-task', id, nodeId, status })));
  };
  /** One for each poll: a change of the open operation, or a function that runs in the poll's place. */
  const play = (...[step, ...later]): void =>
    void cli.interceptors.set('volume.operation', async (send) => {
      if (later.length > 0) play(...later);
      if (typeof step === 'function') step();
      else
        patch(
          'volumeOperation',
          [...store.all('volumeOperation')].find(({ phase }) => !/done|failed/.test(phase)).id,
          step,
        );
      return await send();
    });
  const loseNode = () =>
    patch('node', nodeId, { status: { ...store.get('node', nodeId).status, state: 'down' } });
  return { cli, store, nodeId, patch, describe, pathOf, run, mount, play, loseNode };
}

test('an anonymous volume that ends with its task is listed, but not among the names for scripts', async (t) => {
  const { run, mount } = await site(t);
  await mount('shop_db', ['shop_data'], ' --mount dst=/rows');
  assert.match(
    await run(0, 'volume ls -f service=shop_db'),
    /^\(anonymous\) +vm +shop_db +unprotected, ends with its task +\/rows$.*mount a named volume/ms,
  );
  for (const flags of ['-q', '--format {{.Name}}', '-f node=far', '-f dangling=true', '-f name=shop'])
    assert.doesNotMatch(await run(0, `volume ls ${flags}`), /anonymous/);
});

test('a volume on a node that is down says so, and gets no advice to back it up', async (t) => {
  const { run, mount, loseNode } = await site(t);
  await mount('shop_db', ['shop_data']);
  loseNode();
  const text = await run(0, 'volume ls');
  assert.match(text, /node down, unprotected.*start the node/s);
  assert.doesNotMatch(text, /is unprotected;/);
});

test('lists show users, ages and kept data, and no key', async (t) => {
  const { run, mount, patch } = await site(t);
  await mount('shop_db', ['shop_data']);
  assert.match(
    await run(0, 'volume ls'),
    /^shop_data +vm +shop_db +2 hours ago +3 hours ago +unprotected\n\S+ +vm +kept data$/m,
  );
  assert.equal(await run(0, 'volume ls -q -f dangling=true -f name=shop'), `${KEPT}\n`);
  assert.equal(await run(0, 'volume ls -q -f node=far'), '');
  patch('volumeBackup', 'shop3', { verified: { at: 1, error: 'pack 12 is short' } });
  assert.equal(await run(0, 'volume ls -f service=shop_db --format {{.LastBackup}}'), '9 hours ago\n');
  assert.match(await run(0, 'volume backups shop_data'), /shop3 .* 2KiB +offsite +damaged\nshop9/);
  const text = await run(0, 'volume inspect shop_data');
  const [{ keptAs, usedBy, copies }] = JSON.parse(text);
  assert.deepEqual([keptAs, usedBy, copies[0].hostname], [[KEPT], ['shop_db'], 'far']);
  assert.match(text, /pack 12 is short/);
  assert.doesNotMatch(text, /secret-key/);
  assert.match(await run(1, 'volume inspect shop_dta'), /not found.*shop_data/s);
});

test("a former owner's data is marked until it is set aside", async (t) => {
  const { run, patch, nodeId } = await site(t);
  patch('managedVolume', 'shop', { nodeId: 'far', formerNodes: [nodeId] });
  assert.match(await run(0, 'volume ls'), /shop_data +far .* ago\nshop_data +vm +not current\n/);
});

test("progress is a share, and names no neighbour's service", async (t) => {
  const { run, store } = await site(t);
  await run(0, `service create -d --no-resolve-image --name bank_db -l ${STACK_LABEL}=bank pg`);
  await run(0, 'volume restore -d shop_data');
  const [operation] = store.all('volumeOperation');
  const progress = { activity: 'waiting for bank_db', doneBytes: 1, totalBytes: 3 };
  const shown = redactedOperation(new CallerScope(SHOP, store), {
    ...operationView(store, operation),
    progress,
  });
  assert.equal(progressText(shown), 'waiting for [hidden]: 33%');
  assert.match(progressText({ ...shown, progress: { ...progress, doneBytes: 5 } }), /: 100%$/);
});

test('rm refuses what is in use, says what stays, and leaves backups restorable', async (t) => {
  const { run, mount, store, pathOf, nodeId, describe } = await site(t);
  await mount('shop_db', ['bank_data']);
  assert.match(await run(1, 'volume rm bank_data'), /service shop_db mounts it/);
  await run(0, 'volume verify -d shop_data');
  assert.match(await run(1, 'volume rm shop_data'), /has not ended/);
  await run(0, 'volume cancel shop_data');
  symlinkSync(pathOf('bank_data'), pathOf('shop_data/link'));
  assert.deepEqual((await run(0, 'volume rm shop_data')).trim().split('\n'), [
    'Deleted volume shop_data on vm',
    'Deleted its standby copy on far',
    'Keeping 2 backups at offsite, for "swarmd volume restore shop_data --backup shop3", until "swarmd volume rm shop_data --leftovers backups"',
    `Keeping its earlier data, as volume ${KEPT}`,
  ]);
  assert.deepEqual(['shop_data', 'bank_data', KEPT].map(pathOf).map(existsSync), [false, true, true]);
  assert.deepEqual(store.get('managedVolume', 'shop').scratchNodes, [nodeId, 'far']);
  assert.match(await run(0, 'volume ls', SHOP), /shop_data +vm +3 hours ago +only backups/);
  assert.match(await run(1, 'volume rm shop_data'), /already deleted/);
  assert.match(await run(0, 'volume restore -d shop_data', SHOP), /backup shop3/);

  describe('far', { volumes: { engineId: 'far', local: ['loose'], other: [] } });
  assert.match(await run(1, 'volume rm loose'), /choose one with --node: far/);
  assert.match(await run(1, 'volume rm loose --node far'), /not connected/);
  assert.match(await run(0, 'volume rm loose --node vm'), /Keeping .* on 1 other node/);
  assert.equal(existsSync(pathOf('loose')), false);
});

test("rm waits for a removed service's process", async (t) => {
  const { run, mount, pathOf, describe, nodeId } = await site(t);
  describe(nodeId, { runtimes: ['process'] });
  await mount('shop_db', ['loose'], ' --runtime process');
  await run(0, 'service rm shop_db');
  assert.match(await run(1, 'volume rm loose'), /a former task still has it/);
  assert.ok(existsSync(pathOf('loose')));
});

test('a wait outlasts an election, prints each note once, and reports the end', async (t) => {
  const { cli, run, play, store } = await site(t);
  const election = () => {
    throw new SwarmdError('NO_LEADER', 'no leader');
  };
  cli.interceptors.set('volume.restore', async (send) => {
    await send();
    throw new SwarmdError('OUTCOME_UNKNOWN', 'leadership was lost');
  });
  play(election, { phase: 'working', notes: ['kept as\nx'] }, election, { phase: 'done' });
  const output = await run(0, 'volume restore shop_data --at 4h', SHOP);
  assert.match(output, /backup shop9 at offsite.*\nRestore of shop_data on vm is done\n$/s);
  assert.equal(output.match(/kept as.+x/g).length, 1);
  assert.equal(store.count('volumeOperation'), 1);

  play({ phase: 'failed', error: 'the hook printed hunter2' });
  assert.match(
    await run(1, 'volume backup shop_data --to offsite'),
    /backup of shop_data on vm failed: the hook/,
  );
  assert.match(await run(0, 'volume inspect shop_data', SHOP), /hunter2/);
  assert.doesNotMatch(await run(0, 'volume inspect shop_data', VIEWER), /hunter2/);

  play(() => cli.interrupt.abort());
  assert.match(
    await run(130, 'volume move shop_data far --node vm'),
    /from vm to far continues .* volume cancel shop_data --node vm/,
  );
});

test('a failover states its loss and its risk before it starts', async (t) => {
  const { run, mount, loseNode, store } = await site(t);
  await mount('shop_db', ['shop_data']);
  loseNode();
  assert.match(await run(0, 'volume failover shop_data --dry-run'), /2h.* old.*shop_db may still run on vm/s);
  assert.equal(store.count('volumeOperation'), 0);
});

test('each operation is audited, and only its role starts or cancels it', async (t) => {
  const { run, loseNode } = await site(t);
  for (const words of ['backup --to offsite', 'verify', 'restore', 'move far', 'failover']) {
    const [verb, ...rest] = words.split(' ');
    const line = ['volume', verb, '-d', 'shop_data', ...rest].join(' ');
    const [denied, allowed] = /move|failover/.test(verb) ? [SHOP, as('operator', null)] : [VIEWER, SHOP];
    if (verb === 'failover') loseNode();
    for (const one of [line, 'volume cancel shop_data']) {
      assert.match(await run(1, one, denied), /may not/);
      await run(0, one, allowed);
    }
    assert.match(
      await run(0, 'audit'),
      new RegExp(`ann .*volume.${verb} .*shop_data.*\n.*volume.cancel .*shop_data`),
    );
  }
});

test("another stack's volume is hidden, and needs a grant as a source, a name or a companion", async (t) => {
  const { run, mount, store } = await site(t);
  assert.equal(await run(0, 'volume ls -q', SHOP), `shop_data\n${KEPT}\n`);
  for (const verb of ['inspect', 'backups', 'backup', 'verify', 'restore', 'cancel'])
    assert.equal(
      (await run(1, `volume ${verb} bank_data`, SHOP)).replaceAll('bank_data', 'bonk_data'),
      await run(1, `volume ${verb} bonk_data`, SHOP),
    );
  assert.match(await run(1, 'volume restore shop_data --backup bank3', SHOP), /no such backup/);
  assert.match(await run(1, 'volume restore shop_data --as bank_new', SHOP), /grant volume=bank_new/);
  assert.match(await run(1, 'volume restore shop_data --as shop_../x', SHOP), /must start with a letter/);
  assert.match(await run(1, 'volume restore bank_data --as shop_new', SHOP), /grant volume=bank_data/);
  await mount('shop_db', ['shop_data', 'bank_data']);
  assert.match(await run(1, 'volume backup shop_data --to offsite', SHOP), /a volume of another stack/);
  assert.equal(store.count('volumeOperation'), 0);
  await run(0, 'grant add shop volume=bank_data');
  await run(0, 'volume restore -d bank_data --as shop_new', SHOP);
  await run(0, 'volume backup -d shop_data --to offsite', SHOP);
  assert.doesNotMatch(await run(0, 'volume ls', as('deployer', ['bank'])), /shop/);
});

test("a locked service's data is not restored, copied or mounted as kept data without a grant", async (t) => {
  const { run, mount } = await site(t);
  await mount('shop_db', ['shop_data'], ' --cap-add SYS_ADMIN');
  for (const line of [
    'volume restore shop_data',
    'volume restore shop_data --as shop_new',
    `service create -d --no-resolve-image --name shop_x -l ${STACK_LABEL}=shop --mount src=${KEPT},dst=/d pg`,
  ])
    assert.match(await run(1, line, SHOP), /needs volume=shop_data/);
  await run(0, 'volume backup -d shop_data --to offsite', SHOP);
});

test("a failed cleanup is listed, and a drained node does not give viewers a move's error", async (t) => {
  const { run, mount, patch, store } = await site(t);
  await mount('shop_db', ['shop_data']);
  const { id, nodeId } = store.all('managedVolume').find(({ name }) => name === 'shop_data');
  const failure = { at: 0, message: 'cannot read hunter2' };
  patch('managedVolume', id, { failures: { move: failure, cleanup: failure } });
  patch('node', nodeId, {
    spec: { ...store.get('node', nodeId).spec, availability: 'drain', moveVolumes: true },
  });
  assert.match(await run(0, 'volume ls'), /shop_data .*cleanup failing/);
  assert.match(await run(0, 'node inspect vm'), /hunter2/);
  assert.doesNotMatch(await run(0, 'node inspect vm', VIEWER), /hunter2/);
});

test('no template or repeated suffix reaches kept data that its plain name would not', async (t) => {
  const { run, mount } = await site(t);
  const create = (stack: string, source: string) =>
    `service create -d --no-resolve-image --name ${stack}_x -l ${STACK_LABEL}=${stack} --mount src=${source},dst=/d pg`;
  const time = '.kept-20260131-120000';
  await mount('shop_db', ['shop_data', 'shop_eu_data', `shop_old${time}`], ' --cap-add SYS_ADMIN');
  for (const suffix of [
    '.kept-20260131-12000{{.Task.Slot}}',
    '.kept-{{.Task.Slot}}0260131-120000',
    '.{{.Service.Labels.rest}}',
    '.ke{{.Service.Labels.rest}}',
    `${time}{{.Service.Labels.rest}}`,
    `${time}.kept-{{.Service.Labels.rest}}`,
    time + time,
  ]) {
    assert.match(await run(1, create('shop', `shop_data${suffix}`), SHOP), /needs volume=shop_data \(/);
    assert.match(
      await run(1, create('shop_eu', `shop_eu_data${suffix}`), as('deployer', ['shop_eu'])),
      /another stack has used shop_eu_data\)/,
    );
  }
  assert.match(await run(1, create('shop', `shop_old${time}`), SHOP), /needs volume=shop_old \(/);
  await run(0, create('shop', 'shop_data.{{.Task.Slot}}'), SHOP);
});

test('rm ends a scheduled backup, unless it is refused', async (t) => {
  const { run, mount, store, patch, pathOf } = await site(t);
  await mount('shop_db', ['shop_data']);
  await run(0, 'volume backup -d shop_data --to offsite');
  const [{ id }] = store.all('volumeOperation');
  patch('volumeOperation', id, { cause: 'policy', phase: 'working' });
  await run(1, 'volume rm shop_data');
  assert.equal(store.get('volumeOperation', id).phase, 'working');
  await run(0, 'service rm shop_db');
  await run(0, 'volume rm shop_data');
  assert.match(store.get('volumeOperation', id).error, /cancelled by the removal/);
  assert.equal(existsSync(pathOf('shop_data')), false);
});

test('rm also ends a backup that begins while it ends another', async (t) => {
  const { cli, run, mount, store, patch, pathOf } = await site(t);
  await mount('shop_db', ['shop_data']);
  await run(0, 'volume backup -d shop_data --to offsite');
  const [{ id }] = store.all('volumeOperation');
  patch('volumeOperation', id, { cause: 'policy', phase: 'working' });
  const open = store.get('volumeOperation', id);
  await run(0, 'service rm shop_db');
  const { log } = cli.node;
  const apply = log.apply.bind(log);
  t.mock.method(log, 'apply', (...args) => {
    const result = apply(...args);
    if (store.get('volumeOperation', id).error && store.get('volumeOperation', 'next') === undefined)
      apply([{ kind: 'create', table: 'volumeOperation', object: { ...open, id: 'next' } }]);
    return result;
  });
  await run(0, 'volume rm shop_data');
  assert.match(store.get('volumeOperation', 'next').error, /cancelled by the removal/);
  assert.equal(existsSync(pathOf('shop_data')), false);
});

test("rm deletes a former slot's volume, but none that a slot is about to need", async (t) => {
  const { cli, run, mount, pathOf, describe, nodeId } = await site(t);
  const local = ['d-1', 'd-2'];
  for (const name of local) mkdirSync(pathOf(name));
  describe(nodeId, { volumes: { engineId: '', local, other: [] } });
  await mount('shop_db', ['d-{{.Task.Slot}}']);
  await run(0, 'service scale -d shop_db=2');
  assert.match(await run(1, 'volume rm d-2'), /shop_db mounts it/);
  cli.node.plan();
  assert.match(await run(1, 'volume rm d-2'), /shop_db mounts it/);
  await run(0, 'service scale -d shop_db=1');
  cli.node.plan();
  assert.match(await run(1, 'volume rm d-1'), /shop_db mounts it/);
  await run(0, 'volume rm d-2');
  await run(0, 'service scale -d shop_db=0');
  cli.node.plan();
  assert.match(await run(1, 'volume rm d-1'), /shop_db mounts it/);
  assert.deepEqual(local.map(pathOf).map(existsSync), [true, false]);
});

test("rm deletes an unused local volume once the task runs on another node's", async (t) => {
  const { cli, run, mount, store, pathOf, describe, nodeId } = await site(t);
  const volumes = { engineId: 'far', local: ['loose'], other: [] };
  describe('far', { volumes });
  await mount('shop_db', ['loose'], ' --constraint node.id==far');
  const remove = 'volume rm loose --node vm';
  assert.match(await run(1, remove), /shop_db mounts it/);
  const [{ id, status }] = store.all('task');
  cli.node.log.apply([
    { kind: 'report-task', id, nodeId: 'far' as never, status: { ...status, state: 'running' } },
  ]);
  assert.match(await run(1, 'volume rm loose --node far'), /shop_db mounts it/);
  describe(nodeId, { volumes: { engineId: 'vm', local: [], other: ['loose'] } });
  assert.match(await run(1, remove), /shop_db mounts it/);
  describe(nodeId, { volumes: { ...volumes, engineId: 'vm' } });
  await run(0, remove);
  assert.equal(existsSync(pathOf('loose')), false);
});

test('the commands that keep data say what deletes it', async (t) => {
  const { run, mount, loseNode } = await site(t);
  const note = /docker volume prune --all/;
  await mount('shop_db', ['shop_data']);
  assert.match(await run(0, 'volume restore --dry-run shop_data', SHOP), note);
  assert.match(await run(0, 'volume move --dry-run shop_data far'), note);
  assert.doesNotMatch(await run(0, 'volume restore --dry-run shop_data --as shop_new'), note);
  assert.doesNotMatch(await run(0, 'volume backup --dry-run shop_data --to offsite'), note);
  assert.match(await run(0, 'node update --availability drain --move-volumes vm'), note);
  loseNode();
  assert.match(await run(0, 'volume failover -d shop_data'), note);
});

test('a drain that waits ends by saying where the volumes went', async (t) => {
  const { cli, store, run, mount, patch } = await site(t);
  await mount('shop_db', ['shop_data']);
  await run(0, 'volume move -d shop_data far');
  const intercept = (): void => {
    cli.interceptors.set('task.list', () => {
      intercept();
      for (const { id } of store.all('volumeOperation')) patch('volumeOperation', id, { phase: 'done' });
      cli.interceptors.set('node.inspect', async (send) => ({ ...(await send()), volumesLeft: [] }));
      return Promise.resolve([]);
    });
  };
  intercept();
  assert.match(
    await run(0, 'node update --availability drain --move-volumes --wait vm'),
    /Move of shop_data from vm to far is done\n$/,
  );
});

test('a lost volume is listed with the failure of its restore', async (t) => {
  const { run, patch } = await site(t);
  patch('managedVolume', 'shop', { failures: { restore: { at: 0, message: 'no such target' } } });
  assert.doesNotMatch(await run(0, 'volume ls'), /restore failed/);
  patch('managedVolume', 'shop', { nodeId: 'removed' });
  assert.match(await run(0, 'volume ls'), /shop_data .*restore failed/);
});

test('what abandoned data leaves is listed, and goes without touching its successor', async (t) => {
  const { run, mount, patch, store, pathOf, nodeId } = await site(t);
  const remove = 'volume rm shop_data --leftovers';
  await mount('shop_db', ['shop_data']);
  assert.match(await run(1, `${remove} backups`), /no backups of removed/);
  patch('managedVolume', 'bank', { name: 'shop_data', stack: 'shop', removed: true });
  await run(0, 'volume restore -d shop_data --backup bank3');
  assert.match(await run(1, `${remove} backups`), /an operation is reading/);
  await run(0, 'volume cancel shop_data');
  const live = store.get('managedVolume', 'shop');
  assert.match(
    await run(0, `${remove} backups`),
    /Forgot the backups in p at offsite; .* no other cluster uses it/,
  );
  assert.deepEqual(
    store
      .all('volumeBackup')
      .map(({ id }) => id)
      .sort(),
    ['shop3', 'shop9'],
  );
  assert.match(await run(0, 'volume ls'), /shop_data .*leftover copies/);
  assert.equal(await run(0, `${remove} copies`), 'Deleted the leftover copy on far\n');
  assert.doesNotMatch(await run(0, 'volume ls'), /leftover/);
  assert.deepEqual(store.get('managedVolume', 'bank').scratchNodes, [nodeId, 'far']);
  assert.deepEqual([store.get('managedVolume', 'shop'), existsSync(pathOf('shop_data'))], [live, true]);
});

test('an anonymous volume is not current where its slot no longer runs', async (t) => {
  const { run, mount, store, describe, nodeId } = await site(t);
  await mount('shop_db', ['shop_data'], ` --constraint node.id==${nodeId}`);
  const local = [`swarmd-anonymous-${store.all('service')[0].id}-1-0123456789ab`];
  for (const id of [nodeId, 'far']) describe(id, { volumes: { engineId: id, local, other: [] } });
  assert.match(
    await run(0, `volume ls -f name=${local[0]}`),
    /far +shop_db +not current\n.* vm +shop_db +unprotected\n/,
  );
});

test('the anonymous volume that a failed move would return to is neither outdated nor deletable', async (t) => {
  const { cli, run, mount, store, describe, nodeId } = await site(t);
  await mount('shop_db', ['loose'], ' -l swarmd.project=true --constraint node.id==far');
  const [{ id, status, serviceId }] = store.all('task');
  const prefix = `swarmd-anonymous-${serviceId}-1`;
  const user = { taskId: 'old', service: 'shop_db', slot: 1, createdAt: 0, constraints: [] };
  const meta = { version: 0, createdAt: 0, updatedAt: 0 };
  for (const one of [nodeId, 'far'])
    describe(one, { volumes: { engineId: one, local: [`${prefix}-ab`], other: [] } });
  cli.node.log.apply([
    { kind: 'create', table: 'volume', object: { id: prefix, meta, nodeId, name: prefix, user } },
    { kind: 'report-task', id, nodeId: 'far', status: { ...status, state: 'running' } },
  ]);
  assert.match(await run(0, `volume ls -f name=${prefix}`), /far +shop_db +unprotected\n.* vm +shop_db\n/);
  assert.match(await run(1, `volume rm ${prefix}-ab --node vm`), /shop_db mounts it/);
});

test('an older daemon is named as the cause', async (t) => {
  const { cli, run } = await site(t);
  for (const verb of ['backup', 'cancel'] as const) {
    cli.interceptors.set(`volume.${verb}`, () => Promise.reject(unknownMethodError(`volume.${verb}`)));
    assert.match(await run(1, `volume ${verb} shop_data`), /too old .* upgrade the managers/);
  }
});

test('a restore is done once its tasks run again, or names those that do not', async (t) => {
  const { cli, run, mount, play, patch, store } = await site(t);
  await mount('shop_db', ['shop_data']);
  const [{ id, status }] = store.all('task');
  patch('task', id, { status: { ...status, state: 'preparing', error: 'no space left' } });
  play({ phase: 'done' });
  assert.match(
    await run(0, 'volume restore shop_data', SHOP),
    /warning: shop_db does not run yet: no space left/,
  );

  cli.interceptors.set('task.list', (send) => send().finally(() => patch('task', id, { status })));
  play({ phase: 'done' });
  assert.match(await run(0, 'volume restore shop_data'), /waiting for shop_db to start\n.* is done\n$/);

  const waiting = {
    ...store.get('task', id),
    id: 'next',
    desiredState: 'ready',
    status: { ...status, state: 'preparing' },
  };
  cli.interceptors.set('task.list', async (send) => [...(await send()), waiting]);
  play({ phase: 'done' });
  assert.doesNotMatch(await run(0, 'volume restore shop_data'), /does not run yet|waiting for shop_db/);
});

test('node rm names the data that stays on the machine, also if no service uses it', async (t) => {
  const { run, mount, patch, describe, nodeId } = await site(t);
  await mount('shop_db', ['shop_data']);
  patch('managedVolume', 'shop', { formerNodes: ['far'] });
  describe('far', { volumes: { engineId: 'far', local: ['shop_data', KEPT, 'old'], other: ['nfs'] } });
  assert.match(
    await run(0, 'node rm -f far'),
    /or unused volumes: old, shop_data, shop_data\.kept-[\d-]+\. Copy/,
  );
  patch('node', nodeId, { manager: undefined });
  const own = await run(0, 'node rm -f vm');
  assert.match(own, /or unused volumes: bank_data, \S+ loose, shop_data\.kept.*volume shop_data of shop_db/s);
});

test('a terminal says that a size is unknown', async (t) => {
  const { cli, run } = await site(t);
  cli.isTty = true;
  assert.match(await run(0, 'volume ls'), /^loose +vm +unknown/m);
});
