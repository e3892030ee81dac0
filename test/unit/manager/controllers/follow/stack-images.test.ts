/** Commits and commands whose images a scripted registry lacks or refuses. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../../../src/base/feature-level.ts';
import {
  type ImageQuery,
  RESOLVE_IMAGE_METHOD,
} from '../../../../../src/manager/controllers/follow/image-lookup.ts';
import { lookUpForCaller, sourceLookup } from '../../../../../src/manager/controllers/follow/stack-images.ts';
import { LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { IMAGE_FAILURES_FOR_ALERT } from '../../../../../src/model/follow/attempt.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { type InventoryQuery, PROJECT_LABEL } from '../../../../../src/model/stack/project.ts';
import type { ApiCaller } from '../../../../../src/projects/ports.ts';
import { resolveForStack } from '../../../../../src/projects/stack-lookup.ts';
import { aNode } from '../../../../support/fixtures/builders.ts';
import { aProject, stack, web } from '../../../../support/fixtures/followed-project.ts';
import { target } from '../../../../support/fixtures/stack-cluster.ts';

const DIGEST = `sha256:${'a'.repeat(64)}`;
const LOGIN = btoa('{"username":"ci","password":"secret"}');
const MISSING = 'manifest unknown: manifest unknown';
const AWAY = 'dial tcp 10.0.0.1:443: connect: connection refused';

/** A project that runs `r.test/web:1`. Only images with `private` in their name need a login. */
async function aScene(t: TestContext, level = LEVEL_0_5) {
  const project = await aProject(t, web('r.test/web:1'), {}, level);
  const { cluster } = project;
  const outside = { failure: '', held: [] as string[] };
  const call = async (method: string, params: unknown): Promise<unknown> => {
    if (method === RESOLVE_IMAGE_METHOD) {
      const { image, registryAuth } = params as ImageQuery;
      if (outside.failure !== '') throw new Error(outside.failure);
      if (image.includes('private') && registryAuth !== LOGIN) throw new Error('no basic auth credentials');
      return { image: `${image}@${DIGEST}`, platforms: [] };
    }
    const names = (params as InventoryQuery).images.filter((name) => outside.held.includes(name));
    const facts = { isLocal: true, architecture: 'amd64', content: '', changedAt: 0, clusterTags: [] };
    return {
      volumes: [],
      images: names.map((name) => ({ name, ...facts })),
      addresses: [],
      runsCompose: false,
    };
  };
  const node = cluster.store.get('node', 'n1') ?? assert.fail();
  const object = { ...node, description: { ...node.description, engineVersion: '28' } };
  cluster.log.apply([{ kind: 'update', table: 'node', object, expect: node.meta.version }]);
  const connection = Object.assign(project.connection, { call });
  const context = { ...cluster.context, connectionOf: () => connection };
  const source = cluster.store.get('source', stack) ?? assert.fail();
  const resolve = (image: string, hasOwnLogins = false) =>
    sourceLookup(context, source, hasOwnLogins).resolve(image, t.signal);
  return { ...project, outside, context, resolve };
}

/** Adds a worker that runs nothing, and gets `answer` from every registry. Returns the logins that it was sent. */
function withWorker(
  { cluster, context, connection }: Awaited<ReturnType<typeof aScene>>,
  answer: () => object,
) {
  const node = aNode('n2');
  const description = { ...node.description, engineVersion: '28', featureLevel: LEVEL_0_5 };
  cluster.log.apply([{ kind: 'create', table: 'node', object: { ...node, description } }]);
  const logins = new Set<string | null>();
  const call = async (method: string, params: unknown): Promise<unknown> => {
    if (method !== RESOLVE_IMAGE_METHOD) return await connection.call(method, params);
    logins.add((params as ImageQuery).registryAuth);
    return answer();
  };
  Object.assign(context, { connectionOf: (id: string) => (id === 'n2' ? { call } : connection) });
  return logins;
}

const waits = (sourceProblem: string, message: RegExp) => ({ details: { sourceProblem }, message });

test('a commit waits for a new image that is late, or whose registry is away', async (t) => {
  const { outside, resolve } = await aScene(t);
  outside.failure = MISSING;
  await assert.rejects(
    resolve('r.test/web:2'),
    waits('ImageUnavailable', /^waiting for image r.test\/web:2, which/),
  );
  outside.failure = AWAY;
  for (const image of ['r.test/web:2', `r.test/web@${DIGEST}`])
    await assert.rejects(resolve(image), waits('ImageUnavailable', /^waiting for the registry .* refused/));
  outside.held.push('r.test/loaded:1');
  for (const image of ['r.test/web:1', 'r.test/loaded:1']) assert.equal((await resolve(image)).ok, false);
});

test('a missing login refuses a commit, unless its pods have their own', async (t) => {
  const { resolve } = await aScene(t);
  await assert.rejects(
    resolve('r.test/private:1'),
    waits('Refused', /needs a login .* --with-registry-auth/),
  );
  assert.equal((await resolve('r.test/private:1', true)).ok, false);
});

