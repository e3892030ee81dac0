/** What a node with a worker's certificate can do at a manager. Every RPC method needs a rule here. */
import assert from 'node:assert/strict';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { seededRandom } from '../../../support/fakes/seeded-random.ts';
import { runMethod } from '../../../../src/manager/api/methods.ts';
import { DispatcherServer } from '../../../../src/manager/cluster/dispatcher/server.ts';
import { ReverseConnections } from '../../../../src/manager/api/streams/reverse-connections.ts';
import { nodeRpcHandlers } from '../../../../src/manager/rpc-handlers.ts';
import { SessionRelay } from '../../../../src/manager/cluster/dispatcher/session-relay.ts';
import {
  createCertificateAuthority,
  issueNodeCertificate,
} from '../../../../src/pki/certificate-authority.ts';
import { generatePrivateKey } from '../../../../src/pki/key-pair.ts';
import { parseNodeCertificate } from '../../../../src/pki/node-certificate.ts';
import { createSigningRequest } from '../../../../src/pki/signing-request.ts';
import { aCluster, aNetwork, aNode, aService, aTask, aTaskSpec } from '../../../support/fixtures/builders.ts';
import { Mirror } from '../../../support/fixtures/dispatcher.ts';
import {
  aConnection,
  aContext,
  apiContext,
  aWatch,
  FakeStream,
  MemoryLog,
  peerOf,
} from '../../../support/fixtures/manager.ts';
import { waitFor } from '../../../support/wait.ts';
import { requestStats } from '../../../../src/manager/calls/node-stats.ts';
import { BlockedNodes } from '../../../../src/manager/access/peers.ts';

const { signal } = new AbortController();
const authority = await createCertificateAuthority({ clusterId: 'cluster', nowMs: Date.now() });
const csrPem = await createSigningRequest(await generatePrivateKey());
const IMAGE = `sha256:${'a'.repeat(64)}`;
const { meta } = aCluster();
const denied = { code: /^(PERMISSION_DENIED|UNAUTHENTICATED)$/ };
const running = { state: 'running', at: 1, message: '', error: '' };

/** A task that uses the secret and the config named like its service. */
function taskOf(id: string, service: string, nodeId: string, state = 'assigned', image = 'one.example/web') {
  const file = { target: 'f', uid: '0', gid: '0', mode: 0o400 };
  const container = {
    ...aTaskSpec().container,
    image,
    secrets: [{ id: service, name: service, file }],
    configs: [{ id: service, name: service, file }],
  };
  return aTask(id, service, state, { nodeId, spec: aTaskSpec({ container }) });
}

/** A leader, and the workers `me` and `other`, each with a task of its own service and an open session. */
async function aLeader() {
  const log = new MemoryLog();
  log.nowMs = Date.now();
  const create = (table, ...objects) =>
    log.apply(objects.map((object) => ({ kind: 'create', table, object })));
  create('cluster', {
    ...aCluster(),
    rootCertificatePem: authority.certificatePem,
    rootKeyPem: authority.privateKeyPem,
    blockedNodes: [{ id: 'removed', until: Number.MAX_SAFE_INTEGER }],
  });
  create('node', aNode('me'), aNode('other'));
  create('network', { ...aNetwork('net'), spec: { ...aNetwork('net').spec, attachable: true } });
  create('image', { id: IMAGE, meta, names: [], pushedAs: 'web', sizeBytes: 1, holders: ['other'] });
  for (const id of ['mine', 'theirs', 'waiting']) {
    create('service', aService(id));
    for (const table of ['secret', 'config'])
      create(table, { id, meta, spec: { name: id, labels: {}, data: `${table} of ${id}` } });
    create('credential', {
      id,
      meta,
      auths: { 'one.example': `login of ${id}`, 'two.example': 'old login' },
    });
  }
  create('task', taskOf('t-mine', 'mine', 'me'), taskOf('t-theirs', 'theirs', 'other'));
  create('task', taskOf('t-waiting', 'waiting', 'me', 'pending'));
  const clock = new ManualClock();
  const { store } = log;
  const dispatcher = new DispatcherServer({
    store,
    proposer: log,
    clock,
    random: seededRandom(1),
    log: silentLogger,
  });
  log.onApplied = (changes) => dispatcher.changed(changes);
  const api = apiContext(log);
  const links = new ReverseConnections(clock);
  const frames: string[] = [];
  const handlers = nodeRpcHandlers({
    blocked: new BlockedNodes(store),
    calls: { atLeader: (_signal, { local }) => local() },
    relay: new SessionRelay({ leader: () => 'self' }),
    tasks: { links },
    raft: {
      receive: () => frames.push('received'),
      refuseFrame: () => frames.push('refused'),
      readIndex: async () => 0,
    },
    nodeCount: () => store.count('node'),
    api: () => api,
    call: (caller, method, params) => runMethod({ ...api, caller }, method, params, signal),
    dispatcher: () => dispatcher,
    autoscaler: () => ({ wake: async (ids) => frames.push(`wake ${ids.join()}`) }),
  });
  const connections = { me: aConnection(peerOf('me')), other: aConnection(peerOf('other')) };
  const open = async (id: string, over = {}) => {
    const stream = new FakeStream();
    const request = { description: aNode(id).description, address: '', previousSession: '', ...over };
    const ended = handlers.streams['dispatcher.session'](request, stream, aContext(connections[id]));
    ended.catch(() => {});
    await waitFor('assignments', () => stream.written.some(({ kind }) => kind === 'assignments'), {
      everyMs: 1,
    });
    return { sessionId: stream.written[0].sessionId, stream };
  };
  const sessions = { me: await open('me'), other: await open('other') };
  /** Calls as `me`, naming the other node wherever a handler might look. */
  const call = async (method: string, params = {}) =>
    await handlers.calls[method]({ nodeId: 'other', from: 'other', ...params }, aContext(connections.me));
  return { log, store, create, dispatcher, links, frames, handlers, connections, sessions, open, call };
}

