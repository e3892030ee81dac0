import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import { allowReturn, returnNode } from '../../../../../src/manager/cluster/membership/readmission.ts';
import { BLOCKED_KEPT, nodeRemoval } from '../../../../../src/manager/cluster/membership/removal.ts';
import { features } from '../../../../../src/manager/state/features.ts';
import { OWN_CALLER } from '../../../../../src/model/access/caller.ts';
import type { NodeId } from '../../../../../src/model/ids.ts';
import { READMISSION_MS } from '../../../../../src/model/session/readmission.ts';
import {
  type CertificateAuthority,
  createCertificateAuthority,
  issueNodeCertificate,
} from '../../../../../src/pki/certificate-authority.ts';
import { generatePrivateKey } from '../../../../../src/pki/key-pair.ts';
import { verifyNodeCertificate } from '../../../../../src/pki/node-certificate.ts';
import { createSigningRequest } from '../../../../../src/pki/signing-request.ts';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { aCluster, aNode } from '../../../../support/fixtures/builders.ts';
import { MemoryLog } from '../../../../support/fixtures/manager.ts';

const DAY_MS = 86_400_000;
const START_MS = Date.UTC(2030, 0, 1);
const { signal } = new AbortController();

async function requestOf(authority: CertificateAuthority, nowMs = START_MS) {
  const csrPem = await createSigningRequest(await generatePrivateKey());
  const issued = await issueNodeCertificate(authority, {
    csrPem,
    nodeId: 'n1',
    role: 'worker',
    clusterId: 'cluster',
    nowMs,
  });
  assert.ok(issued.ok);
  return { certificatePem: issued.value, csrPem };
}

async function setUp() {
  const authority = await createCertificateAuthority({ clusterId: 'cluster', nowMs: START_MS });
  const log = new MemoryLog();
  const { certificatePem: rootCertificatePem, privateKeyPem: rootKeyPem } = authority;
  const node = aNode('n1');
  log.apply([
    {
      kind: 'create',
      table: 'cluster',
      object: { ...aCluster(), featureLevel: LEVEL_0_3, rootCertificatePem, rootKeyPem },
    },
    { kind: 'create', table: 'node', object: { ...node, status: { ...node.status, state: 'down' } } },
    { kind: 'create', table: 'node', object: aNode('n2') },
  ]);
  const time = { nowMs: START_MS + 200 * DAY_MS };
  const context = {
    caller: OWN_CALLER,
    view: log.store,
    proposer: log,
    random: seededRandom(1),
    nowMs: () => time.nowMs,
  };
  return { authority, log, time, context, request: await requestOf(authority) };
}

describe('a node whose certificate has expired', () => {
  it('is told the command, is noted once, and gets a certificate after it', async () => {
    const { log, time, context, request } = await setUp();
    const { index } = log.store;
    for (let asked = 0; asked < 3; asked++)
      await assert.rejects(returnNode(context, request, signal), {
        code: 'FAILED_PRECONDITION',
        message: /swarmd node readmit n1/,
      });
    assert.equal(log.store.index, index + 1);
    assert.deepEqual(log.store.get('node', 'n1')?.readmission, { expiredAt: START_MS + 90 * DAY_MS });
    await allowReturn(context, 'n1', signal);
    const { certificatePem, rootPem } = await returnNode(context, request, signal);
    const identity = verifyNodeCertificate(certificatePem, rootPem, time.nowMs);
    assert.ok(identity.ok);
    assert.deepEqual([identity.value.nodeId, identity.value.role], ['n1', 'worker']);
  });

  it('is refused again once the permission has ended', async () => {
    const { time, context, request } = await setUp();
    await allowReturn(context, 'n1', signal);
    time.nowMs += READMISSION_MS;
    await assert.rejects(returnNode(context, request, signal), { code: 'FAILED_PRECONDITION' });
  });

  it('needs its old key, and a certificate of this cluster', async () => {
    const { authority, context, request } = await setUp();
    await allowReturn(context, 'n1', signal);
    const { csrPem } = await requestOf(authority);
    const foreign = await requestOf(
      await createCertificateAuthority({ clusterId: 'cluster', nowMs: START_MS }),
    );
    for (const wrong of [
      { ...request, csrPem },
      foreign,
      { ...request, csrPem: '' },
      { ...request, certificatePem: '' },
    ])
      await assert.rejects(returnNode(context, wrong, signal), { code: 'UNAUTHENTICATED' });
    await assert.rejects(returnNode(context, null, signal), { code: 'INVALID_ARGUMENT' });
  });

  it('never returns once it is removed, and stays blocked after later removals', async () => {
    const { log, time, context, request } = await setUp();
    await allowReturn(context, 'n1', signal);
    log.apply(nodeRemoval(log.store, 'n1' as NodeId, time.nowMs));
    await assert.rejects(returnNode(context, request, signal), { code: 'PERMISSION_DENIED' });
    await assert.rejects(allowReturn(context, 'n1', signal), { code: 'NOT_FOUND' });
    const blocked = () => [...log.store.all('cluster')][0]?.blockedNodes.map(({ id }) => String(id));
    for (let removed = 1; removed <= BLOCKED_KEPT; removed++) {
      assert.equal(blocked()?.[0], 'n1');
      log.apply([{ kind: 'create', table: 'node', object: aNode(`x${removed}`) }]);
      log.apply(nodeRemoval(log.store, `x${removed}` as NodeId, time.nowMs + 400 * DAY_MS));
    }
    assert.equal(blocked()?.[0], 'x1');
  });
});

describe('readmission', () => {
  it('is not needed for a certificate that a wrong clock dated ahead', async () => {
    const { authority, time, context } = await setUp();
    const request = await requestOf(authority, time.nowMs + 80 * DAY_MS);
    const { certificatePem, rootPem } = await returnNode(context, request, signal);
    assert.ok(verifyNodeCertificate(certificatePem, rootPem, time.nowMs).ok);
  });

  it('is refused for a node that is ready', async () => {
    const { context } = await setUp();
    await assert.rejects(allowReturn(context, 'n2', signal), {
      code: 'FAILED_PRECONDITION',
      message: /is ready/,
    });
  });

  it('needs the feature level of 0.3', () => {
    const object = { ...aNode('n1'), readmission: { allowedUntil: 1 } };
    const used = features.filter((one) =>
      one.isUsedBy({ kind: 'update', table: 'node', object, expect: null }),
    );
    assert.deepEqual(
      used.map(({ level }) => level),
      [LEVEL_0_3],
    );
  });
});
