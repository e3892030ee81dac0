import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type AddressInfo } from 'node:net';
import { it } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { isPortClosed } from '../../../src/rpc/port-probe.ts';
import { soon } from './cluster.ts';

it('a port counts as closed when connections are refused, not while it listens or on a timeout', async () => {
  const server = createServer((socket) => socket.on('error', () => {}));
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const look = (where: string, signal = soon()): Promise<boolean> =>
    isPortClosed(where, systemClock(), signal);
  assert.equal(await look(address), false);
  const during = look(address);
  server.close();
  assert.equal(await during, true, 'the listener goes a moment after the connections');
  assert.equal(await look('no address'), false);
  assert.equal(await look(address, AbortSignal.abort()), false);
});
