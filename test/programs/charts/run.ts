/**
 * `npm run test:slow -- charts [CHART-DIRECTORY...]`: real Helm 4 against three managers. Two releases with
 * PostgreSQL keep their data and password. Each named chart, with its dependencies in place, goes through its
 * life with stand-ins. A chart that needs values has them in `values-test.yaml`.
 */
import assert from 'node:assert/strict';
import { existsSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { after, before, test } from 'node:test';
import { type EngineNode, startEngineCluster } from '../../e2e/lib/engine-cluster.ts';
import { makeTestBed, type TestBed } from '../../e2e/lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from '../../e2e/lib/images.ts';
import { missingFor, thisMachine } from '../../support/needs.ts';
import { makePostgresImage } from '../../support/postgres-image.ts';
import { waitFor } from '../../support/wait.ts';

const PATIENT = { timeoutMs: 300_000, everyMs: 500 };
const WAIT = ['--wait', '--timeout', '4m'];

let bed: TestBed;
let nodes: EngineNode[];

/** Runs kubectl or Helm on the outside client, against the node, and prints its warnings. */
async function client({ host }: EngineNode, ...argv: string[]): Promise<string> {
  const env = {
    KUBECONFIG: join(host.directory, 'kubeconfig'),
    HOME: bed.directory,
    HELM_PLUGINS: import.meta.dirname,
    NODE: process.execPath,
    STAND_IN_IMAGE: BUSYBOX_IMAGE,
  };
  const { code, stdout, stderr } = await bed.client.exec(argv, { env, timeoutMs: PATIENT.timeoutMs });
  const command = argv.slice(0, 4).join(' ');
  assert.equal(code, 0, `${command}: ${stderr}`);
  for (const line of stderr.split('\n')) if (/warn/i.test(line)) console.log(`${command}: ${line}`);
  return stdout;
}

before(async () => {
  const needs = ['hosts', 'postgres', 'kubectl', 'helm'] as const;
  assert.deepEqual(
    needs.flatMap((need) => missingFor(need, thisMachine)),
    [],
    'this machine lacks what the test needs',
  );
  bed = await makeTestBed({ hosts: 3 });
  nodes = await startEngineCluster(
    bed.hosts,
    bed.hosts.map(({ address }) => ({ role: 'manager', flags: ['--kube-api-addr', `${address}:6443`] })),
  );
  for (const { host, daemon, engine } of nodes) {
    writeFileSync(join(host.directory, 'kubeconfig'), await daemon.run('kubeconfig'), { mode: 0o600 });
    await Promise.all([makeBusyboxImage(engine), makePostgresImage(engine, 'debian/postgresql:15')]);
  }
});
after(() => bed.remove());

for (const directory of process.argv.slice(2))
  test(`${basename(directory)}: install, upgrade, rollback and uninstall`, async (t) => {
    const namespace = basename(directory);
    const run = (program: string, ...args: string[]) =>
      client(nodes[0] as EngineNode, program, '-n', namespace, ...args);
    const values = [resolve(directory, 'values-test.yaml')]
      .filter(existsSync)
      .map((one) => `--values=${one}`);
    const chart = ['r', resolve(directory), ...values, '--post-renderer', 'stand-ins', ...WAIT];
    const secrets = () =>
      run('kubectl', 'get', 'secrets', '-l', 'owner!=helm', '-o', 'jsonpath={.items[*].data}');
    // Helm leaves the Jobs of hooks behind.
    const pods = async (): Promise<{ metadata: { annotations?: { round?: string } } }[]> =>
      JSON.parse(
        await run('kubectl', 'get', 'pods', '--field-selector=status.phase!=Succeeded', '-o', 'json'),
      ).items;
    t.after(async () => {
      if (!t.passed) console.log(await run('kubectl', 'get', 'all,pvc,events'));
      await client(nodes[0] as EngineNode, 'kubectl', 'delete', 'namespace', namespace, '--ignore-not-found');
    });

    await run('helm', 'install', '--create-namespace', ...chart);
    const [first, { length }] = [await secrets(), await pods()];
    assert.ok(length > 0);
    // Charts name this value in one of these ways. It replaces the pods.
    const changed = [
      'podAnnotations',
      'primary.podAnnotations',
      'master.podAnnotations',
      'controller.podAnnotations',
    ];
    const isChanged = async () =>
      (await pods()).filter(({ metadata }) => metadata.annotations?.round === 'second').length;
    await run('helm', 'upgrade', ...chart, ...changed.flatMap((key) => ['--set', `${key}.round=second`]));
    const [replaced, kept] = [await isChanged(), (await secrets()) === first];
    assert.ok(replaced > 0, 'the upgrade replaced no pod');
    await run('helm', 'rollback', 'r', ...WAIT);
    await waitFor('the upgraded pods to go', async () => (await isChanged()) === 0, PATIENT);
    await run('helm', 'uninstall', 'r', ...WAIT);
    await waitFor('all pods to go', async () => (await pods()).length === 0, PATIENT);
    t.diagnostic(
      `${length} pods, ${replaced} replaced; ${first === '' ? 'no Secrets' : kept ? 'Secrets kept' : 'Secrets changed'}`,
    );
  });

test('two releases keep their data and password through upgrades and the loss of the leader', async () => {
  let [node] = nodes as [EngineNode];
  const run = (program: string, ...args: string[]) => client(node, program, '-n', 'shop', ...args);
  const release = (name: string) =>
    run('helm', 'upgrade', '--install', name, join(import.meta.dirname, name), ...WAIT);
  const sql = (query: string) =>
    waitFor(query, () => run('kubectl', 'exec', 'deploy/app', '--', 'psql', '-XAtc', query), PATIENT);
  const password = () => run('kubectl', 'get', 'secret', 'db-login', '-o', 'jsonpath={.data.password}');

  await release('database');
  await release('app');
  const first = await password();
  await sql('create table orders as select 1 as n');
  await release('database');
  await sql('insert into orders values (2)');

  const states = await Promise.all(nodes.map(({ daemon }) => daemon.call('info', {})));
  const leader =
    nodes[states.findIndex(({ raft }) => raft?.role === 'leader')] ?? assert.fail('nobody leads');
  await leader.daemon.kill();
  node = nodes.find((one) => one !== leader) as EngineNode;
  assert.equal(await waitFor('a new leader', password, PATIENT), first);
  await release('app');
  await leader.daemon.start('daemon', '--engine-host', `unix://${leader.engine.socketPath}`);
  await release('database');

  assert.equal(await password(), first);
  assert.equal((await sql('select sum(n) from orders')).trim(), '3');
});
