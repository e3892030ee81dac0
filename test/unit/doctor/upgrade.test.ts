/** The steps of an upgrade that `swarmd doctor` names until they are done. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../src/base/feature-level.ts';
import { upgradeChecks } from '../../../src/compat/api/upgrade-checks.ts';
import { alertKinds, KINDS_OF_0_3 } from '../../../src/model/history/webhook.ts';
import type { Cluster } from '../../../src/model/objects.ts';
import type { ServiceSpec } from '../../../src/model/spec.ts';
import { PROJECT_LABEL } from '../../../src/model/stack/project.ts';
import { readManifests } from '../../../src/stacks/formats/detect.ts';
import { loadManifests } from '../../../src/stacks/formats/load.ts';
import { aCluster, aService, aServiceSpec, aTaskSpec } from '../../support/fixtures/builders.ts';
import { object, podSpec, workload } from '../../support/fixtures/kubernetes.ts';
import { MemoryLog } from '../../support/fixtures/manager.ts';
import { startManifestCli, textOf } from '../../support/fixtures/manifest-cli.ts';

const DONE = ['the upgrade steps that swarmd can check are done'];

/** The messages, after an upgrade from a release that did not record its level. */
function messagesAfterUpgrade(log: MemoryLog): string[] {
  const [stored = assert.fail()] = log.store.all('cluster');
  const { firstLevel: _, ...cluster } = stored;
  log.apply([{ kind: 'update', table: 'cluster', object: cluster, expect: stored.meta.version }]);
  return upgradeChecks(log.store).map(({ message }) => message);
}

function aState(levels: Partial<Cluster> = { firstLevel: LEVEL_0_4, featureLevel: LEVEL_0_5 }) {
  const log = new MemoryLog();
  const add = (table: string, one: object): void =>
    void log.apply([{ kind: 'create', table, object: one } as never]);
  add('cluster', { ...aCluster(), ...levels });
  return {
    add,
    addService: (spec: ServiceSpec) => add('service', aService(spec.name, { spec })),
    messages: () => upgradeChecks(log.store).map(({ message }) => message),
    /** What the first message lists. */
    named: () => upgradeChecks(log.store)[0]?.message.split(': ')[1],
  };
}

function publishing(name: string, publishedPort: number): ServiceSpec {
  const port = { name: '', protocol: 'tcp', targetPort: 80, publishedPort, publishMode: 'ingress' } as const;
  const spec = aServiceSpec(name);
  return { ...spec, endpoint: { ...spec.endpoint, ports: [port] } };
}

/** What a client makes of the file for a cluster of that level. */
function translated(text: string, level: number) {
  return loadManifests(readManifests([{ file: 'app', text }]) ?? assert.fail(), 'shop', undefined, level);
}

test('a step applies to a cluster that began earlier, once its managers are upgraded', () => {
  const messagesAt = (firstLevel: number, featureLevel: number): string => {
    const { addService, messages } = aState({ firstLevel, featureLevel });
    addService(publishing('old', 7954));
    addService(publishing('web', 8080));
    return messages().join();
  };
  assert.match(messagesAt(LEVEL_0_4, LEVEL_0_5), /^services that publish port 7954 .*: old$/);
  assert.equal(messagesAt(LEVEL_0_4, LEVEL_0_4), '');
  assert.equal(messagesAt(LEVEL_0_5, LEVEL_0_5), '');
  assert.deepEqual(aState().messages(), DONE);
});

test('a project with data is named until `up` has recorded its directory', () => {
  const { add, addService, named } = aState();
  const addProject = (stack: string, record: object, mounts: object[], isProject = true): void => {
    const labels = { 'com.docker.stack.namespace': stack, [PROJECT_LABEL]: String(isProject) };
    const task = aTaskSpec({ container: { ...aTaskSpec().container, mounts } as never });
    add('stack', { id: stack, meta: aCluster().meta, ...record });
    for (const key of ['db', 'queue']) addService(aServiceSpec(`${stack}_${key}`, { labels, task }));
  };
  const volume = { type: 'volume', source: 'data', target: '/data', readOnly: false };
  addProject('old', {}, [volume]);
  addProject('bound', {}, [{ ...volume, type: 'bind', source: '/srv/bound/data' }]);
  addProject('marked', { checkouts: ['mark'] }, [volume]);
  addProject('named', { deployedFrom: {} }, [volume]);
  addProject('reader', {}, [{ ...volume, readOnly: true }]);
  addProject('swarm', {}, [volume], false);
  assert.equal(named(), 'bound, old');
});