let leader: Awaited<ReturnType<typeof aLeader>>;
beforeEach(async () => {
  leader = await aLeader();
});
afterEach(() => leader.dispatcher.stop());

const MANAGERS = 'only managers';

const needsOwnSession = (method: string) => async () => {
  const { call, sessions, store } = leader;
  const before = store.get('node', 'other');
  await assert.rejects(call(method, { sessionId: sessions.other.sessionId, updates: [] }), /session is over/);
  await call(method, { sessionId: sessions.me.sessionId, updates: [] });
  assert.equal(store.get('node', 'other'), before);
};

/** Each method is for managers, or has a test that a worker reaches only what is its own. */
const rules = {
  calls: {
    'api.call': MANAGERS,
    'api.link': MANAGERS,
    'node.join.forwarded': MANAGERS,
    'manager.announce': MANAGERS,
    'manager.announce.forwarded': MANAGERS,
    'relay.leader': MANAGERS,
    'relay.node': MANAGERS,
    'images.register': MANAGERS,
    'images.kept': MANAGERS,
    'samples.list': MANAGERS,
    'source.pushed': MANAGERS,
    'samples.get': MANAGERS,
    'samples.put': MANAGERS,
    'audit.deliver.forwarded': MANAGERS,
    async 'audit.deliver'() {
      leader.log.apply([{ kind: 'raise-level', level: 4 }]);
      const caller = { name: 'local', via: 'socket', from: '' };
      const entry = {
        kind: 'change',
        at: 1,
        caller,
        operation: 'x',
        outcome: 'allowed',
        objects: [],
        node: 'other',
      };
      await leader.handlers.calls['audit.deliver']([{ id: 'a', entry }], aContext(leader.connections.me));
      const [{ owner, packed }] = leader.store.all('audit');
      assert.deepEqual([owner, JSON.parse(packed).node], ['me', aNode('me').description.hostname]);
    },
    'dispatcher.heartbeat': needsOwnSession('dispatcher.heartbeat'),
    'dispatcher.leave': needsOwnSession('dispatcher.leave'),
    async 'dispatcher.needs'() {
      const { call, sessions } = leader;
      const names = { images: ['unused:1'], services: ['absent'] };
      await assert.rejects(
        call('dispatcher.needs', { sessionId: sessions.other.sessionId, ...names }),
        /session is over/,
      );
      const needed = await call('dispatcher.needs', { sessionId: sessions.me.sessionId, ...names });
      assert.deepEqual(needed, { images: [], services: [], isCanonical: true });
    },
    'dispatcher.restart': needsOwnSession('dispatcher.restart'),
    // The autoscaler then starts only services that are at zero until a request.
    async 'dispatcher.wake'() {
      const { handlers, connections, store, log, frames } = leader;
      const wake = (ids) => handlers.calls['dispatcher.wake'](ids, aContext(connections.me));
      await assert.rejects(wake(['theirs']), /only nodes that serve routes/);
      const me = store.get('node', 'me');
      const object = { ...me, description: { ...me.description, featureLevel: 5 } };
      log.apply([{ kind: 'update', table: 'node', object, expect: me.meta.version }]);
      await assert.rejects(wake({ length: 1e9 }), { code: 'INVALID_ARGUMENT' });
      await wake(['theirs']);
      assert.deepEqual(frames, ['wake theirs']);
    },
    'dispatcher.alive': needsOwnSession('dispatcher.alive'),
    async 'dispatcher.standby'() {
      const unpinged: string[] = [];
      for (const [id, connection] of Object.entries(leader.connections))
        Object.assign(connection, { setTcpTimeout: () => true, allowSilence: () => unpinged.push(id) });
      assert.deepEqual([await leader.call('dispatcher.standby'), unpinged], [null, ['me']]);
    },
    async 'dispatcher.status'() {
      await needsOwnSession('dispatcher.status')();
      const ids = ['t-mine', 't-theirs', 't-waiting'];
      const updates = ids.map((taskId) => ({
        taskId,
        nodeId: 'other',
        status: { ...running, state: 'failed' },
      }));
      await leader.call('dispatcher.status', { sessionId: leader.sessions.me.sessionId, updates });
      const states = ids.map((id) => leader.store.get('task', id).status.state);
      assert.deepEqual(states, ['failed', 'assigned', 'pending']);
    },
    async 'node.join'() {
      const request = { token: '', csrPem, address: '', port: 1, hostname: 'second' };
      await assert.rejects(leader.call('node.join', request), { code: 'UNAUTHENTICATED' });
    },
    async 'node.renew'() {
      const certificate = parseNodeCertificate(await leader.call('node.renew', { csrPem, role: 'manager' }));
      const { nodeId, role } = certificate.value.identity;
      assert.deepEqual([nodeId, role], ['me', 'worker']);
    },
    async 'node.return'() {
      // Certificates are public: that of another node is of no use without its key, nor is that of a removed one.
      const other = await createSigningRequest(await generatePrivateKey());
      const returning = async (nodeId, request) => {
        const who = { nodeId, role: 'worker', clusterId: 'cluster', nowMs: Date.now(), csrPem: request };
        const { value: certificatePem } = await issueNodeCertificate(authority, who);
        return await leader.call('node.return', { certificatePem, csrPem });
      };
      await assert.rejects(returning('other', other), { code: 'UNAUTHENTICATED' });
      await assert.rejects(returning('removed', csrPem), { code: 'PERMISSION_DENIED' });
    },
    async 'node.holder'() {
      leader.connections.other.call = async () => 'another daemon';
      assert.equal(await leader.call('node.holder'), null);
    },
    async 'node.fates'() {
      const { index } = leader.store;
      const fates = await leader.call('node.fates', { nodeIds: ['other', 'removed'], rpcAddress: '' });
      assert.deepEqual([fates, leader.store.index], [['member', 'gone'], index]);
    },
    async 'node.containers'() {
      const { call, store } = leader;
      const params = { ref: 'net', node: 'other', container: 'abc' };
      await call('node.containers', { method: 'network.connect', params });
      assert.deepEqual(
        ['me', 'other'].map((id) => store.get('node', id).containers?.length),
        [1, undefined],
      );
      await assert.rejects(call('node.containers', { method: 'secret.list', params: {} }), denied);
    },
    async 'manager.link'() {
      await leader.call('manager.link');
      const to = (nodeId) => leader.links.open(async () => ({ nodeId, request: {} }), signal);
      await to('me');
      await assert.rejects(to('other'), { code: 'UNAVAILABLE' });
    },
    async 'images.report'() {
      await leader.call('images.report', { params: { whole: [], partial: [] } });
      assert.deepEqual(leader.store.get('image', IMAGE).holders, ['other']);
    },
    async 'volumes.admit'() {
      const { call, create } = leader;
      const meta = aNode('me').meta;
      for (const [id, fromNode] of [
        ['own', 'me'],
        ['foreign', 'other'],
      ])
        create('volumeOperation', {
          id,
          meta,
          kind: 'move',
          phase: 'working',
          fromNode,
          toNode: 'other',
          volumes: [{ id, name: id }],
        });
      const admit = (volumeId, reader) => call('volumes.admit', { params: { volumeId, reader } });
      assert.equal(await admit('own', 'other'), null);
      await assert.rejects(admit('own', 'me'), denied);
      await assert.rejects(admit('foreign', 'other'), denied);
    },
    // Any node may be chosen to keep a copy, so any member may look one up.
    async 'images.locate'() {
      const locate = (reader) => leader.call('images.locate', { params: { digest: IMAGE, reader } });
      assert.deepEqual(Object.keys(await locate('me')), ['sizeBytes', 'sources', 'down']);
      await assert.rejects(locate('removed'), denied);
    },
  },
  streams: {
    'relay.leader': MANAGERS,
    'relay.node': MANAGERS,
    'api.large-call': MANAGERS,
    'api.logs': MANAGERS,
    'api.framework.subscribe': MANAGERS,
    async 'dispatcher.session'() {
      const { store, dispatcher, connections, sessions } = leader;
      const claims = { id: 'other', role: 'manager', labels: { pci: 'yes' }, manager: { raftId: 7 } };
      const description = { ...aNode('other').description, ...claims, spec: claims };
      const previousSession = sessions.other.sessionId;
      const { stream } = await leader.open('me', {
        ...claims,
        nodeId: 'other',
        description,
        previousSession,
      });
      const { spec, manager } = store.get('node', 'me');
      assert.deepEqual([spec, manager], [aNode('me').spec, undefined]);
      assert.equal(dispatcher.connectionOf('other'), connections.other);
      const sent = JSON.stringify(stream.written);
      for (const own of ['t-mine', 'secret of mine', 'config of mine', 'login of mine'])
        assert.ok(sent.includes(own), own);
      assert.doesNotMatch(
        sent,
        /t-theirs|t-waiting| of theirs| of waiting|old login|PRIVATE KEY|joinSecrets/,
      );
    },
  },
  notifications: { raft: MANAGERS },
};