test('an image that only a worker can reach holds up neither a command nor a commit', async (t) => {
  const scene = await aScene(t);
  const { cluster, context, outside, resolve } = scene;
  const image = 'r.test/web:2';
  let failure = '';
  const logins = withWorker(scene, () => (failure === '' ? { image } : assert.fail(failure)));
  const isLacking = async () => (await lookUpForCaller(context, { image, stack }, t.signal)).isLacking;
  for (outside.failure of [MISSING, AWAY, 'no basic auth credentials'])
    assert.deepEqual([await isLacking(), (await resolve(image)).ok], [undefined, false]);
  failure = outside.failure = MISSING;
  assert.equal(await isLacking(), true);

  // The worker is not sent the login yet, so the registry refuses it.
  await cluster.apply(target(web('r.test/web:1')), { registryAuth: { shop_web: LOGIN } });
  failure = 'no basic auth credentials';
  await assert.rejects(resolve(image), /^SwarmdError: waiting for image/);
  outside.failure = AWAY;
  assert.equal((await resolve(image)).ok, false);
  assert.deepEqual([...logins], [null]);
});

test('older managers get a reason that they know', async (t) => {
  const { outside, resolve } = await aScene(t, LEVEL_0_4);
  outside.failure = MISSING;
  await assert.rejects(resolve('r.test/web:2'), waits('Refused', /^waiting for image/));
});

test('a waiting commit changes nothing, follows its image soon, and alerts only if that takes long', async (t) => {
  const { cluster, outside, follow, push, image, states, alerts, source } = await aScene(t);
  await follow({}, { spec: { url: '/shop', resolveImage: 'changed', project: {} } });
  await cluster.run(8);
  outside.failure = MISSING;
  const files = 'services: {web: {image: "r.test/web:2", pull_policy: missing}}';
  await push(files, 2);
  for (let tries = 0; tries < 10; tries++) await cluster.skip(30);
  assert.deepEqual([image(), source().problem?.reason, alerts], ['r.test/web:1', 'ImageUnavailable', []]);
  outside.failure = '';
  await cluster.skip(30);
  await cluster.run(8);
  assert.deepEqual([image(), states().split(' ').at(-1)], ['r.test/web:2', 'deployed']);
  outside.failure = AWAY;
  await push(files.replace(':2', ':3'), 2);
  for (let tries = 0; tries < IMAGE_FAILURES_FOR_ALERT + 5; tries++) await cluster.skip(30);
  assert.deepEqual(alerts, ['resolved', 'commit-failed']);
});

test("a command gets the digest with the stack's login, and a project without one is refused", async (t) => {
  const { cluster, context, outside } = await aScene(t);
  const api = {
    call: async (method, params) =>
      method === 'image.lookup'
        ? await lookUpForCaller(context, params as never, t.signal)
        : { featureLevel: LEVEL_0_5 },
  } as ApiCaller;
  const warnings: string[] = [];
  const { spec } = cluster.service('shop_web');
  const ofProject: ServiceSpec = { ...spec, labels: { ...spec.labels, [PROJECT_LABEL]: 'true' } };
  const resolve = (image: string, { of = ofProject, dryRun = false, login = {} } = {}) =>
    resolveForStack(
      { api, report: (_, text) => warnings.push(text) },
      { services: [of], dryRun },
      image,
      login,
    );
  await assert.rejects(resolve('r.test/private:2'), /r.test needs a login for r.test\/private:2/);
  assert.deepEqual(
    [await resolve('r.test/private:2', { of: spec }), await resolve('r.test/private:2', { dryRun: true })],
    [null, null],
  );
  assert.match(warnings.join('\n'), /^r.test needs a login.*\nwould be refused: r.test needs a login/);

  await cluster.apply(target(web('r.test/web:1')), { registryAuth: { shop_web: LOGIN } });
  // Credentials go only to a manager, or to a node that runs a service with them.
  await cluster.run(1);
  assert.equal((await resolve('r.test/private:2'))?.image, `r.test/private:2@${DIGEST}`);
  const login = { registryAuth: btoa('{"username":"ci","password":"wrong"}') };
  await assert.rejects(resolve('r.test/private:2', { login }), /refuses the login/);
  const caller = { ...LOCAL_ADMIN, role: 'deployer', stacks: ['blog'] } as const;
  const foreign = await lookUpForCaller(
    { ...context, caller },
    { image: 'r.test/private:2', stack },
    t.signal,
  );
  assert.deepEqual(Object.keys(foreign), ['image', 'problem']);

  outside.failure = MISSING;
  await assert.rejects(resolve('r.test/web:2'), /is not in its registry/);
  outside.failure = AWAY;
  assert.equal(await resolve('r.test/web:2'), null);
});
