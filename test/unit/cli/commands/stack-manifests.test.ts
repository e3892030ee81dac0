/** `stack deploy` applies Kubernetes manifests as stored objects. */
import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';
import { describe, test, type TestContext } from 'node:test';
import { secretIdsOf } from '../../../../src/model/file-references.ts';
import { readManifests } from '../../../../src/stacks/formats/detect.ts';
import { loadManifests } from '../../../../src/stacks/formats/load.ts';
import { object, podSpec, workload } from '../../../support/fixtures/kubernetes.ts';
import { deployerOf } from '../../../support/fixtures/kubernetes-cluster.ts';
import { startManifestCli, textOf } from '../../../support/fixtures/manifest-cli.ts';

const web = (container: object = {}, spec: object = {}) =>
  workload('Deployment', 'web', spec, podSpec(container));
const service = (name: string, spec: object = {}, metadata: object = {}) =>
  object('Service', name, { spec: { selector: { app: name }, ports: [{ port: 80 }], ...spec } }, metadata);
const ingress = (name: string, host = `${name}.test`) => {
  const paths = [{ path: '/', pathType: 'Prefix', backend: { service: { name, port: { number: 80 } } } }];
  return object('Ingress', name, {
    apiVersion: 'networking.k8s.io/v1',
    spec: { rules: [{ host, http: { paths } }] },
  });
};
const policy = object('NetworkPolicy', 'closed', {
  apiVersion: 'networking.k8s.io/v1',
  spec: { podSelector: {}, policyTypes: ['Ingress'] },
});
const database = (container: object = {}, pod: object = {}, metadata: object = {}, claim = 'data') =>
  workload(
    'StatefulSet',
    'db',
    { serviceName: 'db', volumeClaimTemplates: [{ metadata: { name: claim }, spec: {} }] },
    podSpec({ volumeMounts: [{ name: claim, mountPath: '/data' }], ...container }, pod),
    metadata,
  );
/** What a client of 0.2.0 makes of the objects. */
const translated = (objects: readonly object[]) =>
  loadManifests(
    readManifests([{ file: 'old.yaml', text: textOf(objects) }]) ?? assert.fail(),
    'shop',
    undefined,
    7,
  );

