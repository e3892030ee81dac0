/** Forwarding to the leader, Raft membership upkeep, and joins. */
import assert from 'node:assert/strict';
import { beforeEach, describe, it } from 'node:test';
import { ManualClock } from '../../support/fakes/manual-clock.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { seededRandom } from '../../support/fakes/seeded-random.ts';
import { runMethod, withKey } from '../../../src/manager/api/methods.ts';
import { translateLeaderError, noLeaderError } from '../../../src/manager/calls/forwarding/errors.ts';
import { admitNode, parseJoinRequest } from '../../../src/manager/cluster/membership/join.ts';
import {
  CALL_RETRY_MS,
  LEADER_WAIT_MS,
  LeaderForwarder,
} from '../../../src/manager/calls/forwarding/leader-forwarder.ts';
import { Leadership } from '../../../src/manager/leadership.ts';
import { newRaftId } from '../../../src/manager/cluster/membership/raft-id.ts';
import { encodeBatch } from '../../../src/manager/state/codec.ts';
import { StoreStateMachine } from '../../../src/manager/state/state-machine.ts';
import { createCertificateAuthority } from '../../../src/pki/certificate-authority.ts';
import { createJoinSecret, formatJoinToken, rootDigest } from '../../../src/pki/join-token.ts';
import { generatePrivateKey } from '../../../src/pki/key-pair.ts';
import { parseNodeCertificate } from '../../../src/pki/node-certificate.ts';
import { createSigningRequest } from '../../../src/pki/signing-request.ts';
import type { NodeId } from '../../../src/model/ids.ts';
import type { RaftMember } from '../../../src/raft/types.ts';
import type { RpcConnection } from '../../../src/rpc/types.ts';
import { aCluster, aNode, aServiceSpec } from '../../support/fixtures/builders.ts';
import {
  aConnection,
  apiContext,
  aRaftStatus,
  type LogLine,
  MemoryLog,
  peerOf,
  recordingLogger,
} from '../../support/fixtures/manager.ts';
import { waitFor } from '../../support/wait.ts';
import { followAlerts } from '../../../src/manager/controllers/webhooks/follow-alerts.ts';

const quick = { timeoutMs: 2_000, everyMs: 1 };
const soon = (): AbortSignal => AbortSignal.timeout(10_000);
const member = (id: number): RaftMember => ({ id, nodeId: `m${id}`, address: `m${id}:1`, voter: true });

async function settle(): Promise<void> {
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
}