async function invoke(kind: string, method: string, peer): Promise<unknown> {
  const handler = leader.handlers[kind][method];
  const context = aContext(aConnection(peer));
  const params = { description: aNode('x').description, nodeId: 'other', method: 'network.connect' };
  return await (kind === 'streams' ? handler(params, new FakeStream(), context) : handler(params, context));
}

for (const [kind, ofKind] of Object.entries(rules)) {
  describe(kind, () => {
    it('each has a rule', () => {
      assert.deepEqual(Object.keys(leader.handlers[kind]).sort(), Object.keys(ofKind).sort());
    });
    for (const [method, rule] of Object.entries(ofKind)) {
      if (rule !== MANAGERS) it(`${method} reaches only what is the worker's own`, rule);
      if (method === 'node.join' || method === 'node.return') continue;
      it(`${method} refuses strangers, removed nodes${rule === MANAGERS ? ' and workers' : ''}`, async () => {
        const peers = [null, peerOf('removed'), peerOf('removed', 'manager')];
        if (rule === MANAGERS) peers.push(peerOf('me'));
        for (const peer of peers) {
          if (kind !== 'notifications') await assert.rejects(invoke(kind, method, peer), denied);
          else {
            await invoke(kind, method, peer);
            assert.equal(leader.frames.pop(), 'refused');
          }
        }
      });
    }
  });
}

