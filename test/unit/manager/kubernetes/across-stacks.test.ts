/** Files that are deployed as several stacks into one namespace. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { offerOf } from '../../../../src/manager/state/reach-index.ts';
import { object, podSpec, workload } from '../../../support/fixtures/kubernetes.ts';
import { deployerOf, KubernetesCluster } from '../../../support/fixtures/kubernetes-cluster.ts';
import { startManifestCli } from '../../../support/fixtures/manifest-cli.ts';

const app = (name: string, host = 'none') =>
  workload('Deployment', name, {}, podSpec({ env: [{ name: 'HOST', value: host }] }));
const service = (port: number) =>
  object('Service', 'db', { spec: { selector: { app: 'db' }, ports: [{ port }] } });
const closed = object('NetworkPolicy', 'closed', {
  apiVersion: 'networking.k8s.io/v1',
  spec: { podSelector: {} },
});

test('a deployment says where a policy misses the pods of another stack, in either order', async (t) => {
  const { deploy } = await startManifestCli(t);
  await deploy([app('web')], 'web');
  assert.match(
    (await deploy([app('db'), closed], 'db')).stderr,
    /does not apply to the pods that stack web has/,
  );
  assert.match((await deploy([app('job')], 'job')).stderr, /NetworkPolicy closed of stack db does not apply/);
  await deploy([closed], 'web');
  assert.doesNotMatch((await deploy([app('job'), closed], 'job')).stderr, /does not apply/);
});

test('a deployment names the grant that a bare name needs', async (t) => {
  const { deploy, run } = await startManifestCli(t);
  await deploy([app('db'), service(80)], 'db');
  assert.doesNotMatch((await deploy([app('web', 'db')], 'web')).stderr, /resolve/);
  await run('grant rm web reach=*');
  assert.match((await deploy([app('web', 'db:80')], 'web')).stderr, /swarmd grant add web reach=db/);
});

test("a deployer's stacks keep its Service in a foreign namespace after an admin has edited it", async () => {
  const cluster = new KubernetesCluster();
  const deployer = deployerOf('team-*');
  const documents = [app('db'), service(80)].map((document) => ({ document, file: '-', lines: 1 }));
  const target = { stack: 'team-db', definition: null, revision: null, prune: false, digest: null };
  await cluster.as(deployer, 'stack.apply', { ...target, manifests: { documents } });
  await cluster.put({ ...service(81), metadata: { name: 'db', namespace: 'default' } });
  const stored = cluster.store.get('kubernetesObject', 'team-db/default/Service/db') ?? assert.fail();
  assert.match(stored.json, /81/);
  assert.deepEqual(offerOf(stored).onlyTo, ['team-*']);
});
