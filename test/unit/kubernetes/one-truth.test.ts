/** A change of a workload's service shows in its object, and lasts until somebody asks for another value. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import * as fc from 'fast-check';
import { deepEqual } from '../../../src/base/deep-equal.ts';
import { LEVEL_0_3, LEVEL_0_4 } from '../../../src/base/feature-level.ts';
import { withValue } from '../../../src/manager/controllers/kubernetes/schema/json.ts';
import { patch } from '../../../src/kubernetes/server/writes.ts';
import { reflectionActions } from '../../../src/manager/controllers/kubernetes/overrides/reflect.ts';
import { failureAction } from '../../../src/manager/planning/update/failure-action.ts';
import { LOCAL_ADMIN } from '../../../src/model/access/caller.ts';
import { valueAt } from '../../../src/model/kubernetes/document.ts';
import type { Service } from '../../../src/model/objects.ts';
import { isSameProgram } from '../../../src/model/task-currency.ts';
import { object, podSpec, workload } from '../../support/fixtures/kubernetes.ts';
import { deployerOf } from '../../support/fixtures/kubernetes-cluster.ts';
import { at, ReadCluster, running } from '../../support/fixtures/kubernetes-reader.ts';
import { callOf } from '../../support/fixtures/kubernetes-requests.ts';

const MAIN = 'spec.template.spec.containers.0';
const SHOP = { namespace: 'shop' };
const site = (page: number) => object('ConfigMap', 'site', { data: { page: String(page) } }, SHOP);
const inPod = (spec: object) => ({ spec: { template: { spec } } });
const inMain = (members: object) => inPod({ containers: [{ name: 'main', ...members }] });

function web(kind = 'Deployment', container: object = {}): object {
  const main = { volumeMounts: [{ name: 'site', mountPath: '/site' }], ...container };
  const pod = podSpec(main, { volumes: [{ name: 'site', configMap: { name: 'site' } }] });
  return workload(kind, 'web', { selector: { matchLabels: { app: 'web' } } }, pod, SHOP);
}

class Shop extends ReadCluster {
  kind = 'Deployment';

  static async of(kind = 'Deployment', level: number = LEVEL_0_4, document = web(kind)): Promise<Shop> {
    const shop = Object.assign(new Shop(level), { kind });
    await shop.put(site(0));
    await shop.patch(document, { type: 'apply' });
    await shop.keep();
    return shop;
  }

  get web(): Service {
    return this.service(this.kind === 'Service' ? 'shop_web-svc' : 'shop_web');
  }

  async patch(body: object, options: Parameters<typeof callOf>[3] = {}, subresource = ''): Promise<void> {
    await patch(callOf(this, `${this.kind}/web/${subresource}`, body, options));
  }

  async update(values: Record<string, unknown>, caller = LOCAL_ADMIN): Promise<void> {
    const { id: ref, meta, spec: before } = this.web;
    const spec = Object.entries(values).reduce<object>(
      (one, [path, value]) => withValue(one, path.split('.'), value),
      before,
    );
    await this.as(caller, 'service.update', { ref, version: meta.version, spec });
  }

  async undo(): Promise<void> {
    if (this.web.previousSpec)
      await this.call('service.rollback', { ref: this.web.id, version: this.web.meta.version });
  }

  upgrade(): void {
    this.changeNodes((node) => ({ ...node, description: { ...node.description, featureLevel: LEVEL_0_4 } }));
    this.log.apply([{ kind: 'raise-level', level: LEVEL_0_4 }]);
  }

  /** As if a task of an update had failed whose failure action is a rollback. */
  fail(): void {
    const { nowMs } = this.log;
    const next = failureAction(
      { context: { nowMs }, notes: [] } as never,
      this.store,
      this.web,
      { state: 'updating', startedAt: nowMs, message: '' },
      { failureAction: 'rollback', maxFailureRatio: 0 } as never,
      { failures: 1, lastFailed: { id: 'task' } } as never,
    );
    if (next?.spec !== this.web.spec) this.replace(next);
  }

  /** As the leader's own controllers write. */
  replace(service: Service | null): void {
    if (service)
      this.log.apply([{ kind: 'update', table: 'service', object: service, expect: service.meta.version }]);
  }

  async shown(path: string): Promise<unknown> {
    await this.keep();
    return at(await this.get(this.kind, 'web'), path);
  }

  async listed(): Promise<string> {
    return (valueAt(await this.shown('metadata.annotations'), 'swarmd.overrides') ?? '') as string;
  }
}

