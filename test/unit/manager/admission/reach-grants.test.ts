/** Which Kubernetes stacks reach which: the grants, and what nodes and writers are told. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { checkConfinement } from '../../../../src/manager/admission/confinement.ts';
import { proposalOf } from '../../../../src/manager/admission/proposal.ts';
import { grantActions } from '../../../../src/manager/admission/reach-grants.ts';
import { serviceItem } from '../../../../src/manager/cluster/dispatcher/core/assignments.ts';
import { reachIndex } from '../../../../src/manager/state/reach-index.ts';
import type { Action } from '../../../../src/manager/state/actions.ts';
import { NEW_META } from '../../../../src/model/meta.ts';
import { LOCAL_ADMIN, type Role } from '../../../../src/model/access/caller.ts';
import { parseGrant } from '../../../../src/model/access/grant.ts';
import type { ServiceRecord } from '../../../../src/model/session/messages.ts';
import { aNode } from '../../../support/fixtures/builders.ts';
import { identityCluster } from '../../../support/fixtures/identities.ts';
import { object, podSpec, workload } from '../../../support/fixtures/kubernetes.ts';
import { deployerOf, KubernetesCluster } from '../../../support/fixtures/kubernetes-cluster.ts';

const app = (namespace: string, name = 'web', ...values: string[]) =>
  workload('Deployment', name, {}, podSpec({ args: values, ports: [{ name: 'sql', containerPort: 5432 }] }), {
    namespace,
  });
const service = (namespace: string, name: string) =>
  object('Service', name, { spec: { selector: { app: name }, ports: [{ port: 80 }] } }, { namespace });
const policy = (namespace: string, spec: object) =>
  object('NetworkPolicy', 'rules', { apiVersion: 'networking.k8s.io/v1', spec }, { namespace });
const grantsOf = ({ store }: KubernetesCluster) =>
  Object.fromEntries(store.all('grant').map(({ id, allows }) => [id, allows.join(' ')]));

test('a stack reaches what all of its deployers may deploy, from its first workload until its removal', async () => {
  const cluster = new KubernetesCluster();
  const token = (role: Role, ...stacks: string[]): Action => ({
    kind: 'create',
    table: 'identity',
    object: { id: role, meta: NEW_META, name: role, kind: 'token', role, stacks, expiresAt: null },
  });
  cluster.log.apply([token('deployer', 'team-*', 'blog'), token('viewer', 'ops')]);
  await cluster.call('grant.add', { stack: 'chosen', allows: ['reach=ops', 'gpu'] });
  await cluster.put(object('ConfigMap', 'alone', {}, { namespace: 'idle' }));
  for (const namespace of ['ops', 'team-a', 'chosen']) await cluster.put(app(namespace));
  await cluster.put(app('team-b'), deployerOf('team-b', 'shop'));
  await cluster.put(app('shop'), deployerOf('team-b', 'shop'));
  assert.deepEqual(grantsOf(cluster), {
    ops: 'reach=*',
    'team-a': 'reach=blog reach=team-*',
    'team-b': 'reach=team-b',
    shop: 'reach=shop reach=team-b',
    chosen: 'gpu reach=ops',
  });

  await cluster.call('grant.remove', { stack: 'ops', allows: [] });
  await cluster.put(app('ops', 'second'));
  await cluster.call('stack.remove', { stack: 'chosen' });
  await cluster.as(deployerOf('shop'), 'stack.remove', { stack: 'shop' });
  assert.deepEqual(grantsOf(cluster), {
    'team-a': 'reach=blog reach=team-*',
    'team-b': 'reach=team-b',
    chosen: 'gpu',
  });
});

test('a deployer changes no grant but the reach of its stacks, within its patterns', () => {
  const { store } = new KubernetesCluster();
  const isAllowed = (stack: string, grant: string): boolean =>
    checkConfinement(proposalOf(store, deployerOf('team-*'), grantActions(store, stack, [grant]))) === null;
  assert.equal(isAllowed('team-a', 'reach=team-b*'), true);
  for (const grant of ['reach=*', 'reach=team*', 'reach=ops', 'privileged'])
    assert.equal(isAllowed('team-a', grant), false, grant);
  for (const stack of ['ops', 'team-*']) assert.equal(isAllowed(stack, 'reach=team-a'), false, stack);
  assert.equal(parseGrant('reach=a/b').ok, false);
});

test('a token for a stack that reaches further comes with a warning', async () => {
  const cluster = await identityCluster();
  await cluster.call('grant.add', { stack: 'shop', allows: ['reach=*', 'reach=shop'] });
  const warningsOf = async (name: string, role: 'viewer' | 'deployer', stack: string) =>
    (await cluster.call('identity.create', { name, role, stacks: [stack] })).warnings;
  assert.match(String(await warningsOf('a', 'deployer', 'sh*')), /swarmd grant rm 'shop' 'reach=\*'$/);
  assert.equal(await warningsOf('b', 'viewer', 'shop'), undefined);
  assert.equal(await warningsOf('c', 'deployer', 'blog'), undefined);
});

test('a node joins the networks that its pods reach or are reached from, and no other', async () => {
  const cluster = new KubernetesCluster();
  for (const stack of ['a', 'b', 'c']) await cluster.put(app(stack), deployerOf(stack));
  await cluster.put(object('ConfigMap', 'beside', {}, { namespace: 'compose' }));
  await cluster.deployAs(LOCAL_ADMIN, 'services: {web: {image: app}}', 'compose');
  await cluster.call('grant.add', { stack: 'a', allows: ['reach=b', 'reach=compose'] });
  const { store } = cluster;
  const node = aNode('n', { description: { ...aNode('n').description, networkRung: 'overlay' } });
  const linked = (stack: string): string =>
    store
      .derived(reachIndex)
      .linkedTo(node, [store.byName('network', `${stack}_default`)?.id ?? assert.fail(stack)])
      .map((id) => store.get('network', id)?.spec.name.replace('_default', ''))
      .join();
  assert.deepEqual(['a', 'b', 'c', 'compose'].map(linked), ['a,b', 'a,b', 'c', '']);
});

test('only a stored Service is offered, under the name of its object', async () => {
  const cluster = new KubernetesCluster();
  await cluster.put(app('shop', 'db'));
  await cluster.put(service('shop', 'db'));
  const offerOf = (name: string) =>
    (serviceItem(cluster.store, cluster.service(name)).value as ServiceRecord).offer;
  assert.equal(offerOf('shop_db-svc')?.name, 'db.shop.svc.cluster.local');
  assert.equal(offerOf('shop_db'), undefined);
});

test('a value that names a Service out of reach gets a warning, which reveals nothing to a deployer', async () => {
  const cluster = new KubernetesCluster();
  await cluster.put(app('data', 'db'));
  await cluster.put(service('data', 'db'));
  const deployer = deployerOf('shop');
  const warned = async (value: string, caller = deployer): Promise<string> =>
    (await cluster.put(app('shop', 'web', value), caller)).warnings.join('\n');
  const existing = await warned('postgres://db.data.svc.cluster.local:5432/app');
  assert.match(existing, /db\.data does not resolve in stack shop; .* grant add shop reach=STACK$/);
  assert.equal(await warned('no.data.svc'), existing.replace('db.data', 'no.data'));
  assert.equal(await warned('db.data'), '');
  assert.match(await warned('--host=db.data:5432', LOCAL_ADMIN), /swarmd grant add shop reach=data$/);
  await cluster.call('grant.add', { stack: 'shop', allows: ['reach=data'] });
  assert.equal(await warned('db.data.svc'), '');
  assert.deepEqual((await cluster.put(app('blog', 'web', 'db.data'))).warnings, []);
});

test("a policy's peers follow the workloads and namespaces of other stacks", async () => {
  const cluster = new KubernetesCluster();
  await cluster.put(app('data', 'db'));
  const from = (peer: object, port: number) => ({ from: [peer], ports: [{ port }] });
  const named = { matchLabels: { 'kubernetes.io/metadata.name': 'shop' } };
  await cluster.put(
    policy('data', {
      podSelector: {},
      ingress: [
        from({ namespaceSelector: named, podSelector: { matchLabels: { app: 'web' } } }, 1),
        from({ namespaceSelector: { matchLabels: { team: 'ops' } } }, 2),
        from({ namespaceSelector: {} }, 3),
        from({ podSelector: { matchLabels: { app: 'web' } } }, 4),
      ],
      egress: [{ to: [{ namespaceSelector: named }], ports: [{ port: 'sql' }] }],
    }),
  );
  const nameOf = ({ service = '' }): string => cluster.store.get('service', service)?.spec.name ?? service;
  const rules = (direction: 'ingress' | 'egress'): string[] | undefined =>
    cluster
      .service('data_db')
      .spec.networkPolicy?.[direction]?.map(
        ({ peers = [], ports = [] }) => `${ports[0]?.port} ${peers.map(nameOf).join()}`,
      );
  assert.deepEqual([rules('ingress'), rules('egress')], [['3 *,**'], []]);
  for (const one of [app('shop'), app('shop', 'cron'), app('tools', 'backup')]) await cluster.put(one);
  await cluster.put({
    apiVersion: 'v1',
    kind: 'Namespace',
    metadata: { name: 'tools', labels: { team: 'ops' } },
  });
  await cluster.keep();
  assert.deepEqual(rules('ingress'), ['1 shop_web', '2 tools_backup', '3 *,**']);
  assert.deepEqual(rules('egress')?.sort(), ['5432 shop_cron', '5432 shop_web']);
  await cluster.delete(app('shop'));
  await cluster.keep();
  assert.deepEqual(rules('ingress'), ['2 tools_backup', '3 *,**']);
});
