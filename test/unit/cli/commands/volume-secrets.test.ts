/** A password, and the volume that outlasts its workload or its Secret. */
import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';
import { test, type TestContext } from 'node:test';
import { secretIdsOf } from '../../../../src/model/file-references.ts';
import type { VolumeId } from '../../../../src/model/ids.ts';
import { NEW_META } from '../../../../src/model/meta.ts';
import { readManifests } from '../../../../src/stacks/formats/detect.ts';
import { loadManifests } from '../../../../src/stacks/formats/load.ts';
import { object, podSpec, workload } from '../../../support/fixtures/kubernetes.ts';
import { startManifestCli, textOf } from '../../../support/fixtures/manifest-cli.ts';

const HELM = { labels: { 'app.kubernetes.io/managed-by': 'Helm' } };
const login = (password: string, name = 'login', metadata: object = HELM) =>
  object('Secret', name, { stringData: { password } }, metadata);
const database = (name = 'login') =>
  workload(
    'StatefulSet',
    'db',
    { serviceName: 'db', volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: {} }] },
    podSpec({
      volumeMounts: [{ name: 'data', mountPath: '/data' }],
      env: [{ name: 'PW', valueFrom: { secretKeyRef: { name, key: 'password' } } }],
    }),
  );
const chart = (password: string, name = 'login') => [login(password, name), database(name)];
const web = workload('Deployment', 'web');

async function start(t: TestContext) {
  const site = await startManifestCli(t);
  const { log, nodeId } = site.cli.node;
  const id = 'shop_data-db-0' as VolumeId;
  const deleteData = () => log.apply([{ kind: 'delete', table: 'volume', id, expect: null }]);
  return {
    ...site,
    deleteData,
    writeData() {
      deleteData();
      log.apply([{ kind: 'create', table: 'volume', object: { id, meta: NEW_META, nodeId } }]);
    },
    password: () =>
      secretIdsOf(site.service('shop_db').spec.task)
        .map((one) => Buffer.from(site.store.get('secret', one)?.spec.data ?? '', 'base64').toString())
        .join(),
  };
}

const LOST =
  /warning: the data of shop_db in shop_data-db-N is kept, but its secrets go: shop_login\.password/;
const UNKNOWN = /shop_db gets the data that is left in shop_data-db-N, .* shop_login\.password are not known/;

test('`stack rm` says that the password goes, and the next deployment that it meets the data', async (t) => {
  const { deploy, run, writeData } = await start(t);
  assert.doesNotMatch((await deploy(chart('first-one'))).stderr, UNKNOWN);
  writeData();
  assert.match((await run('stack rm shop')).stderr, LOST);
  assert.match((await deploy(chart('second-one'), '--dry-run shop')).stderr, UNKNOWN);
  assert.match((await deploy(chart('second-one'))).stderr, UNKNOWN);
  assert.doesNotMatch((await deploy(chart('second-one'))).stderr, UNKNOWN);
});

test('the same holds for a stack of 0.2.0, for a Secret that comes later, and for the API', async (t) => {
  const { deploy, deployTranslated, put, run, writeData } = await start(t);
  const files = readManifests([{ file: 'old.yaml', text: textOf(chart('first-one')) }]) ?? assert.fail();
  await deployTranslated(loadManifests(files, 'shop', undefined, 7));
  writeData();
  assert.match((await run('stack rm shop')).stderr, LOST);
  await deploy([database()]);
  assert.match((await deploy([login('second-one')])).stderr, UNKNOWN);
  await run('stack rm shop');
  await put(login('third-one'), 'shop', 'create');
  assert.match((await put(database(), 'shop', 'create')).warnings.join(), UNKNOWN);
});

test('without data nothing is said, and nothing is kept', async (t) => {
  const { deploy, run, writeData, deleteData, password } = await start(t);
  await deploy(chart('first-one'));
  writeData();
  await deploy([web], '--prune shop');
  deleteData();
  assert.doesNotMatch((await deploy(chart('second-one'))).stderr, /password|PW/);
  assert.equal(password(), 'second-one');
  assert.equal((await run('stack rm shop')).stderr, '');
});

for (const [name, warning, value] of [
  ['login', /"password" keeps its deployed value/, 'first-one'],
  ['renamed', /shop_db gets another value for PW/, 'second-one'],
] as const) {
  test(`a pruned workload that returns to its data keeps its password, or is warned of: Secret ${name}`, async (t) => {
    const { deploy, writeData, password } = await start(t);
    await deploy([web, ...chart('first-one')]);
    writeData();
    await deploy([web], '--prune shop');
    await deploy([web], '--prune shop');
    assert.match((await deploy(chart('second-one', name))).stderr, warning);
    assert.equal(password(), value);
  });
}

test('`stack rm` also names the password of a pruned workload', async (t) => {
  const { deploy, run, writeData } = await start(t);
  await deploy([web, ...chart('first-one')]);
  writeData();
  await deploy([web], '--prune shop');
  assert.match((await run('stack rm shop')).stderr, LOST);
});

// Its deployer may have no right to the former one.
test('a Secret of another name is warned of, and never gets the value of the former one', async (t) => {
  const { deploy, password } = await start(t);
  await deploy(chart('first-one'));
  const { stderr } = await deploy(chart('third-one', 'c'), '--prune shop');
  assert.match(stderr, /shop_db gets another value for PW, but may have the old one in shop_data-db-N/);
  assert.equal(password(), 'third-one');
});

test('a change to another Secret is warned of, and leaves that Secret as it is given', async (t) => {
  const { deploy, password } = await start(t);
  await deploy(chart('first-one'));
  const { stderr } = await deploy([login('first-one'), ...chart('second-one', 'other')]);
  assert.match(stderr, /shop_db gets another value for PW/);
  assert.equal(password(), 'second-one');
});

test('a rollback to another password says so', async (t) => {
  const { deploy, run, password } = await start(t);
  await deploy(chart('first-one'));
  await deploy(chart('second-one'), '--change-secret login shop');
  const { stderr } = await run('stack rollback --detach shop');
  assert.match(stderr, /warning: shop_db gets another value for PW/);
  assert.doesNotMatch(stderr, /first-one|second-one/);
  assert.equal(password(), 'first-one');
});
