/**
 * Every role against every operation and route, with real tokens over TLS, through a manager that does not lead.
 * @needs git
 */
import assert from 'node:assert/strict';
import { Agent } from 'node:https';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { API_PREFIX } from '../../../src/http/wire.ts';
import { allowsAnonymous, isPermitted, contracts } from '../../../src/model/access/permissions.ts';
import { STACK_LABEL } from '../../../src/model/objects.ts';
import type { Daemon } from '../../e2e/lib/daemon.ts';
import {
  type Answer,
  type RecordingEngine,
  sendSample,
  startRecordingEngine,
} from '../../support/access/requests.ts';
import {
  isRead,
  KUBERNETES_READS,
  type Sample,
  samples,
  type Subject,
} from '../../support/access/samples.ts';
import {
  assertUnmarked,
  authorities,
  type Call,
  type CallerName,
  callerNames,
  forbiddenMarks,
  NEIGHBOUR,
  neighbourIds,
  OWN,
  plantMarks,
  SECRET_MARK,
  VALUE_MARK,
} from '../../support/access/scene.ts';
import { freePort } from '../../support/free-port.ts';
import { TestRepository } from '../../support/git-repository.ts';
import { waitFor } from '../../support/wait.ts';
import { addressOf, LocalCluster, NODE_FLAGS } from '../lib/cluster.ts';

const cluster = new LocalCluster();
const slow = { timeoutMs: 60_000 };
const agent = new Agent({ keepAlive: true });
const tokens = new Map<CallerName, string>();
let leader: Daemon;
let follower: Daemon;
let engine: RecordingEngine;
let tcp: { host: string; port: number; ca: string; agent: Agent };
let own: Subject;
let neighbour: Subject;
const call: Call = (method, params) => leader.call(method, params);

async function subjectOf(stack: string, sinceMs: number): Promise<Subject> {
  // The task of the first deployment is deleted once the second replaces it.
  const { spec, specVersion } = await call('service.inspect', { ref: `${stack}_web` });
  const task = await waitFor(
    'a task',
    async () => (await leader.tasks(spec.name)).find((one) => one.specVersion === specVersion),
    slow,
  );
  return {
    stack,
    sinceMs,
    taskId: task.id,
    serviceId: task.serviceId,
    nodeId: (await call('info', {})).nodeId,
  };
}

/** Follows a commit whose error is marked, with a marked name and marked contents among the values. */
async function plantSource(stack: string): Promise<void> {
  const repository = new TestRepository(join(cluster.place.directory, stack));
  repository.commit('Change', { 'compose.yaml': `services: {web: {image: "\${IMAGE:?${VALUE_MARK}}"}}` });
  const files = { [VALUE_MARK]: { data: btoa(SECRET_MARK), mode: 0o600 } };
  const values = { variables: { TOKEN: SECRET_MARK }, files };
  await call('source.follow', { stack, spec: { url: repository.path, project: {} }, values, dryRun: false });
  await waitFor('the failure', async () => (await call('source.attempts', { stack }))[0]?.problem, slow);
}

before(async () => {
  const engineSocket = join(cluster.place.directory, 'engine.sock');
  engine = await startRecordingEngine(engineSocket, false);
  leader = await cluster.init('m1');
  const port = await freePort();
  follower = cluster.daemon('m2');
  await follower.start(
    'join',
    ...NODE_FLAGS,
    ...['--engine-host', `unix://${engineSocket}`, '--api-addr', `127.0.0.1:${port}`],
    ...['--token', (await call('cluster.tokens', { rotate: null })).manager, await addressOf(leader)],
  );
  tcp = { host: '127.0.0.1', port, agent, ca: (await call('cluster.inspect', {})).rootCertificatePem };
  for (const name of callerNames) {
    const { role, stacks } = authorities[name];
    const create = () => call('identity.create', { name, role, ...(stacks === null ? {} : { stacks }) });
    tokens.set(name, (await waitFor('the feature level', create, slow)).token);
  }
  const start = () => follower.call('event.list', {});
  await waitFor('the history', async () => (await start()).beginsAtMs !== null, slow);
  const sinceMs = Date.now();
  await plantMarks(call);
  await Promise.all([OWN, NEIGHBOUR].map(plantSource));
  [own, neighbour] = await Promise.all([subjectOf(OWN, sinceMs), subjectOf(NEIGHBOUR, sinceMs)]);
  const ping = { method: 'GET', path: '/_ping' };
  await waitFor('the API on TCP', async () => (await send('admin', ping)).status === 200, slow);
});
after(() => {
  cluster.remove();
  engine.close();
  agent.destroy();
});

function send(name: CallerName, sample: Omit<Sample, 'operation'>): Promise<Answer> {
  return sendSample(tcp, sample, tokens.get(name));
}

const titleOf = ({ method, path }: Sample): string => `${method} ${path}`;

test('every operation of the table has a sample', () => {
  const sampled = [...samples(own).map(({ operation }) => operation), ...KUBERNETES_READS];
  assert.deepEqual(new Set(sampled), new Set(Object.keys(contracts)));
});

