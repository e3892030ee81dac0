/** Every role against every route of Kubernetes' API, and its bad input, through a manager that does not lead. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { Agent } from 'node:https';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import { apiVersionOf } from '../../../src/manager/controllers/kubernetes/schema/resources.ts';
import { type Route, routes } from '../../../src/kubernetes/server/routes.ts';
import { includesRole, type Role } from '../../../src/model/access/caller.ts';
import type { Daemon } from '../../e2e/lib/daemon.ts';
import { type Body, KubernetesClient, type KubernetesRequest } from '../../support/access/kubernetes.ts';
import {
  authorities,
  base64,
  type CallerName,
  callerNames,
  OWN,
  VALUE_MARK,
} from '../../support/access/scene.ts';
import { freePort } from '../../support/free-port.ts';
import { waitFor, waitForAudit } from '../../support/wait.ts';
import { LocalCluster } from '../lib/cluster.ts';

const cluster = new LocalCluster();
const slow = { timeoutMs: 60_000 };
const agent = new Agent({ keepAlive: true });
const clients = {} as Record<CallerName, KubernetesClient>;
let leader: Daemon;
let to: { host: string; port: number; ca: string; agent: Agent };

const CORE = `/api/v1/namespaces/${OWN}`;
const DEPLOYMENTS = `/apis/apps/v1/namespaces/${OWN}/deployments`;
const REVIEWS = '/apis/authorization.k8s.io/v1/selfsubjectaccessreviews';

function deployment(name: string, pod: object = {}): object {
  const containers = [{ name: 'app', image: 'app:1', env: [{ name: 'PASSWORD', value: VALUE_MARK }] }];
  const template = { metadata: { labels: { app: name } }, spec: { containers, ...pod } };
  return { metadata: { name }, spec: { selector: { matchLabels: { app: name } }, template } };
}

async function created(path: string, body: object): Promise<Body> {
  const answer = await clients.deployer.send({ method: 'POST', path, body });
  assert.equal(answer.code, 201, answer.body.message);
  return answer.body;
}

async function* eventsOf(
  client: KubernetesClient,
  path: string,
): AsyncGenerator<{ type: string; object: Body }> {
  const input = await client.open({ path });
  try {
    for await (const line of createInterface({ input }))
      yield JSON.parse(line) as { type: string; object: Body };
  } finally {
    input.destroy();
  }
}

before(async () => {
  leader = await cluster.init('m1');
  const port = await freePort();
  await cluster.join('m2', leader, 'manager', '--kube-api-addr', `127.0.0.1:${port}`);
  to = { host: '127.0.0.1', port, agent, ca: (await leader.call('cluster.inspect', {})).rootCertificatePem };
  for (const name of callerNames) {
    const { role, stacks } = authorities[name];
    const create = () =>
      leader.call('identity.create', { name, role, ...(stacks === null ? {} : { stacks }) });
    clients[name] = new KubernetesClient(to, (await waitFor('the feature level', create, slow)).token);
  }
  const secret = { metadata: { name: 'key' }, data: { key: base64(VALUE_MARK) } };
  await waitFor('the first write', () => created(`${CORE}/secrets`, secret), slow);
  await created(DEPLOYMENTS, deployment('web'));
});
after(() => {
  cluster.remove();
  agent.destroy();
});

/** The least role by subresource and verb. It repeats the docs, not the server's table. */
const LEAST: Readonly<Record<string, Role>> = Object.fromEntries([
  ...['get', 'list', 'watch', 'status get', 'scale get', 'log get'].map((key) => [key, 'viewer']),
  ...[
    'create',
    'update',
    'patch',
    'delete',
    'deletecollection',
    'scale update',
    'scale patch',
    'eviction create',
  ]
    .concat(['exec', 'attach', 'portforward'].flatMap((name) => [`${name} get`, `${name} create`]))
    .map((key) => [key, 'deployer']),
]);

function leastRole({ resource, subresource, verb }: Route): Role {
  const key = `${subresource} ${verb}`.trim();
  const least = LEAST[key] ?? assert.fail(`the route ${resource.plural} ${key} needs a rule in this test`);
  if (resource.kind.startsWith('SelfSubject')) return 'viewer';
  if (resource.kind === 'Node' && least !== 'viewer') return 'operator';
  return resource.kind === 'Secret' ? 'deployer' : least;
}

