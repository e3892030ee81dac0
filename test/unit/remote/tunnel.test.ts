/** A tunnel through a local shell to the real `dial-stdio`, with an echo server in the daemon's place. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { type TestContext, test } from 'node:test';
import { shellQuote } from '../../../src/base/shell-word.ts';
import { connectApi } from '../../../src/http/client.ts';
import { Tunnel } from '../../../src/host/remote/tunnel.ts';
import { swarmdCommand } from '../../support/swarmd-command.ts';

/** `program` is the body of the script that the host has as `swarmd`. Each start of it is noted in `starts()`. */
function tunnelTo(t: TestContext, program = `exec ${swarmdCommand.map(shellQuote).join(' ')} "$@"`) {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-tunnel-'));
  const socketPath = join(directory, 'echo.sock');
  writeFileSync(join(directory, 'swarmd'), `#!/bin/sh\necho $$ >>${directory}/starts\n${program}\n`, {
    mode: 0o755,
  });
  const argv = ['env', `PATH=${directory}:/usr/bin:/bin`, 'sh'] as const;
  const tunnel = new Tunnel({ launcher: { name: 'web', argv, startMs: 60_000 }, socketPath });
  const server = createServer({ allowHalfOpen: true }, (socket) => socket.on('error', () => {}).pipe(socket));
  t.after(() => {
    tunnel.close();
    server.close();
    rmSync(directory, { recursive: true });
  });
  const starts = (): number[] =>
    readFileSync(join(directory, 'starts'), 'utf8').trim().split('\n').map(Number);
  return { tunnel, starts, listen: () => once(server.listen(socketPath), 'listening') };
}

async function assertEchoes(tunnel: Tunnel, size: number): Promise<void> {
  const sent = randomBytes(size);
  assert.ok((await buffer((await tunnel.dial()).end(sent))).equals(sent));
}

test('connections share one process, and one that is not read blocks no other', async (t) => {
  const { tunnel, starts, listen } = tunnelTo(t);
  await assert.rejects(tunnel.dial(), /no swarmd daemon is running on web/);
  await listen();
  (await tunnel.dial()).write(Buffer.alloc(16_000_000));
  await Promise.all(Array.from({ length: 20 }, () => assertEchoes(tunnel, 1_000_000)));
  assert.equal(starts().length, 1);
});

test('a lost tunnel ends its connections and is opened again', async (t) => {
  const { tunnel, starts, listen } = tunnelTo(t);
  await listen();
  const connection = (await tunnel.dial()).resume();
  process.kill(starts()[0] as number, 'SIGKILL');
  await new Promise((resolve) => connection.once('close', resolve));
  await assertEchoes(tunnel, 10);
  assert.equal(starts().length, 2);
  process.kill(starts()[1] as number, 'SIGKILL');
  await Promise.all([assertEchoes(tunnel, 10), assertEchoes(tunnel, 10)]);
  assert.equal(starts().length, 3, 'also before the loss is noticed');
});

test('a tunnel that ends during a write closes its connections', async (t) => {
  const { tunnel, starts, listen } = tunnelTo(t);
  await listen();
  const connection = (await tunnel.dial()).resume();
  const pid = starts()[0] as number;
  process.kill(pid, 'SIGSTOP');
  connection.write(Buffer.alloc(4_000_000));
  await new Promise(setImmediate);
  process.kill(pid, 'SIGKILL');
  await new Promise((resolve) => connection.once('close', resolve));
  await assertEchoes(tunnel, 10);
});

test('a swarmd without dial-stdio is called too old, and is not tried again', async (t) => {
  const { tunnel, starts } = tunnelTo(t, `echo "Error: unknown command 'dial-stdio'" >&2; exit 1`);
  for (const _ of [1, 2]) await assert.rejects(tunnel.dial(), /swarmd on web is too old/);
  assert.equal(starts().length, 1);
});

test('a call that waits for its connection can be cancelled', async () => {
  const cancel = new AbortController();
  const api = connectApi('web', { dial: () => new Promise(() => {}) });
  const call = api.call('info', {}, cancel);
  cancel.abort();
  await assert.rejects(call, { code: 'CANCELLED' });
});