type Of = (n: number) => unknown;
/** A path in the service with its values, and the same in the object if Kubernetes has the field. */
const SETTINGS: readonly (readonly [string, Of, string?, Of?])[] = [
  ['task.container.image', (n) => `app:${n}`, `${MAIN}.image`],
  ['task.container.args', (n) => [`echo $$ ${n}`], `${MAIN}.args`, (n) => [`echo $$$$ ${n}`]],
  ['task.container.env', (n) => [`V${n}=x`], `${MAIN}.env`, (n) => [{ name: `V${n}`, value: 'x' }]],
  ['task.container.user', String, `${MAIN}.securityContext.runAsUser`, Number],
  ['task.container.labels.team', String, 'spec.template.metadata.labels.team'],
  [
    'task.container.probes.readiness',
    (port) => ({ action: { kind: 'tcp', port } }),
    `${MAIN}.readinessProbe.tcpSocket.port`,
    Number,
  ],
  [
    'task.resources.limits.memoryBytes',
    (n) => n * 2 ** 30,
    `${MAIN}.resources.limits.memory`,
    (n) => `${n}Gi`,
  ],
  ['task.resources.reservations.nanoCpus', (n) => n * 1e7, `${MAIN}.resources.requests.cpu`, (n) => `${n}0m`],
  [
    'task.placement.constraints',
    (n) => [`node.labels.zone==${n}`],
    'spec.template.spec.nodeSelector.zone',
    String,
  ],
  ['labels.owner', String, 'metadata.labels.owner'],
  ['mode.replicas', Number, 'spec.replicas'],
  ['task.container.ulimits', (n) => [{ name: 'nofile', soft: n, hard: n }]],
  ['task.container.shmSizeBytes', (n) => n * 2 ** 20],
  ['task.logDriver', (n) => ({ name: 'local', options: { 'max-file': String(n) } })],
  ['update.maxFailureRatio', (n) => n / 10],
];

type Step = (shop: Shop, n: number) => unknown;
const CHANGES: Record<string, Step> = {
  ...Object.fromEntries(
    SETTINGS.map(([path, of]): [string, Step] => [path, (shop, n) => shop.update({ [path]: of(n) })]),
  ),
  restart: (shop) => shop.update({ 'task.forceUpdate': shop.web.spec.task.forceUpdate + 1 }),
};
const RETURNS: Record<string, Step> = {
  rollback: (shop) => shop.undo(),
  automaticRollback: (shop) => shop.fail(),
  stackRollback: (shop, n) =>
    shop.rollBack(Math.max(2, (shop.store.get('stack', 'shop')?.revision ?? 0) - n)),
};
/** Writes of objects, with the path in the service that each asks to change. */
const WRITES: Record<string, readonly [Step, string?]> = {
  scale: [(shop, replicas) => shop.patch({ spec: { replicas } }, {}, 'scale'), 'mode.replicas'],
  setImage: [(shop, n) => shop.patch(inMain({ image: `app:${n}` })), 'task.container.image'],
  sidecar: [
    (shop, n) =>
      shop.patch({
        spec: { template: { spec: { initContainers: [{ name: 'init', image: `init:${n}` }] } } },
      }),
    'task.initContainers',
  ],
  label: [(shop, n) => shop.patch({ metadata: { labels: { other: String(n) } } })],
  configMap: [(shop, n) => shop.put(site(n))],
  lostConfigMap: [(shop, n) => shop.delete(site(n)).then(() => shop.put(site(n)))],
  neighbour: [(shop, n) => shop.put(running('Deployment', 'api', `api:${n}`))],
  files: [
    (shop, n) => shop.deployFiles('shop', [web(shop.kind, { image: `app:${n}` })]),
    'task.container.image',
  ],
};

async function assertShown(shop: Shop): Promise<void> {
  const [overrides, document] = [await shop.listed(), await shop.get(shop.kind, 'web')];
  for (const [path, of, place, shown = of] of SETTINGS) {
    const n = [1, 2, 3].find((one) => deepEqual(at(shop.web.spec, path), of(one)));
    assert.equal(overrides.includes(path), n !== undefined && place === undefined, `${path} in ${overrides}`);
    const stated = place && [1, 2, 3].find((one) => deepEqual(at(document, place), shown(one)));
    if (place !== undefined) assert.equal(stated, n, place);
  }
}