/** A request that changes nothing, in the callers' own namespace. */
function sampleOf({ resource, subresource, verb }: Route): KubernetesRequest {
  const methods: Record<string, string> = { create: 'POST', update: 'PUT', patch: 'PATCH' };
  const isNamed = subresource !== '' || ['get', 'update', 'patch', 'delete'].includes(verb);
  const parts = [
    resource.group === '' ? 'api' : 'apis',
    apiVersionOf(resource),
    resource.isNamespaced && `namespaces/${OWN}`,
    resource.plural,
    isNamed && `${OWN}-missing`,
    subresource,
  ];
  const method = verb.startsWith('delete') ? 'DELETE' : (methods[verb] ?? 'GET');
  const query = `labelSelector=missing&watch=${verb === 'watch'}`;
  return {
    method,
    path: `/${parts.filter(Boolean).join('/')}?${query}`,
    ...(method !== 'GET' && { body: {} }),
  };
}

async function codeOf(client: KubernetesClient, sample: KubernetesRequest): Promise<number> {
  const response = await client.open(sample);
  if (response.headers['content-length'] === undefined) response.destroy();
  else await text(response);
  return response.statusCode ?? 0;
}

async function mayDo(name: CallerName, resourceAttributes: object): Promise<boolean | undefined> {
  const path = REVIEWS;
  return (await clients[name].send({ method: 'POST', path, body: { spec: { resourceAttributes } } })).body
    .status?.allowed;
}

for (const name of callerNames) {
  test(`${name} is denied exactly the routes above its role, and access reviews agree`, async () => {
    for (const same of Map.groupBy(routes, ({ resource }) => resource).values()) {
      const check = async (route: Route): Promise<void> => {
        const { resource, subresource, verb } = route;
        const sample = sampleOf(route);
        const isAllowed = includesRole(authorities[name].role, leastRole(route));
        const code = await codeOf(clients[name], sample);
        const seen = `${sample.method} ${sample.path}: ${code}`;
        assert.ok(isAllowed ? [200, 201, 400, 404, 422].includes(code) : code === 403, seen);
        if (!['Pod', 'Secret', 'Deployment', 'Node'].includes(resource.kind)) return;
        const asked = { group: resource.group, resource: resource.plural, subresource, verb, namespace: OWN };
        assert.equal(await mayDo(name, asked), isAllowed, seen);
      };
      await Promise.all(same.map(check));
    }
  });
}

test('a client without credentials gets only the health checks', async () => {
  const anonymous = new KubernetesClient(to);
  const paths = ['/version', '/api', '/apis', '/openapi/v3', '/nothing'].map((path) => ({ path }));
  const pods = routes.filter(({ resource }) => resource.kind === 'Pod').map(sampleOf);
  for (const sample of [...paths, ...pods]) assert.equal(await codeOf(anonymous, sample), 401, sample.path);
  for (const path of ['/healthz', '/livez', '/readyz']) assert.equal(await codeOf(anonymous, { path }), 200);
});

test('a viewer learns no hidden value, not by a test or a dry run either, and the denial is audited', async () => {
  const path = `${DEPLOYMENTS}/web`;
  const guess = [{ op: 'test', path: '/spec/template/spec/containers/0/env/0/value', value: VALUE_MARK }];
  const headers = { 'content-type': 'application/json-patch+json' };
  // Denials that follow many others of their caller are only counted, so the caller must be new.
  const { token } = await leader.call('identity.create', { name: 'prying', role: 'viewer' });
  const viewer = new KubernetesClient(to, token);
  await waitFor('the new token', async () => (await codeOf(viewer, { path })) === 200, slow);
  for (const [sample, expected] of [
    [{ path }, 200],
    [{ path: `${CORE}/secrets/key` }, 403],
    [{ method: 'PATCH', path: `${path}?dryRun=All`, body: {} }, 403],
    [{ method: 'PATCH', path: `${path}?dryRun=All`, body: guess, headers }, 403],
  ] as const) {
    const { code, body } = await viewer.send(sample);
    assert.equal(code, expected);
    assert.doesNotMatch(JSON.stringify(body), new RegExp(`${VALUE_MARK}|${base64(VALUE_MARK)}`));
  }
  await waitForAudit(() => leader.run('audit', '--denied'), /prying.*kubernetes\.reveal.*Secret\/shop\/key/);
});

