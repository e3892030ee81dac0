/**
 * Sends requests at a fixed rate, whether or not earlier ones were answered, and prints `KIND ok` or `KIND failed`
 * for each. Every request looks up its name and opens a connection.
 *
 * `node bench/stalls/client.ts NAMESERVER KIND=NAME...`. The kind `database` commits a row; the others get a page.
 */
import { randomInt } from 'node:crypto';
import { Resolver } from 'node:dns/promises';
import { connect } from 'node:net';
import { addAbortSignal } from 'node:stream';

const TIMEOUT_MS = 1_000;

interface Exchange {
  readonly port: number;
  readonly everyMs: number;
  readonly request: Buffer;
  readonly success: RegExp;
}

/** @see https://www.postgresql.org/docs/current/protocol-message-formats.html */
function message(type: string, body: string): Buffer {
  const bytes = Buffer.from(`${type}\0\0\0\0${body}`);
  bytes.writeUInt32BE(4 + body.length, type.length);
  return bytes;
}

const PAGE: Exchange = {
  port: 80,
  everyMs: 100,
  request: Buffer.from('GET / HTTP/1.0\r\n\r\n'),
  success: /^\S+ 200 /,
};
const COMMIT: Exchange = {
  port: 5432,
  everyMs: 500,
  request: Buffer.concat([
    message('', '\0\x03\0\0user\0postgres\0\0'),
    message('Q', 'create table if not exists visits (at timestamp); insert into visits values (now())\0'),
    message('X', ''),
  ]),
  success: /INSERT 0 1/,
};

const [nameserver = '', ...targets] = process.argv.slice(2);

async function ask(name: string, { port, request, success }: Exchange): Promise<boolean> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  // A resolver that is kept would cache its answers.
  const resolver = new Resolver({ timeout: TIMEOUT_MS, tries: 1 });
  resolver.setServers([nameserver]);
  const addresses = await resolver.resolve4(name);
  const socket = addAbortSignal(signal, connect(port, addresses[randomInt(addresses.length)]));
  socket.write(request);
  return success.test((await socket.setEncoding('latin1').toArray()).join(''));
}

for (const target of targets) {
  const [kind = '', name = ''] = target.split('=');
  const exchange = kind === 'database' ? COMMIT : PAGE;
  const report = (isOk: boolean): void => void process.stdout.write(`${kind} ${isOk ? 'ok' : 'failed'}\n`);
  setInterval(() => void ask(name, exchange).then(report, () => report(false)), exchange.everyMs);
}