test('in any order of changes, the object shows the service, and a write changes only what it names', async () => {
  const names = fc.oneof(
    ...[CHANGES, CHANGES, RETURNS, WRITES, WRITES].map((all) => fc.constantFrom(...Object.keys(all))),
  );
  const steps = fc.array(fc.tuple(names, fc.constantFrom(1, 2, 3), fc.boolean()), {
    maxLength: 14,
    size: 'max',
  });
  const property = fc.property(fc.constantFrom('Deployment', 'StatefulSet'), steps, async (kind, all) => {
    const shop = await Shop.of(kind);
    let hasCaughtUp = true;
    for (const [name, n, waits] of all) {
      const before = shop.web.spec;
      const [write, asked = ''] = WRITES[name] ?? [];
      await (write ?? CHANGES[name] ?? RETURNS[name])?.(shop, n);
      const after = shop.web.spec;
      for (const [path, of] of write ? SETTINGS : []) {
        if (path !== asked) assert.deepEqual(at(after, path), at(before, path), `${name} keeps ${path}`);
        else if (hasCaughtUp) assert.deepEqual(at(after, path), of(n));
      }
      if (write && !asked.startsWith('task.'))
        assert.ok(isSameProgram(before.task, after.task), `${name} restarts`);
      hasCaughtUp = waits;
      // A stack that returns to the time without its ConfigMap keeps it, and the keeper hands it to the service.
      const isWaiting = shop.stored(web(kind))?.pending !== undefined;
      if (waits) await assertShown(shop);
      const { configs } = (isWaiting ? shop.web.spec : after).task.container;
      assert.deepEqual(shop.web.spec, withValue(after, ['task', 'container', 'configs'], configs));
    }
    await assertShown(shop);
  });
  await fc.assert(property, {
    numRuns: 25,
    examples: [
      [
        'Deployment',
        [
          ['task.placement.constraints', 1, false],
          ['task.container.user', 1, true],
          ['rollback', 1, false],
        ],
      ],
      [
        'Deployment',
        [
          ['lostConfigMap', 1, false],
          ['scale', 3, false],
          ['stackRollback', 2, true],
        ],
      ],
    ],
  });
});

test('each change is a generation and an event, and one of the template is a revision', async () => {
  const shop = await Shop.of();
  let [generation, revision] = [1, 1];
  const events = shop.watch('Deployment', shop.store.index);
  for (const [name, change] of Object.entries(CHANGES)) {
    const template = await shop.shown('spec.template');
    await change(shop, 2);
    if (name === 'restart' || !deepEqual(await shop.shown('spec.template'), template)) revision++;
    await assertShown(shop);
    const metadata = at((await events()).at(-1), 'object.metadata');
    assert.equal(at(metadata, 'generation'), ++generation, name);
    assert.equal(
      valueAt(metadata, 'annotations', 'deployment.kubernetes.io/revision'),
      String(revision),
      name,
    );
  }
});

test('a rollback brings back the whole template', async () => {
  const shop = await Shop.of();
  const template = await shop.shown('spec.template');
  await shop.patch(inPod({ initContainers: [{ name: 'init', image: 'bad:1' }], hostPID: true }));
  await shop.undo();
  assert.deepEqual([await shop.shown('spec.template'), await shop.listed()], [template, '']);
});

test("a rollback keeps a ConfigMap's earlier content until the ConfigMap changes again", async () => {
  const shop = await Shop.of();
  const page = () => atob(shop.store.get('config', shop.web.spec.task.container.configs[0].id).spec.data);
  await shop.put(site(1));
  await shop.undo();
  await shop.patch({ spec: { replicas: 2 } });
  assert.deepEqual([page(), await shop.listed()], ['0', 'task.container.configs./site/page']);
  await shop.put(site(2));
  assert.deepEqual([page(), await shop.listed()], ['2', '']);
});

const APPLIES: readonly ((shop: Shop, document: object) => Promise<unknown>)[] = [
  (shop, document) => patch(callOf(shop, 'Deployment/web', document, { type: 'apply' })),
  (shop, document) => shop.deployFiles('shop', [document]),
];

