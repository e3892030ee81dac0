/** The access log's lines, rotation and bounds, on real files. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import {
  ACCESS_LOG_BUFFER_BYTES,
  ACCESS_LOG_TEXT_MAX,
  AccessLog,
} from '../../../../src/ingress/traffic/access-log.ts';

const common = {
  requestId: 'r',
  client: '::1',
  host: 'a.test',
  method: 'GET',
  status: 200,
  bytes: 3,
  service: 'web',
  task: 't',
};
const entry = (target: string) => ({ ...common, target, durationMs: 1.234 });

function setUp(t: TestContext, options = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-access-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const path = join(directory, 'access.log');
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (message: string) => warnings.push(message) };
  const log = new AccessLog({ path, ...options }, { clock: new ManualClock(), log: logger });
  const lines = (suffix = '') =>
    readFileSync(path + suffix, 'utf8')
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
  return { directory, path, log, lines, warnings };
}

it('writes private lines of printable ASCII, without queries or passwords', async (t) => {
  const { path, log, lines } = setUp(t);
  const odd = '/"\n\u001b[2J\u009bé';
  const long = `/${'x'.repeat(9_999)}`;
  for (const target of ['/a?token=secret', 'http://me:secret@a.test/b', 'http://me:secret@a.test', odd, long])
    log.write(entry(target));
  await log.flush();
  assert.deepEqual(lines()[0], { ...common, time: '1970-01-01T00:00:00.000Z', path: '/a', durationMs: 1.2 });
  assert.deepEqual(
    lines().map((line) => line.path),
    ['/a', '/b', '/', odd, long.slice(0, ACCESS_LOG_TEXT_MAX)],
  );
  assert.doesNotMatch(readFileSync(path, 'utf8'), /secret|[^\n -~]/);
  assert.equal(statSync(path).mode & 0o777, 0o600);
});

it('rotates by size, and keeps three older files', async (t) => {
  const { directory, log, lines } = setUp(t, { fileBytes: 400 });
  for (let i = 0; i < 10; i++) {
    log.write(entry(`/${i}`));
    await log.flush();
  }
  assert.equal(readdirSync(directory).length, 4);
  const paths = ['.3', '.2', '.1', ''].map((suffix) =>
    lines(suffix)
      .map(({ path }) => path)
      .join(''),
  );
  assert.deepEqual(paths, ['/2/3', '/4/5', '/6/7', '/8/9']);
});

it('drops and counts what exceeds its buffer, and writes the rest at the exit', (t) => {
  const { path, log, lines } = setUp(t);
  for (let i = 0; i < 3_000; i++) log.write(entry(`/${'x'.repeat(2_000)}`));
  log.flushSync();
  assert.ok(statSync(path).size < ACCESS_LOG_BUFFER_BYTES + 3_000);
  assert.equal(lines().length + log.dropped, 3_000);
});

it('warns once while the file cannot be written, and then goes on', async (t) => {
  const { path, log, lines, warnings } = setUp(t);
  mkdirSync(path);
  for (const target of ['/1', '/2', '/3']) {
    if (target === '/3') rmSync(path, { recursive: true });
    log.write(entry(target));
    await log.flush();
  }
  assert.deepEqual([log.dropped, warnings.length, lines().map((line) => line.path)], [2, 1, ['/3']]);
});