test("bad input gets Kubernetes' status and reason, and changes nothing", async () => {
  const maps = `${CORE}/configmaps`;
  const stale = await created(maps, { metadata: { name: 'app' }, data: { a: '1' } });
  await clients.deployer.send({ method: 'PATCH', path: `${maps}/app`, body: { data: { a: '2' } } });
  const state = async (): Promise<unknown> =>
    await Promise.all(
      ['/api/v1/configmaps', '/apis/apps/v1/deployments'].map(async (path) => {
        const { items = [] } = (await clients.admin.send({ path })).body;
        return items.map((one) => ({
          ...one,
          status: null,
          metadata: { ...one.metadata, resourceVersion: '' },
        }));
      }),
    );
  const earlier = await state();
  const { resourceVersion } = stale.metadata;
  const named = (more: object): object => ({ metadata: { name: 'new' }, ...more });
  const mount = [{ name: 'app', image: 'app:1', volumeMounts: [{ name: 'root', mountPath: '/host' }] }];
  const onHost = deployment('host', {
    containers: mount,
    volumes: [{ name: 'root', hostPath: { path: '/' } }],
  });
  const cases: readonly (readonly [string, string, unknown, number, string])[] = [
    ['PUT', `${maps}/app`, stale, 409, 'Conflict'],
    ['PATCH', `${maps}/app`, { metadata: { resourceVersion }, data: { a: '3' } }, 409, 'Conflict'],
    ['DELETE', `${maps}/app`, { preconditions: { resourceVersion } }, 409, 'Conflict'],
    ['DELETE', `${maps}/app`, { preconditions: { uid: 'other' } }, 409, 'Conflict'],
    ['POST', maps, { metadata: { name: 'app' } }, 409, 'AlreadyExists'],
    ['PUT', `${maps}/new`, named({}), 404, 'NotFound'],
    ['PUT', `${maps}/app`, named({}), 400, 'BadRequest'],
    ['POST', maps, { metadata: { name: 'new', namespace: 'shop-2' } }, 400, 'BadRequest'],
    ['POST', `${maps}?fieldValidation=Strict`, named({ dat: {} }), 400, 'BadRequest'],
    ['POST', `${maps}?dryRun=yes`, named({}), 400, 'BadRequest'],
    ['POST', maps, named({ data: { a: 'x'.repeat(4_000_000) } }), 413, 'RequestEntityTooLarge'],
    [
      'POST',
      maps,
      named({ data: { a: 'x'.repeat(1_000), b: '"'.repeat(1_000_000) } }),
      413,
      'RequestEntityTooLarge',
    ],
    ['POST', REVIEWS, { spec: { more: 'x'.repeat(20_000) } }, 413, 'RequestEntityTooLarge'],
    ['DELETE', `${maps}/app`, { more: 'x'.repeat(20_000) }, 413, 'RequestEntityTooLarge'],
    ['PATCH', `${DEPLOYMENTS}/web`, { spec: { selector: { matchLabels: { app: null } } } }, 422, 'Invalid'],
    ['POST', DEPLOYMENTS, onHost, 403, 'Forbidden'],
    ['POST', '/api/v1/namespaces/bank/configmaps', named({}), 403, 'Forbidden'],
    ['GET', '/api/v1/namespaces/bank/pods?watch=1&resourceVersion=1', undefined, 403, 'Forbidden'],
    ['DELETE', `${DEPLOYMENTS}/web`, { propagationPolicy: 'Orphan' }, 403, 'Forbidden'],
    ['POST', '/api/v1/namespaces/bank/pods/new/eviction', named({}), 403, 'Forbidden'],
    ['POST', `${CORE}/pods/other/eviction`, named({}), 400, 'BadRequest'],
    ['POST', `${CORE}/pods/new/eviction`, named({}), 404, 'NotFound'],
    ['GET', '/apis/metrics.k8s.io/v1beta1/namespaces/bank/pods', undefined, 403, 'Forbidden'],
    ['PUT', `${DEPLOYMENTS}/web/status`, {}, 405, 'MethodNotAllowed'],
    ['GET', `${maps}?labelSelector=a%20in`, undefined, 400, 'BadRequest'],
    ['GET', `${maps}/%zz`, undefined, 400, 'BadRequest'],
    ['GET', '/apis/example.com/v1/widgets', undefined, 404, 'NotFound'],
  ];
  for (const [method, path, sent, ...expected] of cases) {
    const { code, body } = await clients.deployer.send({ method, path, body: sent });
    assert.deepEqual([code, body.reason], expected, `${method} ${path}: ${body.message}`);
  }
  assert.equal(
    (await clients.deployer.send({ method: 'DELETE', path: `${maps}/app`, body: { dryRun: ['All'] } })).code,
    200,
  );
  await created(`${maps}?dryRun=All`, named({}));
  assert.deepEqual(await state(), earlier);
  assert.equal(await mayDo('deployer', { resource: 'configmaps', verb: 'create', namespace: 'bank' }), false);
  const old = await Array.fromAsync(eventsOf(clients.admin, `${maps}?watch=1&resourceVersion=1`));
  assert.deepEqual(
    old.map(({ type, object }) => [type, object.reason]),
    [['ERROR', 'Expired']],
  );
});