test('a manifest gets the value that it states, with a warning if that undoes a change', async () => {
  for (const apply of APPLIES)
    for (const image of ['app:1', 'app:3']) {
      const shop = await Shop.of();
      await shop.update({ 'task.container.image': 'app:2', 'task.container.dir': '/x' });
      await shop.keep();
      await shop.patch({ spec: { replicas: 2 } });
      const reply = JSON.stringify(await apply(shop, web('Deployment', { image })));
      assert.equal(/undoes.*task.container.image/.test(reply), image === 'app:1');
      assert.partialDeepStrictEqual(shop.web.spec.task.container, { image, dir: '/x' });
    }
});

test('the manifest after a rollback removes what the rollback has brought back', async () => {
  for (const apply of APPLIES) {
    const first = web('Deployment', { env: [{ name: 'OLD', value: 'x' }], args: ['1'] });
    const shop = await Shop.of('Deployment', LEVEL_0_4, first);
    await apply(shop, first);
    await apply(shop, web('Deployment', { image: 'app:2', args: ['2'] }));
    await RETURNS.automaticRollback(shop, 0);
    assert.equal(await shop.shown(`${MAIN}.env.0.name`), 'OLD');
    await apply(shop, web('Deployment', { image: 'app:3' }));
    const { image, env, args } = shop.web.spec.task.container;
    assert.deepEqual([image, env, args], ['app:3', [], undefined]);
  }
});

test("a manifest gets back a variable's source, a probe's action, and a value that was shown inexactly", async () => {
  const main = {
    env: [{ name: 'P', valueFrom: { configMapKeyRef: { name: 'site', key: 'page' } } }],
    readinessProbe: { httpGet: { port: 80 } },
  };
  const cases = [
    ['root', 0, MAIN],
    ['www', undefined, 'spec.template.spec'],
  ] as const;
  for (const apply of [...APPLIES, (shop: Shop, document: object) => shop.patch(document)])
    for (const [user, shown, place] of cases) {
      const document = web('Deployment', main);
      Object.assign(at(document, place) as object, { securityContext: { runAsUser: 1000 } });
      const shop = await Shop.of('Deployment', LEVEL_0_4, document);
      const { container } = shop.web.spec.task;
      await shop.update({
        'task.container.env': ['P=x'],
        'task.container.configs': container.configs.filter(({ variable }) => !variable),
        'task.container.probes.readiness.action': { kind: 'tcp', port: 81 },
        'task.container.user': user,
      });
      assert.equal(await shop.shown(`${place}.securityContext.runAsUser`), shown);
      await shop.patch({ spec: { replicas: 2 } });
      assert.deepEqual(
        [shop.web.spec.task.container.user, await shop.listed()],
        [user, 'task.container.user'],
      );
      await apply(shop, document);
      const { configs, ...rest } = container;
      assert.deepEqual(
        [
          { ...shop.web.spec.task.container, configs: new Set(shop.web.spec.task.container.configs) },
          await shop.listed(),
        ],
        [{ ...rest, configs: new Set(configs) }, ''],
      );
      await shop.update({ 'task.container.configs': configs.filter(({ variable }) => !variable) });
      assert.deepEqual([await shop.shown(`${MAIN}.env`), await shop.listed()], [undefined, '']);
    }
});

test('the rollout after a rollback has the current values of Secrets and ConfigMaps', async () => {
  const sources = (data: object) => [
    object('Secret', 'a', { stringData: data }, SHOP),
    object('ConfigMap', 'b', { data }, SHOP),
  ];
  const document = web('Deployment', {
    envFrom: [{ secretRef: { name: 'a' } }, { configMapRef: { name: 'b' }, prefix: 'B' }],
  });
  const restart = { spec: { template: { metadata: { annotations: { restartedAt: 'x' } } } } };
  for (const isFromFiles of [false, true]) {
    const shop = await Shop.of();
    const values = () => {
      const { env, secrets } = shop.web.spec.task.container;
      return [...env, ...secrets.map(({ id }) => atob(shop.store.get('secret', id).spec.data))].sort();
    };
    await shop.deployFiles('shop', [...sources({ PW: 'old', GONE: 'gone' }), document]);
    await shop.run(60);
    const old = values();
    await shop.deployFiles('shop', [
      ...sources({ PW: 'new', MORE: 'more' }),
      withValue(document, ['spec', 'template', 'spec', 'hostname'], 'h'),
    ]);
    await shop.undo();
    await shop.keep();
    await shop.patch({ spec: { replicas: 2 } });
    await shop.update({ 'task.container.init': true });
    await shop.keep();
    assert.deepEqual(values(), old);
    await (isFromFiles ? shop.deployFiles('shop', [document]) : shop.patch(restart));
    assert.deepEqual(
      [values(), await shop.listed()],
      [['BMORE=more', 'BPW=new', 'more', 'new'], 'task.container.init'],
    );
  }
});

