/** The download of an artifact. */
import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { systemClock } from '../../../../src/base/clock.ts';
import { defaultContainerSpec } from '../../../../src/model/defaults.ts';
import { downloadName, fetchArtifacts } from '../../../../src/worker/runtime/artifacts/downloads.ts';
import { SingleFlight } from '../../../../src/worker/runtime/single-flight.ts';

const directory = mkdtempSync(join(tmpdir(), 'swarmd-downloads-'));
after(() => rmSync(directory, { recursive: true }));

async function download(source: string, sha256?: string): Promise<Buffer> {
  const downloads = { directory, fetches: new SingleFlight<void>(), clock: systemClock() };
  const container = { ...defaultContainerSpec, artifacts: [{ source, sha256 }] };
  await fetchArtifacts(downloads, container, 't', AbortSignal.timeout(30_000));
  return readFileSync(join(directory, downloadName({ source, sha256 }, 't')));
}

test('credentials go to the origin of the URL, and to no other', async (t) => {
  const logins: Record<string, string | undefined> = {};
  const serve = async (redirects: Readonly<Record<string, string>>): Promise<string> => {
    const server = createServer(({ url = '', headers }, response) => {
      logins[url] = headers.authorization;
      const location = redirects[url];
      response.writeHead(location === undefined ? 200 : 302, location ? { location } : {}).end('content');
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.after(() => server.close().closeAllConnections());
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  };
  const host = await serve({ '/first': '/same', '/same': `http://${await serve({})}/other` });
  await download(`http://ann:p%40ss%2F100%@${host}/first`);
  const login = `Basic ${btoa('ann:p@ss/100%')}`;
  assert.deepEqual(logins, { '/first': login, '/same': login, '/other': undefined });
});

test('a password that makes the URL invalid is not quoted', async () => {
  await assert.rejects(download('http://ann:se/same@127.0.0.1/a'), {
    code: 'INVALID_ARGUMENT',
    message: /^http:\/\/<hidden by swarmd>@127.0.0.1\/a is not a valid URL; .*%2F/,
  });
});

test('a file with a content coding is stored in the form that its digest names, or else decoded', async (t) => {
  const plain = Buffer.from('content');
  const packed = gzipSync(plain);
  const server = createServer(({ url }, response) =>
    response
      .writeHead(200, { 'content-encoding': 'gzip' })
      .end(url === '/cut' ? packed.subarray(0, 12) : packed),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  const source = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  assert.deepEqual(await download(source), plain);
  for (const form of [plain, packed]) assert.deepEqual(await download(source, hash('sha256', form)), form);
  await assert.rejects(download(source, '0'.repeat(64)), /has the digest/);
  await assert.rejects(download(`${source}cut`), /not fetched completely/);
});