it("a node's credentials follow the registries of its live tasks", async () => {
  const { log, create, sessions } = leader;
  const registries = () => {
    const mirror = new Mirror();
    for (const message of sessions.me.stream.written)
      if (message.kind === 'assignments') mirror.take(message);
    return Object.keys(mirror.items.get('credential/mine')?.value.auths ?? {}).join();
  };
  const become = (expected) => waitFor(expected, () => registries() === expected, { everyMs: 1 });
  await become('one.example');
  create('task', taskOf('t-back', 'mine', 'me', 'assigned', 'two.example/web'));
  await become('one.example,two.example');
  log.apply([{ kind: 'delete', table: 'task', id: 't-mine', expect: null }]);
  await become('two.example');
});

it("a worker cannot take another node's keepalive connection", () => {
  for (const token of ['other', 'other.', 'other.null', `other.${leader.sessions.other.sessionId}`])
    assert.equal(leader.dispatcher.acceptKeepalive(token, aWatch()), false);
});

it("a worker's statistics count only for its own tasks, and under their names", async () => {
  const { log } = leader;
  log.apply([{ kind: 'report-task', id: 't-mine', nodeId: 'me', status: running }]);
  const usage = { cpuNanos: 9, serviceId: 'theirs', nodeId: 'other' };
  const call = async () => ['t-theirs', 't-mine', 't-mine'].map((taskId) => ({ taskId, ...usage }));
  const context = { ...apiContext(log), connectionOf: () => ({ call }) };
  // The autoscaler reads these.
  assert.deepEqual(await requestStats(context, 'me', ['t-mine'], signal), [{ taskId: 't-mine', ...usage }]);
  const { tasks } = await runMethod(context, 'task.stats', {}, signal);
  assert.deepEqual(
    tasks.map(({ taskId, serviceId, nodeId }) => [taskId, serviceId, nodeId]),
    [['t-mine', 'mine', 'me']],
  );
});