test('a read waits until the object has followed, but not for long', async () => {
  const shop = await Shop.of();
  shop.log.nowMs = shop.readerClock.nowMs();
  await shop.update({ 'task.container.image': 'app:2' });
  const [read] = await Promise.all([shop.get('Deployment', 'web'), setImmediate().then(() => shop.keep())]);
  assert.equal(at(read, `${MAIN}.image`), 'app:2');
  await shop.update({ 'task.container.image': 'app:3' });
  await Promise.all([
    shop.get('Deployment', 'web'),
    setImmediate().then(() => shop.readerClock.advance(3_000)),
  ]);
});

test("a service keeps the labels of its workload's selector", async () => {
  const shop = await Shop.of();
  for (const value of ['other', undefined])
    await assert.rejects(shop.update({ 'task.container.labels.app': value }), /selects its pods by/);
});

test('a Pod gets no replicas', async () => {
  const shop = await Shop.of('Pod', LEVEL_0_4, object('Pod', 'web', { spec: podSpec() }));
  await assert.rejects(shop.update({ 'mode.replicas': 2 }), /use a Deployment/);
  for (const replicas of [0, 1]) await shop.update({ 'mode.replicas': replicas });
});

test("a service's new image gets its login from the workload's pull secrets", async () => {
  const shop = await Shop.of();
  const config = JSON.stringify({ auths: { 'registry.test': { username: 'a', password: 'b' } } });
  await shop.put(object('Secret', 'pull', { stringData: { '.dockerconfigjson': config } }));
  await shop.patch(inPod({ imagePullSecrets: [{ name: 'pull' }] }));
  await shop.update({ 'task.container.image': 'registry.test/app:1' });
  const { specVersion } = shop.web;
  await shop.keep();
  assert.ok(shop.store.get('credential', shop.web.id)?.auths['registry.test']);
  assert.equal(shop.web.specVersion, specVersion);
});

test('a rollback that leaves the template says so', async () => {
  const shop = await Shop.of();
  const said = async () =>
    JSON.stringify(await shop.call('service.rollback', { ref: shop.web.id, version: shop.web.meta.version }));
  await shop.put(site(1));
  assert.match(await said(), /undoes only a change of a ConfigMap/);
  await shop.patch({ spec: { paused: true } });
  assert.match(await said(), /undoes nothing in/);
  await shop.patch(inMain({ image: 'app:2' }));
  assert.doesNotMatch(await said(), /undoes/);
});

test('an autoscaler and a budget say that their service has other values', async () => {
  const shop = await Shop.of(
    'Deployment',
    LEVEL_0_4,
    web('Deployment', { resources: { requests: { cpu: '1' } } }),
  );
  const scaler = (maxReplicas: number) =>
    object('HorizontalPodAutoscaler', 'web', {
      spec: { scaleTargetRef: { kind: 'Deployment', name: 'web' }, maxReplicas },
    });
  await shop.put(scaler(4));
  await shop.put(
    object('PodDisruptionBudget', 'web', {
      apiVersion: 'policy/v1',
      spec: { selector: { matchLabels: { app: 'web' } }, minAvailable: 1 },
    }),
  );
  await shop.update({ 'autoscale.max': 6, disruptionBudget: undefined });
  await shop.keep();
  for (const kind of ['HorizontalPodAutoscaler', 'PodDisruptionBudget'])
    assert.match(JSON.stringify(await shop.get(kind, 'web')), /Overridden/);
  assert.equal(at(await shop.get('PodDisruptionBudget', 'web'), 'status.desiredHealthy'), 0);
  assert.match((await shop.put(scaler(5))).warnings.join(), /undoes.*autoscale/);
});