describe('applying', () => {
  test('objects that are not in the files stay, and --prune removes only those from files', async (t) => {
    const { deploy, put, service: find, stored, run } = await startManifestCli(t);
    await deploy([web(), service('web'), ingress('web'), policy], 'default');
    await put(object('ConfigMap', 'by-hand'), 'default', 'create');
    await deploy([web({ image: 'app:2' })], 'default');
    assert.ok(find('default_web').spec.networkPolicy && find('default_web-svc').spec.routes);
    const { stdout } = await deploy([web({ image: 'app:2' })], '--prune default');
    assert.match(stdout, /^Removing Ingress web$.*^Removing service default_web-svc$/ms);
    assert.equal(find('default_web').spec.networkPolicy, undefined);
    assert.deepEqual(
      stored('default')
        .map(({ name }) => name)
        .sort(),
      ['by-hand', 'web'],
    );
    assert.match(
      (await run('stack inspect --pretty default')).stdout,
      /Objects:\s+ConfigMap by-hand, Deployment web/,
    );
  });

  test('files without a workload deploy, and reach the workload that waited for them', async (t) => {
    const { deploy, service: find } = await startManifestCli(t);
    const user = web({ envFrom: [{ configMapRef: { name: 'app' } }] });
    const role = object('ClusterRole', 'system:web', { apiVersion: 'rbac.authorization.k8s.io/v1' });
    assert.match((await deploy([role])).stderr, /^note: stdin:1: ClusterRole\/system:web: .*gives no rights/);
    assert.match((await deploy([user], '--atomic shop', 1)).stderr, /waits for ConfigMap app, so an atomic/);
    await deploy([user]);
    const { stdout } = await deploy([object('ConfigMap', 'app', { data: { A: '1' } })]);
    assert.match(stdout, /^Creating ConfigMap app\nUpdating service shop_web/);
    assert.equal(find('shop_web').spec.task.waitsFor, undefined);
  });

  test('what others have set stays, and what the files have dropped goes', async (t) => {
    const { deploy, put, document, service: find, run } = await startManifestCli(t);
    await deploy([web({ env: [{ name: 'A', value: '1' }], workingDir: '/a' })]);
    const patched = document('Deployment', 'web');
    patched.spec.template.metadata.annotations = { 'kubectl.kubernetes.io/restartedAt': 'noon' };
    patched.spec.template.spec.containers[0].env.push({ name: 'B', value: '2' });
    await put(patched);
    await run('service scale --detach shop_web=4');
    await deploy([web({ env: [{ name: 'C', value: '3' }] })]);
    const { mode, task } = find('shop_web').spec;
    assert.deepEqual(
      [mode, task.container.env, task.container.dir],
      [{ kind: 'replicated', replicas: 4 }, ['B=2', 'C=3'], undefined],
    );
    assert.deepEqual(document('Deployment', 'web').spec.template.metadata, patched.spec.template.metadata);
    await deploy([web({}, { replicas: 2 })]);
    await run('service scale --detach shop_web=5');
    await deploy([web({}, { replicas: 2 })]);
    assert.deepEqual(find('shop_web').spec.mode, { kind: 'replicated', replicas: 2 });
    await deploy([web()]);
    assert.deepEqual(find('shop_web').spec.mode, { kind: 'replicated', replicas: 1 });
  });

  test('a plan covers an object that changes no service', async (t) => {
    const { cli, deploy, run, store } = await startManifestCli(t);
    const settings = (value: string) => [object('ConfigMap', 'app', { data: { value } })];
    await deploy([web(), ...settings('1')]);
    await deploy([web(), ...settings('1')]);
    assert.equal(store.get('stack', 'shop')?.revision, 1);
    cli.stdin = textOf(settings('2'));
    const { stdout } = await run('stack diff --exit-code -c - shop', 2);
    const [, digest] = /^~ ConfigMap app$.*^Plan: (\w+)$/ms.exec(stdout) ?? assert.fail(stdout);
    assert.match(
      (await deploy(settings('3'), `--plan ${digest} shop`, 1)).stderr,
      /no longer the one that was shown/,
    );
    assert.match(
      (await deploy(settings('2'), '--dry-run shop')).stdout,
      /^Would update ConfigMap app\nnothing/,
    );
    await deploy(settings('2'), `--plan ${digest} shop`);
  });

  test('pinned images and their platforms outlast a change of another object', async (t) => {
    const { api, deploy, service: find } = await startManifestCli(t);
    const [pinned, platforms] = [`app:1@sha256:${'1'.repeat(64)}`, [{ os: 'linux', architecture: 'arm64' }]];
    const choice = {
      kind: 'Deployment',
      namespace: 'default',
      name: 'web',
      images: { 'app:1': pinned },
      platforms,
    };
    const manifests = { documents: [{ document: web(), file: 'web.yaml', lines: 1 }], workloads: [choice] };
    await api.call('stack.apply', {
      stack: 'shop',
      definition: null,
      revision: null,
      prune: false,
      digest: null,
      manifests,
    });
    for (const objects of [[policy], [web()]]) {
      await deploy(objects);
      const { container, placement } = find('shop_web').spec.task;
      assert.deepEqual([container.image, placement.platforms], [pinned, platforms]);
    }
  });

  test('an object keeps the namespace that it joined, and a namesake renames nothing', async (t) => {
    const { deploy, stored } = await startManifestCli(t);
    await deploy([database(), service('db', {}, { namespace: 'prod' })]);
    await deploy([database({ image: 'app:2' })]);
    await deploy([database({}, {}, { namespace: 'test' })]);
    assert.deepEqual(
      stored()
        .map(({ namespace, service: name }) => `${namespace} ${name}`)
        .sort(),
      ['prod shop_db', 'prod shop_db-svc', 'test shop_test-db'],
    );
  });

  test('no workload moves to another volume unannounced', async (t) => {
    const { deploy } = await startManifestCli(t);
    const claiming = (claimName: string) => {
      const volumes = [{ name: 'a', persistentVolumeClaim: { claimName } }];
      return workload(
        'Deployment',
        'web',
        {},
        podSpec({ volumeMounts: [{ name: 'a', mountPath: '/a' }] }, { volumes }),
      );
    };
    await deploy([database(), claiming('a')]);
    assert.match(
      (await deploy([database({}, {}, {}, 'pg')], 'shop', 1)).stderr,
      /stdin:1: StatefulSet\/db: shop_db would move from shop_data-db-N to the volume shop_pg-db-N/,
    );
    assert.match(
      (await deploy([claiming('b')])).stderr,
      /warning: .*shop_web would move from shop_a to the volume shop_b/,
    );
    const moved = await deploy([database({}, {}, { namespace: 'prod' })], '--prune shop');
    assert.match(moved.stderr, /warning: .*shop_prod-db would move from shop_data-db-N/);
  });

  test("a namesake of kubectl's, and what would extend the API, are warned of", async (t) => {
    const { deploy, put } = await startManifestCli(t);
    await put(web(), 'default', 'create');
    const hook = object('ValidatingWebhookConfiguration', 'a', {
      apiVersion: 'admissionregistration.k8s.io/v1',
    });
    const kinds = object('CustomResourceDefinition', 'b', { apiVersion: 'apiextensions.k8s.io/v1' });
    const { stderr } = await deploy([web(), hook, kinds]);
    assert.match(
      stderr,
      /warning: stdin:1: Deployment\/web: stack default has an object of this name from kubectl/,
    );
    assert.match(
      stderr,
      /warning: stdin:2: .*calls no admission webhooks\nwarning: stdin:3: .*no custom resources/,
    );
  });

  test('`up` stores the workloads that it names, with their scale', async (t) => {
    const { cli, run, stored, service: find } = await startManifestCli(t);
    cli.stdin = textOf([web(), database(), policy]);
    await run('up -f - -p shop --no-wait --resolve-image never --scale web=3 web');
    assert.deepEqual(
      stored()
        .map(({ name }) => name)
        .sort(),
      ['closed', 'web'],
    );
    assert.deepEqual(find('shop_web').spec.mode, { kind: 'replicated', replicas: 3 });
    await run('up -f - -p shop --no-wait --resolve-image never');
    assert.deepEqual([stored().length, find('shop_web').spec.mode], [3, { kind: 'replicated', replicas: 1 }]);
  });

  test('malformed manifests change nothing', async (t) => {
    const { api, stored } = await startManifestCli(t);
    const deep = JSON.parse(`${'{"a":'.repeat(600)}1${'}'.repeat(600)}`) as object;
    const plan = (given: object, stack = 'shop') =>
      api.call('stack.apply', {
        ...{ stack, definition: null, revision: null, prune: false, digest: null },
        manifests: { documents: [given] } as never,
      });
    await assert.rejects(
      plan({ document: deep }),
      /documents\[0\]\.document: must be an object of up to 500 levels/,
    );
    await assert.rejects(plan({ document: web(), lines: { line: 'x' } }), /must be line numbers/);
    await assert.rejects(
      plan({ document: { kind: 'Pod', apiVersion: 'v1', metadata: 3 } }),
      /must be a mapping/,
    );
    await assert.rejects(plan({ document: web() }, ''), /invalid stack name/);
    assert.deepEqual(stored(), []);
  });
});