for (const name of callerNames) {
  test(`${name} is denied exactly what the table denies, and nothing denied reaches the engine`, async () => {
    for (const sample of samples(own)) {
      engine.received.length = 0;
      const { status, text } = await send(name, sample);
      const isAllowed = isPermitted(authorities[name], sample.operation);
      const seen = `${titleOf(sample)}: ${status} ${text.slice(0, 300)}`;
      // Like exec, these also need the grants for all that the task has.
      const lacksGrants = name !== 'admin' && ['task.control', 'task.processes'].includes(sample.operation);
      const lacksGrant = name !== 'admin' && /\/(volume\.create-directory|image\.build)$/.test(sample.path);
      assert.equal(status !== 403 && status !== 401, isAllowed && !lacksGrants && !lacksGrant, seen);
      if (isAllowed && lacksGrant) assert.match(text, /swarmd grant add shop (bind=|build)/, seen);
      if (isAllowed && lacksGrants) assert.match(text, /has access that is not granted/, seen);
      if (!isAllowed) assert.match(text, /may not .*: it needs /, seen);
      if (!isAllowed || !sample.operation.startsWith('engine.')) {
        if (name !== 'admin') assert.equal(engine.received.length, 0, seen);
      } else
        assert.deepEqual(
          engine.received.map(({ headers }) => headers.authorization),
          // The engine's own prune would remove the bridges of overlays.
          sample.path.includes('/networks/prune') ? [] : [undefined],
          seen,
        );
    }
  });
}

test('a client without credentials gets nothing over TCP but to sign in', async () => {
  engine.received.length = 0;
  for (const sample of samples(own)) {
    const { status, text } = await sendSample(tcp, sample);
    if (sample.operation === 'oidc.status') assert.deepEqual(JSON.parse(text), { hasProvider: false });
    else if (sample.operation === 'oidc.exchange') assert.match(text, /no trust rule is named/);
    else if (allowsAnonymous(sample.operation)) assert.match(text, /has no identity provider/);
    else assert.equal(status, 401, titleOf(sample));
  }
  assert.equal(engine.received.length, 0);
});

test('no read returns a mark that its caller may not see', async () => {
  const ids = await neighbourIds(call);
  for (const name of callerNames) {
    const marks = forbiddenMarks(authorities[name], ids);
    for (const sample of samples(own).filter(isRead)) {
      const { status, text } = await send(name, sample);
      assertUnmarked(text, marks, `${titleOf(sample)} as ${name}`);
      if (name === 'deployer' && sample.operation.startsWith('source.'))
        assert.ok(text.includes(VALUE_MARK), text);
      const needsMore =
        /^(?:engine\.|(?:image|framework|backup-target)\.inspect|task\.(?:image|processes)|volume\.operation|certificate\.root|oidc\.|trust\.remove|\w+\.doctor)/.test(
          sample.operation,
        );
      if (isPermitted(authorities[name], sample.operation) && !needsMore)
        assert.equal(status, 200, `${titleOf(sample)} as ${name}: ${text}`);
    }
  }
});

test("a scoped caller is denied every request that names a neighbour's object", async () => {
  const naming = samples(neighbour).filter((sample) => {
    const text = JSON.stringify(sample);
    return [NEIGHBOUR, neighbour.taskId, neighbour.serviceId].some((name) => text.includes(name));
  });
  assert.ok(naming.length > 20, String(naming.length));
  for (const name of ['scoped-viewer', 'deployer'] as const)
    for (const sample of naming)
      assert.equal((await send(name, sample)).status, 403, `${titleOf(sample)} as ${name}`);
});

test("logs and exec reach the caller's own tasks only, by any kind of ref", async () => {
  for (const stack of [OWN, NEIGHBOUR]) {
    const flags = ['--name', `${stack}_shell`, '--label', `${STACK_LABEL}=${stack}`, '--runtime', 'process'];
    await leader.run(
      'service',
      'create',
      '-d',
      ...flags,
      '--',
      'sh',
      '-c',
      `echo in ${stack}; exec sleep 600`,
    );
  }
  const [theirs] = await leader.waitForRunning(`${NEIGHBOUR}_shell`, 1, slow.timeoutMs);
  await leader.waitForRunning(`${OWN}_shell`, 1, slow.timeoutMs);
  const logs = (name: CallerName, ref: string): Promise<Answer> =>
    send(name, {
      method: 'POST',
      path: `${API_PREFIX}/service.logs`,
      body: { ref, follow: false, tail: null, sinceMs: null },
    });
  await waitFor(
    'its output',
    async () => (await logs('scoped-viewer', `${OWN}_shell.1`)).text.includes(`in ${OWN}`),
    slow,
  );
  for (const ref of [`${NEIGHBOUR}_shell`, `${NEIGHBOUR}_shell.1`, theirs?.id.slice(0, 12) ?? '']) {
    assert.match((await logs('scoped-viewer', ref)).text, /^[^\n]*PERMISSION_DENIED[^\n]*\n?$/);
    const { code, stderr } = await as('deployer', 'exec', ref, 'true');
    assert.notEqual(code, 0);
    assert.match(
      stderr,
      /deployer \(deployer\) may not reach service or task .*: it has access only to the stacks shop\*/,
    );
  }
  assert.match((await as('viewer', 'exec', `${OWN}_shell`, 'true')).stderr, /it needs the role deployer/);
  assert.equal((await as('admin', 'exec', `${NEIGHBOUR}_shell`, 'echo', 'hello')).stdout, 'hello\n');
});

function as(name: CallerName, ...args: readonly string[]): ReturnType<Daemon['cli']> {
  return follower.cli(args, { env: { SWARMD_TOKEN: tokens.get(name) ?? '' }, timeoutMs: slow.timeoutMs });
}