test('a workload that is created from an export warns of the overrides that it lacks', async () => {
  const shop = new Shop(LEVEL_0_4);
  const exported = withValue(web(), ['metadata', 'annotations', 'swarmd.overrides'], 'task.container.init');
  assert.match((await shop.put(exported)).warnings.join(), /runs without.*task.container.init/);
  assert.equal(await shop.listed(), '');
});

const denial = (matchLabels: object) =>
  object('NetworkPolicy', 'deny', {
    apiVersion: 'networking.k8s.io/v1',
    spec: { podSelector: { matchLabels }, policyTypes: ['Ingress'] },
  });

test('a NetworkPolicy and a budget outlast a rollback', async () => {
  const budget = object('PodDisruptionBudget', 'web', {
    apiVersion: 'policy/v1',
    spec: { selector: { matchLabels: { app: 'web' } }, minAvailable: 1 },
  });
  for (const back of [RETURNS.rollback, RETURNS.automaticRollback]) {
    const shop = await Shop.of();
    const { task } = shop.web.spec;
    const policies = [denial({}), budget].map((one) => withValue(one, ['metadata', 'namespace'], 'shop'));
    await shop.deployFiles('shop', [...policies, web('Deployment', { image: 'bad:1' })]);
    const { spec } = shop.web;
    assert.ok(spec.networkPolicy && spec.disruptionBudget);
    await back(shop, 0);
    const { networkPolicy, disruptionBudget } = spec;
    assert.partialDeepStrictEqual(shop.web.spec, { networkPolicy, disruptionBudget, task });
    assert.equal(await shop.listed(), '');
  }
});

test('the labels that a rollback brings back get their NetworkPolicy', async () => {
  const shop = await Shop.of();
  const label = (tier: string) => shop.patch({ spec: { template: { metadata: { labels: { tier } } } } });
  await label('a');
  await shop.put(denial({ tier: 'a' }));
  const { networkPolicy } = shop.web.spec;
  assert.ok(networkPolicy);
  await label('b');
  await RETURNS.automaticRollback(shop, 0);
  assert.deepEqual([await shop.listed(), shop.web.spec.networkPolicy], ['', networkPolicy]);
});

test("a manifest with the pod's user keeps one container's user and hardening, as after a patch", async () => {
  for (const apply of APPLIES) {
    const document = web();
    Object.assign(at(document, 'spec.template.spec') as object, {
      securityContext: { runAsUser: 1000 },
      initContainers: [{ name: 'init', image: 'init:1' }],
    });
    const shop = await Shop.of('Deployment', LEVEL_0_4, document);
    await apply(shop, document);
    const users = () =>
      ['', 'initContainers.0.'].map((one) => at(shop.web.spec.task, `${one}container.user`));
    for (const uid of [5, 6]) {
      await shop.update({ 'task.container.user': `${uid}:7` });
      assert.equal(await shop.shown(`${MAIN}.securityContext.runAsUser`), uid);
    }
    await shop.patch({ spec: { replicas: 2 } });
    assert.deepEqual(users(), ['6:7', '1000']);
    await shop.patch(inMain({ securityContext: { readOnlyRootFilesystem: true } }));
    await apply(shop, document);
    assert.deepEqual([await shop.listed(), users()], ['', ['6:7', '1000']]);
    assert.deepEqual(await shop.shown(`${MAIN}.securityContext`), {
      runAsUser: 6,
      runAsGroup: 7,
      readOnlyRootFilesystem: true,
    });
  }
});

test('a Service names and keeps the changes of its service', async () => {
  for (const type of ['ClusterIP', 'NodePort', 'LoadBalancer']) {
    const shop = Object.assign(await Shop.of(), { kind: 'Service' });
    const spec = { type, selector: { app: 'web' }, ports: [{ port: 80 }] };
    const put = (metadata: object) => shop.put(object('Service', 'web', { spec }, metadata));
    await put({});
    assert.equal(await shop.listed(), '');
    const { ports } = shop.web.spec.endpoint;
    const more = [...ports, { targetPort: 80, publishedPort: 8099, protocol: 'tcp', publishMode: 'ingress' }];
    await shop.update({ 'endpoint.ports': more });
    assert.equal(await shop.listed(), 'endpoint.ports.80/tcp/ingress');
    assert.match((await put({ labels: { a: 'b' } })).warnings.join(), /keeps what was changed/);
    assert.partialDeepStrictEqual(shop.web.spec.endpoint.ports, [{ publishedPort: 8099 }]);
    await put({ annotations: { 'swarmd.overrides': 'none' } });
    assert.equal(shop.web.spec.endpoint.ports.length, ports.length);
    assert.doesNotMatch(JSON.stringify(shop.web.spec.endpoint), /8099/);
  }
});