describe('a call to the leader', () => {
  function setUp() {
    const clock = new ManualClock();
    const state: {
      leader: RaftMember | 'self' | null;
      connect: (member: RaftMember, signal: AbortSignal) => Promise<RpcConnection>;
    } = { leader: null, connect: ({ nodeId }) => Promise.resolve(aConnection(peerOf(nodeId, 'manager'))) };
    const calls = new LeaderForwarder({
      clock,
      leader: () => state.leader,
      noLeader: () => noLeaderError(aRaftStatus([member(1), member(2), member(3)])),
      connect: (one, signal) => state.connect(one, signal),
    });
    const asked: string[] = [];
    const ask = (signal = soon()): Promise<string> =>
      calls.atLeader(signal, {
        local: () => {
          asked.push('here');
          return Promise.resolve('here');
        },
        remote: (connection) => {
          asked.push(connection.peer?.nodeId ?? '');
          return Promise.resolve(connection.peer?.nodeId ?? '');
        },
      });
    return { clock, state, calls, ask, asked };
  }

  it('goes where the leader is, and waits for one to be elected', async () => {
    const it = setUp();
    it.state.leader = 'self';
    assert.equal(await it.ask(), 'here');
    it.state.leader = member(2);
    assert.equal(await it.ask(), 'm2');
    it.state.leader = null;
    const waiting = it.ask();
    await settle();
    it.calls.notify();
    await settle();
    it.state.leader = member(3);
    it.calls.notify();
    assert.equal(await waiting, 'm3');
    assert.equal(it.calls.waiting, 0);
  });

  it('times out with the voter counts, and leaves nothing behind', async () => {
    const it = setUp();
    const calls = Array.from({ length: 20 }, () => it.ask());
    await settle();
    assert.equal(it.calls.waiting, 20);
    it.clock.advance(LEADER_WAIT_MS);
    for (const call of calls) {
      await assert.rejects(call, {
        code: 'NO_LEADER',
        message: /2 of 3 managers must be up/,
        details: { voters: 3, needed: 2 },
      });
    }
    assert.equal(it.calls.waiting, 0);
  });

  it('ends when the caller gives up, and when the manager stops', async () => {
    const it = setUp();
    const giveUp = new AbortController();
    const call = it.ask(giveUp.signal);
    await settle();
    giveUp.abort();
    await assert.rejects(call, { code: 'CANCELLED' });
    const other = it.ask();
    await settle();
    it.calls.stop();
    await assert.rejects(other, { code: 'UNAVAILABLE', message: /stopping; try another manager/ });
    await assert.rejects(it.ask(), { code: 'UNAVAILABLE' });
    assert.equal(it.calls.waiting, 0);
  });

  it('is retried if nothing was done, because the leader stepped down or is unreachable', async () => {
    const it = setUp();
    it.state.leader = member(2);
    let attempts = 0;
    it.state.connect = ({ nodeId }) => {
      attempts += 1;
      if (attempts === 1) return Promise.reject(new SwarmdError('UNAVAILABLE', 'refused'));
      return Promise.resolve(aConnection(peerOf(nodeId, 'manager')));
    };
    let served = 0;
    const call = it.calls.atLeader(soon(), {
      local: () => Promise.resolve('here'),
      remote: () => {
        served += 1;
        if (served === 1) return Promise.reject(new SwarmdError('NO_LEADER', 'not any more'));
        return Promise.resolve('there');
      },
    });
    for (let i = 0; i < 3; i++) {
      await settle();
      it.clock.advance(100);
    }
    assert.equal(await call, 'there');
    assert.deepEqual([attempts, served], [3, 2]);
  });

  it('stops dialing a silent leader as soon as its successor is known', async () => {
    const it = setUp();
    it.state.leader = member(2);
    it.state.connect = (_member, signal) =>
      new Promise((_resolve, reject) =>
        signal.addEventListener('abort', () => reject(signal.reason as Error)),
      );
    const call = it.ask();
    await settle();
    it.state.leader = 'self';
    it.calls.notify();
    assert.equal(await call, 'here');
    assert.equal(it.calls.waiting, 0);
  });

  it('is retried if the leader is lost during it, but not if it was rejected', async () => {
    const it = setUp();
    it.state.leader = member(2);
    for (const code of ['OUTCOME_UNKNOWN', 'UNAVAILABLE', 'CANCELLED', 'NO_LEADER'] as const) {
      const call = it.calls.atLeader(soon(), {
        local: () => Promise.resolve('here'),
        remote: () => {
          it.state.leader = 'self';
          return Promise.reject(new SwarmdError(code, 'lost'));
        },
      });
      await settle();
      it.clock.advance(100);
      assert.equal(await call, 'here');
      it.state.leader = member(2);
    }
    const refused = it.calls.atLeader(soon(), {
      local: () => Promise.resolve('here'),
      remote: () => Promise.reject(new SwarmdError('CONFLICT', 'no')),
    });
    await assert.rejects(refused, { code: 'CONFLICT' });
  });

  it('is retried on the next leader as soon as that one is known', async () => {
    const it = setUp();
    it.state.leader = member(2);
    const refused = it.calls.atLeader(soon(), {
      local: () => Promise.resolve('here'),
      remote: () => Promise.reject(new SwarmdError('NO_LEADER', 'it hands over')),
    });
    await settle();
    it.state.connect = () => Promise.reject(new SwarmdError('UNAVAILABLE', 'it is gone'));
    const unreachable = it.ask();
    await settle();
    it.state.leader = 'self';
    it.calls.notify();
    assert.deepEqual(await Promise.all([refused, unreachable]), ['here', 'here']);
  });

  it('fails when leaders are lost repeatedly', async () => {
    const it = setUp();
    it.state.leader = member(2);
    let attempts = 0;
    const call = it.calls.atLeader(soon(), {
      local: () => Promise.resolve(),
      remote: () => {
        attempts += 1;
        return Promise.reject(new SwarmdError('OUTCOME_UNKNOWN', 'lost'));
      },
    });
    const refused = assert.rejects(call, { code: 'OUTCOME_UNKNOWN' });
    const steps = (CALL_RETRY_MS + LEADER_WAIT_MS) / 1_000 + 1;
    for (let i = 0; i < steps; i++) {
      await settle();
      it.clock.advance(1_000);
    }
    await refused;
    assert.ok(attempts > CALL_RETRY_MS / 1_000);
  });

  it('never claims that nothing was done after losing a leader that has no successor', async () => {
    const it = setUp();
    it.state.leader = member(2);
    const call = it.calls.atLeader(soon(), {
      local: () => Promise.resolve(),
      remote: () => {
        it.state.leader = null;
        return Promise.reject(new SwarmdError('OUTCOME_UNKNOWN', 'lost'));
      },
    });
    const ended = assert.rejects(call, { code: 'OUTCOME_UNKNOWN' });
    for (let i = 0; i < LEADER_WAIT_MS / 1_000 + 2; i++) {
      await settle();
      it.clock.advance(1_000);
    }
    await ended;
  });

  it('a change whose response was lost with its leader is recognized as applied by the next one', async () => {
    const it = setUp();
    const log = new MemoryLog();
    const context = apiContext(log);
    const spec = aServiceSpec('web');
    const params = withKey('service.create', { spec }, () => 'a-key-of-its-own');
    const run = (): Promise<unknown> => runMethod(context, 'service.create', params, soon());
    it.state.leader = member(2);
    const call = it.calls.atLeader(soon(), {
      local: run,
      remote: async () => {
        await run();
        it.state.leader = 'self';
        throw new SwarmdError('UNAVAILABLE', 'the connection was lost');
      },
    });
    await settle();
    it.clock.advance(100);
    const made = (await call) as { readonly id: string };
    assert.deepEqual(
      [...log.store.all('service')].map(({ id }) => id),
      [made.id],
    );
  });

  it('only changes get an idempotency key, and only if they have none', () => {
    const newKey = (): string => 'new';
    assert.deepEqual(withKey('service.list', { stack: null }, newKey), { stack: null });
    assert.deepEqual(withKey('node.remove', { ref: 'a' }, newKey), { ref: 'a', once: 'new' });
    assert.deepEqual(withKey('node.remove', { ref: 'a', once: 'own' }, newKey), { ref: 'a', once: 'own' });
  });

  it('names a leader that could not be reached in time', async () => {
    const it = setUp();
    it.state.leader = member(2);
    it.state.connect = () => Promise.reject(new SwarmdError('UNAVAILABLE', 'refused'));
    const call = it.ask();
    const refused = assert.rejects(call, {
      code: 'UNAVAILABLE',
      message: /the leader \(node m2 at m2:1\) cannot be reached .* check that it runs/,
    });
    for (let i = 0; i < LEADER_WAIT_MS / 100 + 2; i++) {
      await settle();
      it.clock.advance(100);
    }
    await refused;
  });

  it('a manager that is not a member reports that instead of the voter counts', () => {
    const error = noLeaderError(aRaftStatus([], { memberId: 9 }));
    assert.match(error.message, /not a member of the Raft cluster/);
  });

  it('reports an older leader for requests that only this version supports, and passes other errors on', () => {
    const unknown = new SwarmdError(
      'INVALID_ARGUMENT',
      '.schedule: unknown field; the fields are name, mode',
    );
    const aJob = {
      ...aServiceSpec('night'),
      mode: { kind: 'replicated-job', maxConcurrent: 1, totalCompletions: 1 },
      schedule: { cron: '@daily', timeZone: 'UTC' },
    };
    const params = { spec: aJob, registryAuth: null };
    for (const refusal of [
      translateLeaderError(unknown, 'service.create', params),
      translateLeaderError(unknown, 'service.deploy', {
        services: [{ ...params, specVersion: null }],
        remove: [],
      }),
    ]) {
      assert.equal((refusal as SwarmdError).code, 'FAILED_PRECONDITION');
      assert.match(
        (refusal as SwarmdError).message,
        /older version .* upgrade all managers, then try again \(leader's error: \.schedule: unknown field/,
      );
    }
    const mistaken = { spec: { ...aJob, shedule: 1 }, registryAuth: null };
    assert.equal(translateLeaderError(unknown, 'service.create', mistaken), unknown);

    const noMethod = new SwarmdError('NOT_FOUND', 'there is no API method service.run');
    assert.match(
      (translateLeaderError(noMethod, 'service.run', { ref: 'job' }) as SwarmdError).message,
      /older version/,
    );
    const noService = new SwarmdError('NOT_FOUND', 'service job not found');
    assert.equal(translateLeaderError(noService, 'service.run', { ref: 'job' }), noService);
  });
});

describe('leadership: Raft membership', () => {
  function setUp(leaving: ReadonlySet<number> = new Set()) {
    const clock = new ManualClock();
    const stateMachine = new StoreStateMachine(silentLogger);
    const log = new MemoryLog();
    const lines: LogLine[] = [];
    const members: RaftMember[] = [member(1)];
    const added: number[] = [];
    const hangs = new Set<number>();
    const transfers = { count: 0, fails: false };
    let index = 0;
    const addNode = (raftId: number, role: 'manager' | 'worker' = 'manager'): void => {
      const manager = { raftId, address: `m${raftId}:1` };
      const object = aNode(`m${raftId}`, { manager, spec: { role } });
      stateMachine.apply(
        ++index,
        encodeBatch({ at: 1, actions: [{ kind: 'create', table: 'node', object }] }),
      );
    };
    const start = () =>
      new Leadership(3, {
        alerts: followAlerts(stateMachine, new ManualClock()),
        readAs: () => Promise.resolve([]),
        logClock: null,
        withLocks: (_claims, run) => run(),
        stateMachine,
        proposer: log,
        ownNode: 'm1' as NodeId,
        isLeaving: (id) => leaving.has(id),
        raft: {
          status: () => aRaftStatus(members),
          removeMember: () => Promise.resolve(),
          transferLeadership: () => {
            transfers.count += 1;
            return transfers.fails
              ? Promise.reject(new SwarmdError('TIMEOUT', 'nobody took over'))
              : Promise.resolve();
          },
          addMember: (one, signal) => {
            added.push(one.id);
            if (!hangs.has(one.id)) {
              members.push(one);
              return Promise.resolve();
            }
            return new Promise((_resolve, reject) => {
              signal.addEventListener('abort', () => reject(signal.reason as Error), { once: true });
            });
          },
        },
        clock,
        random: seededRandom(1),
        log: recordingLogger(lines),
      });
    return { clock, addNode, members, added, hangs, lines, start, transfers };
  }

  it('transfers leadership if its own demotion is unfinished, and retries a failed transfer', async () => {
    const it = setUp();
    it.addNode(1, 'worker');
    it.transfers.fails = true;
    const alone = it.start();
    await settle();
    assert.equal(it.transfers.count, 0);
    it.addNode(2);
    await waitFor('the first try', () => it.transfers.count === 1, quick);
    await settle();
    it.clock.advance(1_000);
    await waitFor('the second try', () => it.transfers.count === 2, quick);
    await alone.stop();
  });

  it('adds the managers in the state, at the start and later, each only once', async () => {
    const it = setUp();
    it.addNode(1);
    it.addNode(2);
    const leadership = it.start();
    await waitFor('the second', () => it.members.length === 2, quick);
    it.addNode(3);
    await waitFor('the third', () => it.members.length === 3, quick);
    await settle();
    assert.deepEqual(it.added, [2, 3]);
    assert.equal(leadership.ended.aborted, false);
    await leadership.stop();
    assert.equal(leadership.ended.aborted, true);
  });

  it('adds back a manager that an earlier leader removed from Raft but not from the state', async () => {
    const it = setUp();
    it.addNode(1);
    it.addNode(2);
    it.members.push(member(2));
    const leadership = it.start();
    await settle();
    leadership.membershipChanged();
    await settle();
    assert.deepEqual(it.added, []);
    it.members.pop();
    leadership.membershipChanged();
    await waitFor('the second', () => it.members.length === 2, quick);
    await leadership.stop();
  });

  it('one that never comes up does not keep the others out', async () => {
    const it = setUp();
    it.addNode(1);
    it.addNode(2);
    it.addNode(3);
    it.hangs.add(2);
    const leadership = it.start();
    await settle();
    assert.deepEqual(it.added, [2]);
    it.clock.advance(10_000);
    await waitFor('the third', () => it.members.some((one) => one.id === 3), quick);
    await settle();
    it.hangs.clear();
    it.clock.advance(1_000);
    await waitFor('the second', () => it.members.some((one) => one.id === 2), quick);
    await leadership.stop();
  });

  it('adds back a manager only once no removal of it is in progress', async () => {
    const leaving = new Set([2]);
    const it = setUp(leaving);
    it.addNode(1);
    it.addNode(2);
    const leadership = it.start();
    it.addNode(3);
    await waitFor('the third', () => it.members.some((one) => one.id === 3), quick);
    await settle();
    assert.deepEqual(it.added, [3]);
    // Its removal failed: nothing of that is seen in the state.
    leaving.clear();
    it.clock.advance(1_000);
    await waitFor('the second', () => it.members.some((one) => one.id === 2), quick);
    await leadership.stop();
  });

  it('stops in the middle of adding, and does nothing afterwards', async () => {
    const it = setUp();
    it.addNode(1);
    it.addNode(2);
    it.hangs.add(2);
    const leadership = it.start();
    await settle();
    await leadership.stop();
    it.hangs.clear();
    it.addNode(3);
    it.clock.advance(3_600_000);
    await settle();
    assert.deepEqual(it.added, [2]);
    assert.ok(it.lines.every((line) => line.level === 'info'));
  });
});

describe('joining', () => {
  const random = seededRandom(5);
  const secrets = { manager: createJoinSecret(random), worker: createJoinSecret(random) };
  let log: MemoryLog;
  let rootPem: string;
  let csrPem: string;

  beforeEach(async () => {
    const authority = await createCertificateAuthority({ clusterId: 'cluster', nowMs: Date.now() });
    rootPem = authority.certificatePem;
    csrPem = await createSigningRequest(await generatePrivateKey());
    log = new MemoryLog();
    log.nowMs = Date.now();
    const object = {
      ...aCluster(),
      rootCertificatePem: rootPem,
      rootKeyPem: authority.privateKeyPem,
      joinSecrets: secrets,
    };
    log.apply([{ kind: 'create', table: 'cluster', object }]);
  });

  const ask = (secret: string, over: object = {}, digest = rootDigest(rootPem)) => {
    const token = formatJoinToken({ digest, secret });
    const request = parseJoinRequest({ token, csrPem, address: '', port: 2377, hostname: 'new', ...over });
    return admitNode(apiContext(log), request, '192.0.2.8', soon());
  };

  for (const role of ['worker', 'manager'] as const) {
    it(`gives the role of the ${role} token, and a certificate that says so`, async () => {
      const answer = await ask(secrets[role]);
      assert.equal(answer.role, role);
      const certificate = parseNodeCertificate(answer.certificatePem);
      assert.ok(certificate.ok);
      assert.equal(certificate.value.identity.role, role);
      assert.equal(certificate.value.identity.nodeId, answer.nodeId);
      const node = log.store.get('node', answer.nodeId);
      assert.equal(node?.spec.role, role);
      assert.equal(node?.status.address, '192.0.2.8');
      assert.equal(node?.manager?.address, role === 'manager' ? '192.0.2.8:2377' : undefined);
      assert.equal(answer.raftId > 0, role === 'manager');
      assert.ok(!JSON.stringify(answer).includes('PRIVATE'));
    });
  }

  it('returns the same node when it is retried', async () => {
    const first = await ask(secrets.manager);
    const again = await ask(secrets.manager);
    assert.deepEqual([again.nodeId, again.raftId], [first.nodeId, first.raftId]);
    assert.equal(log.store.count('node'), 1);
    log.apply([{ kind: 'delete', table: 'node', id: first.nodeId, expect: null }]);
    await assert.rejects(ask(secrets.manager), { code: 'FAILED_PRECONDITION', message: /join again/ });
  });

  it('uses the given address, also an IPv6 one', async () => {
    const answer = await ask(secrets.manager, { address: '2001:db8::1' });
    assert.equal(log.store.get('node', answer.nodeId)?.manager?.address, '[2001:db8::1]:2377');
  });

  it('refuses a token that is wrong, was rotated, or is of another cluster', async () => {
    await assert.rejects(ask(createJoinSecret(random)), {
      code: 'UNAUTHENTICATED',
      message: /it may have been rotated.*swarmd join-token worker/,
    });
    const other = await createCertificateAuthority({ clusterId: 'other', nowMs: Date.now() });
    await assert.rejects(ask(secrets.worker, {}, rootDigest(other.certificatePem)), {
      code: 'UNAUTHENTICATED',
      message: /belongs to another cluster/,
    });
    await assert.rejects(ask(secrets.worker, { token: 'SWMTKN-1-x' }), { code: 'UNAUTHENTICATED' });
    assert.equal(log.store.count('node'), 0, 'nothing of a refused join is left');
  });

  it('rejects malformed requests, naming the field', async () => {
    const good = { token: 't', csrPem: 'c', address: '', port: 1, hostname: 'h' };
    const bad: readonly (readonly [unknown, string])[] = [
      [null, 'token'],
      ['x', 'token'],
      [{ ...good, token: 7 }, 'token'],
      [{ ...good, csrPem: null }, 'csrPem'],
      [{ ...good, address: 'a b' }, 'address'],
      [{ ...good, address: 'x'.repeat(300) }, 'address'],
      [{ ...good, port: 70_000 }, 'port'],
      [{ ...good, port: '1' }, 'port'],
      [{ ...good, hostname: undefined }, 'hostname'],
    ];
    for (const [params, field] of bad) {
      assert.throws(() => parseJoinRequest(params), {
        code: 'INVALID_ARGUMENT',
        message: `the join request has no valid ${field}`,
      });
    }
    await assert.rejects(ask(secrets.worker, { csrPem: 'no request' }), {
      code: 'INVALID_ARGUMENT',
      message: /the join request is refused/,
    });
  });

  it('draws member ids that the log accepts', () => {
    for (let i = 0; i < 1_000; i++) {
      const id = newRaftId(random);
      assert.ok(Number.isSafeInteger(id) && id > 0 && id < 2 ** 48);
    }
  });
});
