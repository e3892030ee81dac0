/** A claim as an object of its namespace: who gets its data, how long it lasts, and what protects it. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import {
  choresOf,
  planChoreEnd,
  planUpkeep,
} from '../../../../../src/manager/controllers/volumes/core/upkeep.ts';
import { put } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { volumeWarnings } from '../../../../../src/manager/planning/volumes/records.ts';
import { policyOf } from '../../../../../src/manager/state/volume-policy.ts';
import { NEW_META, STACK_LABEL } from '../../../../../src/model/meta.ts';
import type { Task } from '../../../../../src/model/objects.ts';
import { localVolumes } from '../../../../../src/model/placement/local-volumes.ts';
import { isLive, keepsRunning } from '../../../../../src/model/task-state.ts';
import { aNode } from '../../../../support/fixtures/builders.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { deployerOf } from '../../../../support/fixtures/kubernetes-cluster.ts';
import { ReadCluster } from '../../../../support/fixtures/kubernetes-reader.ts';
import { nodeVolumes, statusText } from '../../../../../src/presentation/volumes.ts';
import { listVolumes } from '../../../../../src/manager/api/volumes/list.ts';
import { LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { dataNamed } from '../../../../../src/manager/state/data-list.ts';
import { longerPause, OPT_OUT, policyAdvice } from '../../../../../src/manager/state/policy-advice.ts';

const CLAIM = 'PersistentVolumeClaim';
const SHOP = { namespace: 'shop' };
const MOUNT = { volumeMounts: [{ name: 'data', mountPath: '/data' }] };

const claim = (name: string, metadata: object = {}, spec: object = {}): object =>
  object(CLAIM, name, { spec }, { ...SHOP, ...metadata });

function database(spec: object = {}, annotations: object = {}, metadata = SHOP): object {
  const volumeClaimTemplates = [{ metadata: { name: 'data', annotations }, spec: {} }];
  const selector = { matchLabels: { app: 'db' } };
  return workload('StatefulSet', 'db', { selector, volumeClaimTemplates, ...spec }, podSpec(MOUNT), metadata);
}

function user(claimName: string, kind = 'Deployment', pod: object = {}): object {
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName } }];
  return workload(kind, 'app', {}, podSpec(MOUNT, { volumes, ...pod }), SHOP);
}

class Site extends ReadCluster {
  constructor(level = LEVEL_0_4) {
    super(level);
  }

  async settle(change?: Promise<unknown>): Promise<void> {
    await change;
    for (let round = 0; round < 3; round++) {
      await this.run(2);
      await this.keep();
    }
  }

  claims(): Promise<string[]> {
    return this.rows(CLAIM, 'Name', 'Status');
  }

  /** `SERVICE VOLUME` of each running task. */
  mounted(): string[] {
    const tasks = this.store.all('task').filter(keepsRunning);
    return tasks
      .flatMap((task) => localVolumes(task).map(({ name }) => `${task.serviceAnnotations.name} ${name}`))
      .sort();
  }

  task(service: string): Task {
    return [...this.store.tasksOfService(this.service(service).id)].find(isLive) ?? assert.fail(service);
  }

  /** Plays the volume controller and the nodes. Returns the volumes that are set aside. */
  tidy(): string[] {
    const { store, log } = this;
    for (const volume of store.all('managedVolume')) log.apply(planUpkeep(store, volume, log.nowMs));
    return store.all('managedVolume').flatMap((volume) =>
      choresOf(store, volume).flatMap((chore) => {
        log.apply(planChoreEnd(store, volume, chore, []));
        return chore.setsAside ? volume.name : [];
      }),
    );
  }

  upgrade(): Promise<void> {
    this.changeNodes((node) => ({ ...node, description: { ...node.description, featureLevel: LEVEL_0_4 } }));
    this.log.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
    return this.settle();
  }

  addNode(): void {
    const description = { ...this.store.all('node')[0].description, hostname: 'n2' };
    this.log.apply([{ kind: 'create', table: 'node', object: { ...aNode('n2'), description } }]);
  }

  setState(state: 'ready' | 'down'): void {
    this.changeNodes((node) => (node.id === 'n1' ? { ...node, status: { ...node.status, state } } : node));
  }
}