test('a Service that nobody has changed names nothing, also after the upgrade', async () => {
  const base = { selector: { app: 'web' }, ports: [{ port: 80 }] };
  const specs = {
    routed: base,
    headless: { ...base, clusterIP: 'None' },
    node: { ...base, type: 'NodePort', sessionAffinity: 'ClientIP' },
    balanced: { ...base, type: 'LoadBalancer' },
    outside: { type: 'ExternalName', externalName: 'db.test' },
    manual: { ports: base.ports },
  };
  const ingress = object('Ingress', 'web', {
    apiVersion: 'networking.k8s.io/v1',
    spec: { defaultBackend: { service: { name: 'routed', port: { number: 80 } } } },
  });
  for (const level of [LEVEL_0_3, LEVEL_0_4]) {
    const shop = await Shop.of('Deployment', level);
    for (const [name, spec] of Object.entries(specs)) await shop.put(object('Service', name, { spec }));
    await shop.put(ingress);
    await shop.run(5);
    const before = [...shop.store.all('service')];
    if (level === LEVEL_0_3) shop.upgrade();
    await shop.keep();
    assert.doesNotMatch(JSON.stringify(await shop.list('Service')), /swarmd.overrides/);
    assert.deepEqual([...shop.store.all('service')], before);
  }
});

test('many changed workloads follow in several commits', async () => {
  const shop = new Shop(LEVEL_0_4);
  await shop.deployFiles(
    'shop',
    Array.from({ length: 12 }, (_, n) => running('Deployment', `w${n}`, 'app:1')),
  );
  for (const one of Array.from(shop.store.all('service')))
    shop.replace(withValue(one, ['spec', 'task', 'container', 'image'], 'app:2'));
  assert.equal(reflectionActions(shop.context, 'shop').length, 10);
  await shop.keep();
  for (const one of await shop.list('Deployment')) assert.equal(at(one, `${MAIN}.image`), 'app:2');
});

test('a manifest that has caught up gets its field back', async () => {
  const shop = await Shop.of();
  await shop.update({ 'task.container.image': 'app:2' });
  await shop.keep();
  for (const image of ['app:2', 'app:3']) await shop.patch(web('Deployment', { image }), { type: 'apply' });
  assert.equal(shop.web.spec.task.container.image, 'app:3');
});

test('a secret and a network from outside the stack stay', async () => {
  const shop = await Shop.of();
  await shop.call('secret.create', { spec: { name: 'key', labels: {}, data: btoa('x') } });
  await shop.call('network.create', { spec: { name: 'edge', driver: 'overlay' } });
  await shop.update({
    'task.container.secrets': [
      { id: '', name: 'key', file: { name: 'key', uid: '0', gid: '0', mode: 0o400 } },
    ],
    'task.networks': [{ target: 'edge', aliases: [] }, ...shop.web.spec.task.networks],
  });
  const { task } = shop.web.spec;
  await shop.patch({ spec: { replicas: 2 } });
  assert.deepEqual(
    [shop.web.spec.task, await shop.listed()],
    [task, 'task.container.secrets.key, task.networks.edge'],
  );
});

test('overrides outlast a replacement of the object, and go with `none`', async () => {
  const shop = await Shop.of();
  await shop.update({
    'task.container.init': true,
    'task.container.labels.note': 'a b',
    'task.container.dir': '/x',
  });
  assert.equal(await shop.listed(), 'task.container.init, task.container.labels.note');
  assert.match((await shop.put(web())).warnings.join(), /keeps what was changed.*swarmd.overrides=none/);
  assert.equal(shop.web.spec.task.container.init, true);
  await shop.patch({ metadata: { annotations: { 'swarmd.overrides': 'none' } } });
  assert.equal(shop.web.spec.task.container.init, undefined);
});