test('an object that was read before `service scale` does not undo it', async () => {
  const path = `${DEPLOYMENTS}/scaled`;
  await created(DEPLOYMENTS, deployment('scaled'));
  const reads = [path, `${path}/scale`].map(async (one) => ({
    ...(await clients.deployer.send({ path: one })),
    one,
  }));
  const stale = await Promise.all(reads);
  await leader.run('service', 'scale', '--detach', `${OWN}_scaled=3`);
  for (const { one, body } of stale)
    assert.equal((await clients.deployer.send({ method: 'PUT', path: one, body })).body.reason, 'Conflict');
  assert.match(
    JSON.stringify((await clients.deployer.send({ path: `${path}/scale` })).body),
    /"spec":\{"replicas":3/,
  );
  const patched = await clients.deployer.send({ method: 'PATCH', path, body: { spec: { replicas: 0 } } });
  assert.equal(patched.code, 200);
});

test("a deployer's claim in a foreign namespace does not keep an admin from its name", async () => {
  const spec = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
  const body = {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: 'data', namespace: 'prod' },
    spec,
  };
  const file = join(cluster.place.directory, 'claim.yaml');
  writeFileSync(file, JSON.stringify(body));
  const { token } = await leader.call('identity.create', {
    name: 'other',
    role: 'deployer',
    stacks: ['other'],
  });
  const { code, stderr } = await leader.cli(['stack', 'deploy', '--detach', '-c', file, 'other'], {
    env: { SWARMD_TOKEN: token },
  });
  assert.equal(code, 0, stderr);
  const creation = { method: 'POST', path: '/api/v1/namespaces/prod/persistentvolumeclaims', body };
  assert.equal((await clients.admin.send({ path: `${creation.path}/data` })).code, 200);
  assert.equal((await clients.admin.send(creation)).code, 201);
  assert.equal((await clients.admin.send(creation)).body.reason, 'AlreadyExists');
});

test('patches that overtake each other all apply, and a collection is deleted by its selector', async () => {
  const maps = `${CORE}/configmaps`;
  const { metadata } = await created(maps, {
    metadata: { generateName: 'shared-', labels: { shared: 'yes' } },
  });
  assert.match(metadata.name, /^shared-\w{5}$/);
  const path = `${maps}/${metadata.name}`;
  const data = { a: '1', b: '1', c: '1', d: '1', e: '1' };
  await Promise.all(
    Object.keys(data).map((key) =>
      clients.deployer.send({ method: 'PATCH', path, body: { data: { [key]: '1' } } }),
    ),
  );
  const { body } = await clients.deployer.send({ method: 'DELETE', path: `${maps}?labelSelector=shared` });
  assert.deepEqual(
    body.items?.map((one) => one.data),
    [data],
  );
  assert.equal((await clients.deployer.send({ path })).code, 404);
});

test("a watch sends the state, a bookmark and the changes, and ends with its caller's token", async () => {
  const { token } = await leader.call('identity.create', { name: 'leaver', role: 'viewer' });
  const accounts = '/api/v1/namespaces/shop-watched/serviceaccounts';
  await created(accounts, { metadata: { name: 'first', labels: { watched: '' } } });
  const query = 'watch=1&labelSelector=watched&sendInitialEvents=true&allowWatchBookmarks=true';
  const seen: string[] = [];
  for await (const { type, object } of eventsOf(new KubernetesClient(to, token), `${accounts}?${query}`)) {
    seen.push(`${type} ${object.reason ?? object.metadata.name ?? ''}`.trim());
    if (seen.length === 2) await clients.deployer.send({ method: 'DELETE', path: `${accounts}/first` });
    if (type === 'DELETED') await leader.call('identity.remove', { ref: 'leaver', force: false });
  }
  assert.deepEqual(seen, ['ADDED first', 'BOOKMARK', 'DELETED first', 'ERROR Unauthorized']);
});