describe('the data that a workload gets', () => {
  const removals: Record<string, (site: Site) => Promise<unknown>> = {
    'kubectl delete': (site) => site.delete(database()),
    'stack rm': (site) => site.call('stack.remove', { stack: 'blog' }),
    'service rm': (site) => site.call('service.remove', { ref: 'blog_db' }),
    '--prune': (site) => site.deployFiles('blog', [object('ConfigMap', 'a', {}, SHOP)], { prune: true }),
  };
  for (const [way, remove] of Object.entries(removals))
    test(`after ${way}, the claims of files stay, and the set of kubectl gets them`, async () => {
      const site = new Site();
      await site.settle(site.deployFiles('blog', [database()]));
      await site.settle(remove(site));
      assert.deepEqual(await site.names(CLAIM, { labelSelector: 'app=db' }), ['data-db-0']);
      await site.settle(site.put(database({ replicas: 2 })));
      assert.deepEqual(site.mounted(), ['shop_db blog_data-db-0', 'shop_db blog_data-db-1']);
      assert.deepEqual(site.task('shop_db').spec.container.mounts[0].volume?.labels, {
        [STACK_LABEL]: 'blog',
      });
      assert.deepEqual(await site.claims(), ['data-db-0 Bound', 'data-db-1 Bound']);
      await assert.rejects(
        site.deployFiles('blog', [database()]),
        /runs in stack shop on the claim data-db-0/,
      );
    });

  test('a set returns to the stack of its claims if its Service is there', async () => {
    const site = new Site();
    const service = object(
      'Service',
      'db',
      { spec: { selector: { app: 'db' }, ports: [{ port: 1 }] } },
      SHOP,
    );
    await site.settle(site.deployFiles('blog', [database(), service]));
    await site.settle(site.delete(database()));
    await site.settle(site.put(database()));
    assert.deepEqual(site.mounted(), ['blog_db blog_data-db-0']);
  });

  test("files get kubectl's claims, and a second stack of those files gets its own", async () => {
    const site = new Site();
    for (const name of ['data-db-0', 'files']) await site.put(claim(name));
    for (const stack of ['prod', 'test', 'prod'])
      await site.settle(site.deployFiles(stack, [database(), claim('files'), user('files')]));
    assert.deepEqual(site.mounted(), [
      'prod_app shop_files',
      'prod_db shop_data-db-0',
      'test_app test_files',
      'test_db test_data-db-0',
    ]);
  });

  test('a removed stack is not listed, and its claims go to no other stack or namespace of files', async () => {
    const site = new Site();
    await site.settle(site.deployFiles('blog', [database(), claim('files'), user('files'), claim('idle')]));
    await site.settle(site.call('stack.remove', { stack: 'blog' }));
    await site.put(claim('files', { labels: { a: 'b' } }));
    assert.deepEqual(await site.names(CLAIM), ['data-db-0', 'files']);
    await assert.rejects(site.call('stack.inspect', { stack: 'blog' }), { code: 'NOT_FOUND' });
    const { warnings } = await site.deployFiles('wiki', [database()]);
    assert.match(warnings.join(), /does not get the data of the claim data-db-0 of stack blog/);
    await site.settle(
      site.deployFiles('blog', [database({}, {}, { namespace: 'other' }), claim('files'), user('files')]),
    );
    assert.deepEqual(site.mounted(), [
      'blog_app blog_files',
      'blog_db blog_data-other-db-0',
      'wiki_db wiki_data-db-0',
    ]);
  });

  test("another pod mounts a replica's claim, but only on the node of the data", async () => {
    const site = new Site();
    await site.settle(site.deployFiles('blog', [database()]));
    site.addNode();
    await site.settle(site.put(user('data-db-0', 'Deployment', { nodeName: 'n2' })));
    assert.match(JSON.stringify(site.task('shop_app').status), /the claim data-db-0 has its data on node/);
    await site.settle(site.put(user('data-db-0')));
    assert.deepEqual(site.mounted(), ['blog_db blog_data-db-0', 'shop_app blog_data-db-0']);
    assert.equal(site.task('shop_app').nodeId, 'n1');
  });

  test('a pod gets the PersistentVolume of a claim in another stack', async () => {
    const site = new Site();
    const disk = object('PersistentVolume', 'disk', { spec: { hostPath: { path: '/srv/db' } } });
    await site.put(user('files'));
    await site.settle(site.deployFiles('blog', [disk, claim('files', {}, { volumeName: 'disk' })]));
    assert.equal(site.task('shop_app').spec.container.mounts[0].source, '/srv/db');
  });

  test("a deployer neither mounts, deletes nor claims another stack's data", async () => {
    const [site, deployer] = [new Site(), deployerOf('shop')];
    await site.settle(site.deployFiles('shop_bank', [database()]));
    await site.settle(site.delete(database()));
    await assert.rejects(site.delete(claim('data-db-0'), deployer), { code: 'NOT_FOUND' });
    await site.denies(() => site.put(claim('bank_data-db-0'), deployer), /may not claim/);
    await site.put(user('data-db-0'), deployer);
    assert.deepEqual((await site.put(database(), deployer)).warnings, []);
    await site.settle();
    assert.deepEqual(site.mounted(), ['shop_app shop_data-db-0', 'shop_db shop_data-db-0']);
    for (const one of [database(), user(''), claim('data-db-0')])
      await site.settle(site.delete(one, deployer));
    assert.deepEqual(site.tidy(), ['shop_data-db-0']);
  });

  test("a deployer changes a workload on another stack's claim only with a grant, and cannot delete it", async () => {
    const [site, deployer] = [new Site(), deployerOf('shop')];
    const identity = {
      id: 'ci',
      meta: NEW_META,
      name: 'ci',
      kind: 'token',
      role: 'deployer',
      stacks: ['shop'],
    };
    site.log.apply([{ kind: 'create', table: 'identity', object: identity }]);
    await site.settle(site.deployFiles('bank', [database()]));
    await site.settle(site.delete(database()));
    await site.settle(site.put(database()));
    const persistentVolumeClaimRetentionPolicy = { whenScaled: 'Delete', whenDeleted: 'Delete' };
    const changed = database(
      { minReadySeconds: 1, persistentVolumeClaimRetentionPolicy },
      { 'swarmd.backup': 'false' },
    );
    await site.denies(() => site.put(changed, deployer), /volume=bank_data-db-/);
    await site.grant('volume=bank_data-db-*');
    await site.settle(site.put(changed, deployer));
    await site.settle(site.delete(changed, deployer));
    assert.deepEqual(
      [await site.claims(), site.stored(claim('data-db-0'))?.policy],
      [['data-db-0 Bound'], undefined],
    );
  });

  test("nobody's data goes into the claim of a deployer without rights in the namespace", async () => {
    const site = new Site();
    await site.deployFiles('blog', [claim('data-db-0')], {}, deployerOf('blog'));
    await site.settle(site.put(database()));
    assert.deepEqual(site.mounted(), ['shop_db shop_data-db-0']);
  });
});

