/** The credentials in the URL of an artifact. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { systemClock } from '../../../../src/base/clock.ts';
import { defaultContainerSpec } from '../../../../src/model/defaults.ts';
import { fetchArtifacts } from '../../../../src/worker/runtime/artifacts/downloads.ts';
import { SingleFlight } from '../../../../src/worker/runtime/single-flight.ts';

const directory = mkdtempSync(join(tmpdir(), 'swarmd-downloads-'));
after(() => rmSync(directory, { recursive: true }));

function download(source: string): Promise<void> {
  const downloads = { directory, fetches: new SingleFlight<void>(), clock: systemClock() };
  const container = { ...defaultContainerSpec, artifacts: [{ source }] };
  return fetchArtifacts(downloads, container, 't', AbortSignal.timeout(30_000));
}

test('they go to the origin of the URL, and to no other', async (t) => {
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