describe('the secrets of a workload with a volume', () => {
  const HELM = { labels: { 'app.kubernetes.io/managed-by': 'Helm' } };
  const login = (password: string, metadata: object = HELM) =>
    object('Secret', 'login', { data: { password: Buffer.from(password).toString('base64') } }, metadata);
  const byKey = { env: [{ name: 'PW', valueFrom: { secretKeyRef: { name: 'login', key: 'password' } } }] };
  const whole = { envFrom: [{ secretRef: { name: 'login' } }] };
  const mounts = [
    { name: 'data', mountPath: '/data' },
    { name: 'login', mountPath: '/login' },
  ];
  const loginVolume = { name: 'login', secret: { secretName: 'login' } };
  const claim = { name: 'data', persistentVolumeClaim: { claimName: 'data' } };

  async function start(t: TestContext) {
    const site = await startManifestCli(t);
    const valuesOf = (name: string) =>
      secretIdsOf(site.service(name).spec.task).map((id) =>
        Buffer.from(site.store.get('secret', id)?.spec.data ?? '', 'base64').toString(),
      );
    return { ...site, valuesOf };
  }

  for (const [way, user] of Object.entries({
    'a variable': database(byKey),
    envFrom: database(whole),
    'a file': database({ volumeMounts: mounts }, { volumes: [loginVolume] }),
    'a Deployment': workload(
      'Deployment',
      'db',
      {},
      podSpec({ volumeMounts: mounts }, { volumes: [loginVolume, claim] }),
    ),
  })) {
    test(`a rendered password stays until it is changed on purpose: ${way}`, async (t) => {
      const { deploy, valuesOf, store } = await start(t);
      await deploy([login('first-one'), user]);
      const { stderr } = await deploy([login('second-one'), user]);
      assert.match(
        stderr,
        /warning: stdin:1: Secret\/login: the key "password" keeps .* --change-secret login/,
      );
      assert.deepEqual([valuesOf('shop_db'), store.get('stack', 'shop')?.revision], [['first-one'], 1]);
      const changed = await deploy([login('second-one')], '--change-secret login shop');
      assert.match(
        changed.stderr,
        /warning: .*the key "password" changes, but shop_db may have the old value/,
      );
      assert.deepEqual(valuesOf('shop_db'), ['second-one']);
      assert.doesNotMatch(stderr + changed.stderr, /first-one|second-one/);
    });
  }

  test('its copies stay too, while settings and the secrets of other workloads change', async (t) => {
    const { deploy, valuesOf } = await start(t);
    const chart = (password: string, n: number) =>
      `# Source: shop/templates/all.yaml\n${textOf([
        object('Secret', 'login', { stringData: { password, settings: `a: 1\nb: ${n}\n` } }),
        object('Secret', 'client', { stringData: { url: `pg://app:${password}@db`, session: `key-${n}` } }),
        database(whole),
        web({ envFrom: [{ secretRef: { name: 'client' } }] }),
      ])}`;
    await deploy(chart('first-one', 1));
    assert.match((await deploy(chart('second-one', 2))).stderr, /"password" keeps.*"settings" changes/s);
    assert.deepEqual(valuesOf('shop_db').sort(), ['a: 1\nb: 2\n', 'first-one']);
    assert.deepEqual(valuesOf('shop_web').sort(), ['key-2', 'pg://app:first-one@db']);
  });

  test('a Secret written by hand changes with a warning', async (t) => {
    const { deploy, valuesOf } = await start(t);
    await deploy([login('first-one', {}), database(byKey)]);
    assert.match(
      (await deploy([login('second-one', {})])).stderr,
      /Secret\/login: the key "password" changes/,
    );
    assert.deepEqual(valuesOf('shop_db'), ['second-one']);
  });

  test('it stays for a workload of another stack, and for one that 0.2.0 deployed', async (t) => {
    const { deploy, deployTranslated, valuesOf, document } = await start(t);
    await deployTranslated(translated([login('first-one'), database(byKey)]));
    assert.match((await deploy([login('second-one'), database(byKey)])).stderr, /"password" keeps/);
    assert.deepEqual(valuesOf('shop_db'), ['first-one']);
    await deploy([{ ...database(byKey), metadata: { name: 'posts' } }], 'blog');
    assert.match((await deploy([login('third-one')], '--prune shop')).stderr, /"password" keeps/);
    assert.match((await deploy([login('fourth-one')])).stderr, /keeps .* a workload of stack blog/);
    assert.deepEqual(document('Secret', 'login'), login('first-one'));
  });
});

describe('a stack that a client has translated', () => {
  const scaler = object('HorizontalPodAutoscaler', 'web', {
    apiVersion: 'autoscaling/v1',
    spec: { scaleTargetRef: { kind: 'Deployment', name: 'web' }, maxReplicas: 3 },
  });
  const app = web({ resources: { requests: { cpu: '10m' } } });
  const all = [app, service('web'), ingress('web'), policy, scaler];

  test('some of its files are refused, and all of them change nothing', async (t) => {
    const { cli, deploy, deployTranslated, run, service: find } = await startManifestCli(t);
    await deployTranslated(translated(all));
    assert.match(
      (await deploy([app], 'shop', 1)).stderr,
      /deploy all its files once.*shop_web would lose the ports of its Services, its network policy, autoscaling/s,
    );
    assert.match(
      (await deploy([app, service('web'), policy, scaler], 'shop', 1)).stderr,
      /web-svc would lose routes/,
    );
    cli.stdin = textOf(all);
    await run('stack diff --exit-code -c - shop');
    assert.match(
      (await deploy([database()])).stderr,
      /warning: the objects of shop_web, shop_web-svc are not stored yet/,
    );
    await deploy(all);
    await deploy([app]);
    assert.equal(find('shop_web').specVersion, 1);
  });

  test('its tasks stay until a real change, even one that 0.2.0 would not have seen', async (t) => {
    const { deploy, deployTranslated, put, document, service: find } = await startManifestCli(t);
    const held = database({ args: ['$(A)'], env: [{ name: 'A', value: '1' }] });
    Object.assign((held as { spec: object }).spec, { updateStrategy: { type: 'OnDelete' } });
    await deployTranslated(translated([app, held, workload('Job', 'seed')]));
    await deploy([app, held, workload('Job', 'seed')]);
    assert.deepEqual(
      ['shop_web', 'shop_db', 'shop_seed'].map((name) => find(name).specVersion),
      [1, 1, 1],
    );
    assert.equal(find('shop_db').spec.identity?.partition, 1);
    const { task } = find('shop_web').spec;
    const patched = document('Deployment', 'web');
    await put({ ...patched, spec: { ...patched.spec, paused: true } });
    assert.deepEqual([find('shop_web').spec.rollout?.paused, find('shop_web').spec.task], [true, task]);
    patched.spec.template.metadata.annotations = { 'kubectl.kubernetes.io/restartedAt': 'noon' };
    await put(patched);
    assert.deepEqual(find('shop_web').spec.task.pod, { restart: 'always' });
  });

  test("the same holds for Marathon's health checks", async (t) => {
    const { deploy, deployTranslated, service: find } = await startManifestCli(t);
    const checked = (count: number) => ({
      id: 'web',
      container: { docker: { image: 'web' } },
      healthChecks: Array.from({ length: count }, (_, i) => ({
        protocol: 'COMMAND',
        command: { value: `check ${i}` },
      })),
    });
    await deployTranslated(translated([checked(2)]));
    const checks: unknown[] = [];
    for (const count of [2, 2, 3, 1, 2]) {
      await deploy([checked(count)]);
      checks.push(find('shop_web').spec.task.container.moreProbes?.length);
    }
    assert.deepEqual(checks, [undefined, undefined, 2, undefined, 1]);
  });

  test('no namesake is renamed, or takes the place of another', async (t) => {
    const { deploy, deployTranslated } = await startManifestCli(t);
    const [prod, staging] = ['prod', 'staging'].map((namespace) => database({}, {}, { namespace })) as [
      object,
      object,
    ];
    await deployTranslated(translated([prod]));
    assert.match(
      (await deploy([prod, staging], '--prune shop', 1)).stderr,
      /shop_db would become shop_prod-db/,
    );
    assert.match((await deploy([staging], 'shop', 1)).stderr, /shop_db would lose its namespace prod/);
    await deploy([prod]);
    assert.match(
      (await deploy([prod, staging])).stdout,
      /shop_db is up to date\nCreating service shop_staging-db/,
    );
  });

  test("its definition displaces the objects from files, and is refused for kubectl's", async (t) => {
    const { deploy, deployTranslated, put, stored, service: find } = await startManifestCli(t);
    await deploy(all);
    const { warnings } = await deployTranslated(translated([web({ image: 'app:2' })]));
    assert.match(warnings.join(), /forgets the objects of its files/);
    assert.deepEqual(stored(), []);
    await deploy([object('ConfigMap', 'app')]);
    assert.equal(find('shop_web').spec.task.container.image, 'app:2');
    await put(database(), 'shop', 'create');
    await assert.rejects(deployTranslated(translated([app]), true), /shop_db follows the StatefulSet db/);
  });
});

describe("Helm's hooks", () => {
  const hook = (name: string, events: string) =>
    workload('Job', name, {}, podSpec({ envFrom: [{ configMapRef: { name: 'app' } }] }), {
      annotations: { 'helm.sh/hook': events },
    });
  const settings = (A: string) => object('ConfigMap', 'app', { data: { A } });

  test('a hook does not wait for a pod that may wait for it', async (t) => {
    const { deploy, service: find } = await startManifestCli(t);
    const gated = workload(
      'Deployment',
      'gated',
      {},
      podSpec({}, { initContainers: [{ name: 'wait', image: 'a' }] }),
    );
    await deploy([settings('1'), web(), gated, hook('seed', 'post-install')]);
    assert.deepEqual(
      find('shop_seed').spec.dependsOn?.map(({ service: name }) => name),
      ['shop_web'],
    );
  });

  test('an install hook holds workloads until the next files, and never runs again', async (t) => {
    const { deploy, put, service: find } = await startManifestCli(t);
    const chart = [settings('1'), web(), hook('init', 'pre-install')];
    await deploy(chart);
    const { spec } = find('shop_init');
    await put(web({}, { replicas: 2 }));
    assert.equal(find('shop_web').spec.dependsOn?.[0]?.service, 'shop_init');
    await deploy([settings('2')]);
    assert.equal(find('shop_web').spec.dependsOn, undefined);
    await deploy(chart);
    assert.deepEqual(find('shop_init').spec, spec);
  });

  test('a hook that others wait for outlasts its time to live', async (t) => {
    const { deploy, service: find } = await startManifestCli(t);
    const annotations = { 'helm.sh/hook': 'pre-install' };
    await deploy([
      web(),
      workload('Job', 'init', { ttlSecondsAfterFinished: 0 }, podSpec(), { annotations }),
    ]);
    assert.equal(find('shop_init').spec.job?.ttlMs, undefined);
  });

  test('Helm orders the hooks that it sends itself', async (t) => {
    const { put, service: find } = await startManifestCli(t);
    await put(web(), 'shop', 'create');
    await put(hook('init', 'pre-upgrade'), 'shop', 'create');
    await put(hook('seed', 'post-upgrade'), 'shop', 'create');
    assert.deepEqual(
      [find('shop_web').spec.dependsOn, find('shop_seed').spec.dependsOn],
      [undefined, undefined],
    );
  });
});

describe('a deployer', () => {
  const annotated = web();
  Object.assign((annotated as { spec: { template: { metadata: object } } }).spec.template.metadata, {
    annotations: { note: 'a' },
  });
  const site = (stack: string) => [
    ...[annotated, service('web'), ingress('web', `web.${stack}.test`), workload('Job', 'seed'), policy],
    ...[database(), service('db'), ingress('db', `db.${stack}.test`)],
  ];

  test('needs no grant for ordinary workloads, even beside namesakes', async (t) => {
    const { cli, deploy } = await startManifestCli(t);
    for (const stack of ['shop', 'blog']) {
      cli.node.caller = deployerOf(stack);
      await deploy(site(stack), stack);
    }
  });

  test("needs no grant beside a neighbour with a pod's name, and cannot compare its secrets", async (t) => {
    const { cli, deploy } = await startManifestCli(t);
    const user = web({ envFrom: [{ secretRef: { name: 'pw' } }] });
    await deploy('services: {db-1: {image: a}}', 'blog');
    await deploy([user, object('Secret', 'pw', { stringData: { A: 'sesame' } })], 'shop_eu');
    cli.node.caller = deployerOf('shop');
    await deploy(site('shop'), 'shop');
    const guess = (A: string) => [
      web({ envFrom: [{ secretRef: { name: 'eu_pw' } }] }),
      object('Secret', 'eu_pw', { stringData: { A } }),
    ];
    assert.equal(
      (await deploy(guess('sesame'), 'shop', 1)).stderr,
      (await deploy(guess('other'), 'shop', 1)).stderr,
    );
  });
});