describe('a deleted claim', () => {
  test('stays while its pod runs, and the next pod starts once the data is set aside', async () => {
    const site = new Site();
    await site.settle(site.put(database()));
    await site.settle(site.delete(claim('data-db-0')));
    assert.deepEqual([await site.claims(), site.tidy()], [['data-db-0 Terminating'], []]);
    await site.settle(site.call('task.remove', { ref: site.task('shop_db').id }));
    assert.deepEqual([await site.claims(), site.mounted(), site.tidy()], [[], [], ['shop_data-db-0']]);
    await site.settle();
    assert.deepEqual(
      [await site.claims(), site.mounted()],
      [['data-db-0 Bound'], ['shop_db shop_data-db-0']],
    );
    assert.deepEqual(volumeWarnings(site.store, site.task('shop_db')), []);
  });

  test('does not hold up a rollout', async () => {
    const site = new Site();
    await site.settle(site.put(database()));
    await site.delete(claim('data-db-0'));
    await site.settle(
      site.update('shop_db', (spec) => ({ ...spec, task: { ...spec.task, forceUpdate: 1 } })),
    );
    assert.deepEqual(site.tidy(), ['shop_data-db-0']);
  });

  test('keeps the pods that name it waiting until it is created again', async () => {
    const site = new Site();
    await site.put(claim('files'));
    await site.settle(site.put(user('files')));
    await site.delete(claim('files'));
    await site.settle(site.call('task.remove', { ref: site.task('shop_app').id }));
    assert.deepEqual(site.tidy(), ['shop_files']);
    await site.settle();
    assert.deepEqual([await site.claims(), site.mounted()], [[], []]);
    await site.settle(site.put(claim('files')));
    assert.deepEqual(site.mounted(), ['shop_app shop_files']);
  });

  test('does not come back through a Job that has ended', async () => {
    const site = new Site();
    await site.settle(
      site.deployFiles('blog', [claim('files'), user('files', 'Job', { restartPolicy: 'Never' })]),
    );
    await site.settle(site.delete(claim('files')));
    assert.deepEqual(site.tidy(), ['blog_files']);
    await site.settle();
    assert.deepEqual([await site.claims(), site.store.count('task')], [[], 1]);
  });

  test('goes while its node is down, which sets the data aside when it returns', async () => {
    const site = new Site();
    await site.settle(site.put(database()));
    site.addNode();
    site.setState('down');
    for (const one of [database(), claim('data-db-0')]) await site.settle(site.delete(one));
    assert.deepEqual([await site.claims(), site.tidy()], [[], []]);
    const { volumes } = listVolumes(site.store, LOCAL_ADMIN, { name: null }, site.log.nowMs);
    assert.deepEqual(nodeVolumes(volumes, String).map(statusText), ['claim deleted']);
    await site.settle(site.put(database()));
    assert.equal(site.task('shop_db').nodeId, 'n2');
    site.setState('ready');
    await site.settle();
    assert.deepEqual([site.tidy(), site.mounted()], [['shop_data-db-0'], ['shop_db shop_data-db-0']]);
  });

  for (const order of ['before', 'after'])
    test(`is set aside on a machine that rejoins, if its node was removed ${order} the deletion`, async () => {
      const site = new Site();
      await site.settle(site.put(database()));
      const [node] = site.store.all('node');
      site.addNode();
      site.setState('down');
      await site.settle(site.delete(database()));
      const steps = [
        () => site.call('node.remove', { ref: 'n1', force: true }),
        () => site.delete(claim('data-db-0')),
      ];
      for (const step of order === 'before' ? steps : steps.toReversed()) await site.settle(step());
      assert.deepEqual([await site.claims(), site.tidy()], [[], []]);
      site.log.apply([{ kind: 'create', table: 'node', object: { ...node, id: 'n3' } }]);
      assert.deepEqual(site.tidy(), ['shop_data-db-0']);
    });

  test('follows from the retention policy, which spares the claims that it has not seen in use', async () => {
    const site = new Site();
    const persistentVolumeClaimRetentionPolicy = { whenScaled: 'Delete', whenDeleted: 'Delete' };
    const { warnings } = await new Site(LEVEL_0_3).put(database({ persistentVolumeClaimRetentionPolicy }));
    assert.match(warnings.join(), /whenDeleted: ignored.*whenScaled: ignored/);
    await site.put(claim('data-db-7'));
    await site.settle(site.put(database({ replicas: 2, persistentVolumeClaimRetentionPolicy })));
    await site.settle(
      site.update('shop_db', (spec) => ({ ...spec, mode: { kind: 'replicated', replicas: 1 } })),
    );
    assert.deepEqual(
      [await site.names(CLAIM), site.tidy()],
      [['data-db-0', 'data-db-7'], ['shop_data-db-1']],
    );
    await site.settle(site.delete(database()));
    assert.deepEqual([await site.names(CLAIM), site.tidy()], [[], ['shop_data-db-0']]);
  });

  test('follows from the deletion of its namespace, which waits for it', async () => {
    const site = new Site();
    await site.put(object('Namespace', 'shop'));
    await site.settle(site.put(database()));
    await site.delete(object('Namespace', 'shop'), deployerOf('shop'));
    assert.deepEqual(await site.rows('Namespace', 'Status'), ['Active', 'Terminating']);
    await site.settle();
    assert.deepEqual([site.store.count('kubernetesObject'), site.tidy()], [0, ['shop_data-db-0']]);
  });
});