test('`service scale` from 0 turns the autoscaler on, whose counts are generations', async () => {
  const shop = await Shop.of();
  await shop.patch({ spec: { ...inMain({ resources: { requests: { cpu: '1' } } }).spec, replicas: 0 } });
  const spec = { scaleTargetRef: { kind: 'Deployment', name: 'web' }, maxReplicas: 5 };
  await shop.put(object('HorizontalPodAutoscaler', 'auto', { spec }));
  await shop.update({ 'mode.replicas': 3 });
  const generation = Number(await shop.shown('metadata.generation'));
  assert.equal(shop.web.spec.autoscale?.max, 5);
  shop.replace({ ...shop.web, spec: { ...shop.web.spec, mode: { kind: 'replicated', replicas: 4 } } });
  assert.equal(await shop.shown('metadata.generation'), generation + 1);
  await shop.put(site(1));
  assert.deepEqual([await shop.shown('spec.replicas'), await shop.listed()], [4, '']);
});

test('the other kinds show a change too, and no later write runs a job again', async () => {
  const pod = { ...(at(web(), 'spec.template.spec') as object), restartPolicy: 'Never' };
  const job = { apiVersion: 'batch/v1', spec: { template: { spec: pod } } };
  const cron = { ...job, spec: { schedule: '0 0 * * *', jobTemplate: { spec: job.spec } } };
  for (const [kind, rest] of Object.entries({
    Job: job,
    CronJob: cron,
    Pod: { spec: pod },
    DaemonSet: web('DaemonSet'),
  })) {
    const shop = await Shop.of(kind, LEVEL_0_4, object(kind, 'web', rest));
    await shop.update({
      'task.container.image': 'app:2',
      ...(kind === 'CronJob' && { 'schedule.suspended': true }),
    });
    assert.match(JSON.stringify(await shop.shown('spec')), /app:2/);
    const { jobIteration } = shop.web;
    await shop.put(site(1));
    assert.deepEqual(
      [await shop.listed(), shop.web.spec.task.container.image, shop.web.jobIteration],
      ['', 'app:2', jobIteration],
    );
  }
});

test("a deployer's image does not get the host path that an admin's workload waits for", async () => {
  for (const waits of [true, false]) {
    const shop = await Shop.of();
    await shop.patch(
      inPod({
        containers: [{ name: 'main', volumeMounts: [{ name: 'd', mountPath: '/d' }] }],
        volumes: [{ name: 'd', persistentVolumeClaim: { claimName: 'data' } }],
      }),
    );
    await shop.update({ 'task.container.image': 'other:1' }, deployerOf('shop'));
    if (waits) await shop.keep();
    await shop.put(object('PersistentVolume', 'disk', { spec: { hostPath: { path: '/srv' } } }));
    await shop.put(object('PersistentVolumeClaim', 'data', { spec: { volumeName: 'disk' } }));
    await shop.keep();
    assert.doesNotMatch(JSON.stringify(shop.web.spec), /\/srv/);
  }
});

test('what was changed under 0.3.0 shows after the upgrade, which writes no service', async () => {
  const shop = await Shop.of('Deployment', LEVEL_0_3);
  await shop.put(running('Deployment', 'api', 'api:1'));
  await shop.update({ 'task.container.image': 'app:2', 'task.container.init': true });
  const before = shop.web;
  shop.upgrade();
  assert.deepEqual(
    [await shop.shown(`${MAIN}.image`), await shop.listed()],
    ['app:2', 'task.container.init'],
  );
  assert.deepEqual([shop.web, (await shop.get('Deployment', 'api')).metadata.generation], [before, 1]);
});

test('a patch does not bring a removed service back', async () => {
  const shop = await Shop.of();
  await shop.call('service.remove', { ref: 'shop_web' });
  await assert.rejects(shop.patch({ spec: { replicas: 2 } }), /not found/);
  await shop.keep();
  assert.deepEqual(await shop.names('Deployment'), []);
});

test("a patch of the scale may name the workload's kind, as Ansible's does", async () => {
  const shop = await Shop.of();
  await shop.patch(
    { kind: 'Deployment', metadata: { name: 'web', ...SHOP }, spec: { replicas: 3 } },
    {},
    'scale',
  );
  assert.equal(await shop.shown('spec.replicas'), 3);
});
