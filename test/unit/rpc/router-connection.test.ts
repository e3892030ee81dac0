/** The handshake between a router and a manager. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { test } from 'node:test';
import { createServer as createTlsServer } from 'node:tls';
import { createRouteAuthority, issueHostCertificate } from '../../../src/pki/route-authority.ts';
import { acceptRouter, connectAsRouter } from '../../../src/rpc/router-connection.ts';

const KEY = 'ab'.repeat(32);

async function greeting(server: Server, nodeId: string, key: string): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const socket = connectAsRouter(
    { host: '127.0.0.1', port: (server.address() as AddressInfo).port },
    nodeId,
    key,
  );
  try {
    return String(await once(socket, 'data'));
  } finally {
    socket.destroy();
    server.close();
  }
}

test('a manager accepts a node only with the key of that node', async () => {
  const manager = (): Server =>
    createServer((plain) => {
      void acceptRouter(plain, (nodeId) => (nodeId === 'n1' ? KEY : null)).then((one) =>
        one?.socket.end(one.nodeId),
      );
    });
  assert.equal(await greeting(manager(), 'n1', KEY), 'n1');
  await assert.rejects(greeting(manager(), 'n2', KEY));
  await assert.rejects(greeting(manager(), 'n1', 'cd'.repeat(32)));
});

test('a router refuses a server that has a certificate instead of the key', async () => {
  const authority = await createRouteAuthority('c', Date.now());
  const { certificatePem: cert, privateKeyPem: key } = await issueHostCertificate(
    authority,
    'dashboard.swarmd.internal',
    Date.now(),
  );
  const other = createTlsServer({ cert, key }, (socket) => socket.on('error', () => {}).end('hello'));
  await assert.rejects(greeting(other, 'n1', KEY), /certificate/);
});