describe("a claim's policy", () => {
  const backup = (text: string): object => ({ 'swarmd.backup': text });

  test('comes from its template, until its own annotation differs, and replaces no pod', async () => {
    const site = new Site();
    site.log.apply([put('backupTarget', { id: 'a', meta: NEW_META, url: '/a', key: 'k', credentials: {} })]);
    const deploy = (last: number): Promise<void> =>
      site.settle(
        site.deployFiles('shop', [database({ replicas: 2 }, backup(`{ to: a, keep: { last: ${last} } }`))]),
      );
    const kept = (): unknown[] =>
      [0, 1].map((n) => policyOf(site.store, { name: `shop_data-db-${n}` })?.backup?.keep?.last);
    await deploy(3);
    assert.deepEqual(kept(), [3, 3]);
    await site.put(claim('data-db-1', { annotations: backup('false') }));
    await deploy(5);
    assert.deepEqual([kept(), site.store.count('task')], [[5, undefined], 2]);
    await site.settle(site.call('stack.remove', { stack: 'shop' }));
    assert.deepEqual(kept(), [5, undefined]);
  });

  for (const [change, effect] of [
    [OPT_OUT, /"noBackup":true/],
    [longerPause(1_000), /"maxPauseMs":60000/],
  ] as const)
    test(`takes the annotation that the advice for ${change.option} names`, async () => {
      const site = new Site();
      await site.settle(site.put(database()));
      const [data] = dataNamed(site.store, 'shop_data-db-0');
      const [, name, namespace, key, value] =
        /kubectl annotate --overwrite pvc (\S+) -n (\S+) (\S+?)='?(.*?)'?"$/.exec(
          policyAdvice(site.store, data, change),
        ) ?? assert.fail();
      await site.settle(site.put(claim(name, { namespace, annotations: { [key]: value } })));
      assert.match(JSON.stringify(policyOf(site.store, data)), effect);
    });

  const keeping = (last: number): string => `{ to: a, keep: { last: ${last} } }`;
  for (const [texts, afterRollback, stated] of [
    [[keeping(3), keeping(30)], 30, 3],
    [[keeping(30), keeping(3)], 30, 30],
    [[keeping(3), keeping(30), 'false'], 30, 3],
    [[keeping(3), ''], 20, 3],
    [['keep: { last: 3 }', 'true'], 20, 3],
    [['true', keeping(30)], 30, 20],
  ] as const)
    test(`keeps ${afterRollback} after a rollback to the first of ${JSON.stringify(texts)}`, async () => {
      const site = new Site();
      const target = { id: 'a', meta: NEW_META, url: '/a', key: 'k', credentials: {} };
      site.log.apply([
        put('backupTarget', { ...target, default: { schedule: '@daily', keep: { last: 20 }, since: 0 } }),
      ]);
      const deploy = (text: string): Promise<void> =>
        site.settle(site.deployFiles('shop', [database({}, text ? backup(text) : {})]));
      const kept = (): unknown => policyOf(site.store, { name: 'shop_data-db-0' })?.backup?.keep?.last;
      for (const text of texts) await deploy(text);
      await site.settle(site.rollBack(1));
      assert.equal(kept(), afterRollback);
      await site.settle(site.put(database({ replicas: 2 }, backup(texts[0]))));
      assert.equal(kept(), afterRollback);
      await deploy(texts[0]);
      assert.equal(kept(), stated);
    });

  for (const [first, second, expected] of [
    [keeping(30), keeping(3), /^keeps fewer backups \(last from 30 to 3\)[^,]*$/],
    ['', keeping(3), /keeps fewer backups \(last from 20 to 3\)/],
    [keeping(30), 'false', /^is no longer backed up \(swarmd.backup\)/],
    ['', 'false', /^is no longer backed up \(swarmd.backup\)/],
    [keeping(30), '', /^falls back to the default policy of a; its backups stay\. Deploy [^,]*$/],
    [keeping(3), keeping(30), /^$/],
    ['false', '', /^$/],
  ] as const)
    test(`says what a change from "${first}" to "${second}" takes away`, async () => {
      for (const way of ['template', 'files', 'data-db-0', 'own']) {
        const site = new Site();
        const target = { id: 'a', meta: NEW_META, url: '/a', key: 'k', credentials: {} };
        site.log.apply([
          put('backupTarget', { ...target, default: { schedule: '@daily', keep: { last: 20 }, since: 0 } }),
        ]);
        const write = (text: string) => {
          const annotations = text ? backup(text) : {};
          if (way === 'files') return site.deployFiles('shop', [database({}, annotations)]);
          return site.put(way === 'template' ? database({}, annotations) : claim(way, { annotations }));
        };
        if (way === 'data-db-0') await site.settle(site.put(database()));
        await site.settle(write(first));
        if (way === 'own') await site.settle(site.put(user(way)));
        const { warnings } = await write(second);
        assert.match(warnings.flatMap((one) => /^volume \S+ (.*)/.exec(one)?.[1] ?? []).join(), expected);
      }
    });

  test('is in the outcome of files that change it, for "up --backup"', async () => {
    const site = new Site();
    await site.settle(site.deployFiles('shop', [database()]));
    const { manifests } = await site.deployFiles('shop', [database({}, backup('false'))]);
    assert.deepEqual(manifests?.claimPolicies, [{ source: 'shop_data-db-0', noBackup: true }]);
  });

  test('fences the pods if it fails over', async () => {
    const site = new Site();
    await site.settle(site.put(database()));
    const annotations = { 'swarmd.copies': 'failover: { after: 1m, max_loss: 1h }' };
    await site.settle(site.put(claim('data-db-0', { annotations })));
    assert.equal(site.service('shop_db').spec.task.whenCutOff, 'stop');
  });

  test('is refused or warned of if it would protect nothing', async () => {
    const site = new Site();
    await site.settle(site.put(database()));
    for (const text of ['to: missing', '{ to: a, schedule: never }', '{ to', ''])
      for (const one of [
        database({}, backup(text)),
        ...['data-db-0', 'new'].map((name) => claim(name, { annotations: backup(text) })),
      ])
        await assert.rejects(site.put(one), { code: 'INVALID_ARGUMENT', message: /backup/ });
    for (const text of ['schedule: never', 'keep: { last: many }', 'maybe'])
      for (const one of [database({}, backup(text)), claim('new', { annotations: backup(text) })])
        await assert.rejects(site.put(one), /\S\.metadata\.annotations\.swarmd\.backup/);
    const { warnings } = await site.put(claim('data-db-0', { annotations: { 'swarmd.io/backup': 'to: a' } }));
    assert.match(warnings.join(), /ignored: swarmd reads swarmd.backup/);
    await assert.rejects(new Site(LEVEL_0_3).put(database({}, backup('false'))), /upgrade all managers/);
  });
});

