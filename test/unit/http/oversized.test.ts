/** Requests over a limit: every client can finish writing, and then reads the limit. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { connectApi } from '../../../src/http/client.ts';
import { HEADER_BYTES_MAX } from '../../../src/http/oversized.ts';
import { REQUEST_BYTES_MAX } from '../../../src/http/wire.ts';
import { CONFIG_BYTES_MAX } from '../../../src/model/defaults.ts';
import { type ApiNode, startApiNode } from '../../support/api-node.ts';

describe('a request over the limit', () => {
  const body = 'x'.repeat(2 * REQUEST_BYTES_MAX);
  let node: ApiNode;
  before(async () => {
    node = await startApiNode();
  });
  after(() => node.close());

  /** Writes the whole request before it reads, as Python's client does. */
  async function send(path: string, header: string, content: string): Promise<string> {
    const socket = connect({ path: node.socketPath, allowHalfOpen: true });
    await once(socket, 'connect');
    const head = `POST ${path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Type: application/json\r\n${header}`;
    await promisify(
      socket.write.bind(socket) as (data: string, done: (error?: Error | null) => void) => void,
    )(`${head}\r\n\r\n${content}`);
    return await text(socket);
  }

  for (const [path, status] of [
    ['/swarmd/v1/config.create', 429],
    ['/v1.41/configs/create', 413],
  ] as const) {
    it(`is answered with the limit on ${path}, with a length or in chunks`, async () => {
      const expected = new RegExp(`^HTTP/1.1 ${status} .*larger than ${REQUEST_BYTES_MAX} bytes`, 's');
      assert.match(await send(path, `Content-Length: ${body.length}`, body), expected);
      const chunks = `${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`;
      assert.match(await send(path, 'Transfer-Encoding: chunked', chunks), expected);
    });
  }

  it('is answered with the limit when the body is repeated in the query', async () => {
    const answer = await send(`/configs/create?Data=${body}`, 'Content-Length: 2', '{}');
    assert.match(answer, new RegExp(`^HTTP/1.1 431 .*limit of ${HEADER_BYTES_MAX} bytes`, 's'));
  });

  it("is answered with a config's own limit when the request is within its limit", async () => {
    const config = JSON.stringify({ Name: 'big', Data: 'A'.repeat(REQUEST_BYTES_MAX - 1024) });
    const answer = await send('/configs/create', `Content-Length: ${config.length}`, config);
    assert.match(answer, new RegExp(`^HTTP/1.1 400 .*${CONFIG_BYTES_MAX} bytes`, 's'));
  });

  it('is refused by the typed client before it connects', async () => {
    const api = connectApi('tunnel', { dial: () => Promise.reject(new Error('dialed')) });
    const spec = { name: 'big', labels: {}, data: body };
    await assert.rejects(api.call('config.create', { spec }, { signal: AbortSignal.timeout(30_000) }), {
      code: 'RESOURCE_EXHAUSTED',
      message: new RegExp(`${REQUEST_BYTES_MAX} bytes`),
    });
  });
});
