/** The API over TCP: only for clients whose certificate is one of a client. */
import assert from 'node:assert/strict';
import { afterEach, describe, it } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { connectApi } from '../../../src/http/client.ts';
import { EventFeed } from '../../../src/http/docker/event-feed.ts';
import { HttpServer } from '../../../src/http/server.ts';
import { LOCAL_ADMIN } from '../../../src/model/access/caller.ts';
import { LEGACY_CLIENT_UNIT, SERVER_UNIT } from '../../../src/model/access/identity.ts';
import { issueApiCertificate } from '../../../src/pki/api-certificate.ts';
import { createCertificateAuthority, issueNodeCertificate } from '../../../src/pki/certificate-authority.ts';
import { generatePrivateKey } from '../../../src/pki/key-pair.ts';
import { parseNodeCertificate } from '../../../src/pki/node-certificate.ts';
import { createSigningRequest } from '../../../src/pki/signing-request.ts';

let server: HttpServer | null = null;
afterEach(() => server?.close());

const soon = (): { signal: AbortSignal } => ({ signal: AbortSignal.timeout(30_000) });

describe('API over TCP', () => {
  it('serves clients of the cluster, and neither its nodes nor anybody else', async () => {
    const nowMs = Date.now();
    const authority = await createCertificateAuthority({ clusterId: 'c1', nowMs });
    const hosts = ['localhost', '127.0.0.1'];
    const own = await issueApiCertificate(authority, { name: 'daemon', hosts, unit: SERVER_UNIT, nowMs });
    const ca = authority.certificatePem;
    server = await HttpServer.listenTls(
      {
        socketPath: '',
        engineHost: null,
        events: new EventFeed(),
        log: silentLogger,
        verifier: () => ({
          verify: () => Promise.resolve(LOCAL_ADMIN),
          rechecks: () => false,
          watch: () => () => {},
        }),
        endpoint: {
          call: (method) => Promise.resolve({ method }),
          serviceLogs: async function* () {},
          metrics: () => Promise.resolve(Buffer.from('')),
          openChannel: () => Promise.reject(new Error('no channel here')),
        },
      },
      { host: '127.0.0.1', port: 0, credentials: { ...own, caPem: ca }, hasOwnCa: false },
    );
    const host = `tcp://127.0.0.1:${server.port}`;

    const client = await issueApiCertificate(authority, {
      name: 'ops',
      hosts: null,
      unit: LEGACY_CLIENT_UNIT,
      nowMs,
    });
    const answer: unknown = await connectApi(host, {
      ca,
      cert: client.certificatePem,
      key: client.privateKeyPem,
    }).call('node.list', {}, soon());
    assert.deepEqual(answer, { method: 'node.list' });

    const key = await generatePrivateKey();
    const csrPem = await createSigningRequest(key);
    const node = await issueNodeCertificate(authority, {
      csrPem,
      nodeId: 'n1',
      role: 'manager',
      clusterId: 'c1',
      nowMs,
    });
    assert.ok(node.ok);
    const stranger = await createCertificateAuthority({ clusterId: 'c2', nowMs });
    const other = await issueApiCertificate(stranger, {
      name: 'ops',
      hosts: null,
      unit: LEGACY_CLIENT_UNIT,
      nowMs,
    });
    for (const shown of [
      { cert: node.value, key },
      { cert: other.certificatePem, key: other.privateKeyPem },
    ]) {
      await assert.rejects(connectApi(host, { ca, ...shown }).call('node.list', {}, soon()), {
        code: 'UNAUTHENTICATED',
      });
    }
    await assert.rejects(connectApi(host).call('node.list', {}, soon()), { code: 'UNAVAILABLE' });
    assert.equal(parseNodeCertificate(client.certificatePem).ok, false, 'nodes refuse the certificate, too');
  });
});