test('the claims of 0.3.0 appear with their data, also the hidden ones, and no pod is replaced', async () => {
  const site = new Site(LEVEL_0_3);
  const hidden = database({}, {}, { namespace: 'old' });
  const files = [database(), user('files')];
  await site.put(hidden);
  for (const stack of ['test', 'prod']) await site.settle(site.deployFiles(stack, files));
  await site.settle(site.delete(hidden));
  const services = site.store.all('service');
  await site.upgrade();
  assert.deepEqual(await site.names(CLAIM, { namespace: 'old', labelSelector: 'app=db' }), ['data-db-0']);
  assert.deepEqual(
    [database(), claim('data-db-0'), claim('files')].map((one) => site.stored(one)?.stack),
    ['test', 'test', 'test'],
  );
  for (const stack of ['prod', 'test']) {
    assert.deepEqual(await site.names(CLAIM, {}, deployerOf(stack)), ['data-db-0', 'files']);
    await site.settle(site.deployFiles(stack, files));
  }
  assert.deepEqual(
    site.store.all('service').map(({ spec }) => spec),
    services.map(({ spec }) => spec),
  );
});

test('the upgrade sets nothing aside for a retention policy that 0.3.0 ignored', async () => {
  const site = new Site(LEVEL_0_3);
  const persistentVolumeClaimRetentionPolicy = { whenScaled: 'Delete', whenDeleted: 'Delete' };
  const set = (replicas: number, namespace = 'shop'): object =>
    database({ replicas, persistentVolumeClaimRetentionPolicy }, {}, { namespace });
  await site.put(set(1, 'old'));
  for (const replicas of [3, 1]) await site.settle(site.deployFiles('blog', [set(replicas)]));
  await site.settle(site.delete(set(1, 'old')));
  await site.upgrade();
  await site.settle(site.deployFiles('blog', [set(1)], { prune: true }));
  assert.deepEqual(await site.names(CLAIM, SHOP), ['data-db-0', 'data-db-1', 'data-db-2']);
  assert.deepEqual([await site.names(CLAIM, { namespace: 'old' }), site.tidy()], [['data-db-0'], []]);
});

for (const order of ['upgrade deploy rm', 'deploy upgrade rm', 'deploy rm upgrade'])
  test(`after "${order}", the same files find their data`, async () => {
    const site = new Site(LEVEL_0_3);
    const files = [object('Namespace', 'shop'), database(), claim('files'), user('files')];
    const steps = {
      upgrade: () => site.upgrade(),
      deploy: () => site.deployFiles('blog', files),
      rm: () => site.call('stack.remove', { stack: 'blog' }),
    };
    for (const step of order.split(' ')) await site.settle(steps[step]());
    site.addNode();
    await site.settle(steps.deploy());
    assert.deepEqual([site.tidy(), site.mounted()], [[], ['blog_app blog_files', 'blog_db blog_data-db-0']]);
    assert.deepEqual([site.task('blog_app').nodeId, site.task('blog_db').nodeId], ['n1', 'n1']);
  });