test('a webhook is named only if it was meant to get every alert', () => {
  const { add, named } = aState();
  const addWebhook = (id: string, settings: object): void =>
    add('webhook', { id, meta: aCluster().meta, stacks: null, queue: [], ...settings });
  addWebhook('of-0.2', { alerts: KINDS_OF_0_3.slice(0, 4) });
  addWebhook('of-0.4', { alerts: KINDS_OF_0_3 });
  addWebhook('new', { alerts: alertKinds });
  addWebhook('chosen', { alerts: KINDS_OF_0_3, isSelective: true });
  addWebhook('chosen-in-0.2', { alerts: ['node-lost'] });
  addWebhook('pulse', { alerts: [], format: 'heartbeat' });
  assert.equal(named(), 'of-0.2, of-0.4');
});

test('a Marathon app is named while a virtual host that can have HTTPS lacks it', () => {
  const namedWith = (host: string, level: number): string | undefined => {
    const app = {
      id: '/web',
      container: { docker: { image: 'web:1' }, portMappings: [{ containerPort: 80 }] },
      networks: [{ mode: 'container/bridge' }],
      labels: { HAPROXY_GROUP: 'external', HAPROXY_0_VHOST: host },
    };
    const { addService, named } = aState();
    for (const spec of translated(JSON.stringify(app), level).services) addService(spec);
    return named();
  };
  assert.equal(namedWith('shop.example.com', LEVEL_0_4), 'shop_web');
  assert.equal(namedWith('shop.example.com', LEVEL_0_5), undefined);
  assert.equal(namedWith('192.0.2.1', LEVEL_0_4), undefined);
});

test('a constraint that RE2 refuses is named', () => {
  const { addService, named } = aState({ featureLevel: LEVEL_0_5 });
  for (const [name, pattern] of Object.entries({ old: '[+-\\]', web: '[+-\\\\]' })) {
    const placement = { ...aTaskSpec().placement, constraints: [`node.hostname=~${pattern}`] };
    addService(aServiceSpec(name, { task: aTaskSpec({ placement }) }));
  }
  assert.equal(named(), 'old');
});

test('a Kubernetes stack of 0.2.0 is named until its files are deployed', async (t) => {
  const { cli, deploy, deployTranslated } = await startManifestCli(t);
  const objects = [workload('Deployment', 'web')];
  await deployTranslated(translated(textOf(objects), 7));
  assert.deepEqual(messagesAfterUpgrade(cli.node.log), [
    'Kubernetes stacks whose objects are not stored yet: shop',
  ]);
  await deploy(objects);
  assert.deepEqual(messagesAfterUpgrade(cli.node.log), DONE);
});

test("a workload is named until it meets its namespace's Pod Security level", async (t) => {
  const { cli, deploy } = await startManifestCli(t);
  const web = (privileged: boolean): object =>
    workload('Deployment', 'web', {}, podSpec({ securityContext: { privileged } }), { namespace: 'shop' });
  await deploy([web(true)]);
  assert.deepEqual(messagesAfterUpgrade(cli.node.log), DONE);
  const labels = { 'pod-security.kubernetes.io/enforce': 'baseline' };
  await deploy([object('Namespace', 'shop', {}, { labels })]);
  assert.match(messagesAfterUpgrade(cli.node.log).join(), /Pod Security .*: Deployment shop\/web$/);
  await deploy([web(false)]);
  assert.deepEqual(messagesAfterUpgrade(cli.node.log), DONE);
});

test('a long list is cut', () => {
  const { addService, named } = aState();
  for (let index = 10; index < 33; index++) addService(publishing(`s${index}`, 7955));
  assert.match(named() ?? '', /^s10, .* s29, and 3 more$/);
});
