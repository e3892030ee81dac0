/** The times of flags, and `--at` and `diff` against a daemon that is too old for them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { localTimeText, timeOf } from '../../../src/cli/flags/time.ts';
import { TestCli } from '../../support/cli.ts';

process.env['TZ'] = 'America/St_Johns';
const NOW_MS = Date.parse('2026-03-02T00:00:00Z');

test("a time without an offset is in the client's zone", () => {
  const expected = {
    '2h': '2026-03-01T22:00:00Z',
    '1d12h': '2026-02-28T12:00:00Z',
    '2026-03-01 14:05': '2026-03-01T17:35:00Z',
    '2026-03-01 9:05:07': '2026-03-01T12:35:07Z',
    '2026-03-01': '2026-03-01T03:30:00Z',
    '2026-03-01T14:05:00.5Z': '2026-03-01T14:05:00.500Z',
    '2026-03-01T14:05:00+0100': '2026-03-01T13:05:00Z',
    '1772373900': '2026-03-01T14:05:00Z',
  };
  for (const [text, time] of Object.entries(expected))
    assert.equal(timeOf(text, NOW_MS), Date.parse(time), text);
  assert.equal(localTimeText(NOW_MS), '2026-03-01 20:30:00 -03:30');
  assert.equal(timeOf(localTimeText(NOW_MS), 0), NOW_MS);
});

test('what is no time is refused instead of guessed', async () => {
  for (const text of [
    '',
    'yesterday',
    'web 1',
    '14:05',
    '2026-02-30',
    '2026-13-01',
    '2026-03-01 25:00',
    '2 h',
  ])
    assert.equal(timeOf(text, NOW_MS), null, text);
  const { exitCode, stderr } = await new TestCli().run('service', 'ls', '--at', 'yesterday');
  assert.equal(exitCode, 125);
  assert.match(stderr, /--at takes a duration such as 10m or a time/);
});

test('a daemon of 0.1.0 is named as too old, and the present is not shown instead', async () => {
  for (const [args, refusal] of [
    [['service', 'ls', '--at', '1h'], 'cluster.inspect has no parameter at; it takes none'],
    [['diff', '--since', '1h'], 'there is no API method history.diff'],
  ] as const) {
    const cli = new TestCli();
    cli.api.call = () => Promise.reject(new SwarmdError('INVALID_ARGUMENT', refusal));
    const { exitCode, stdout, stderr } = await cli.run(...args);
    assert.deepEqual([exitCode, stdout], [1, '']);
    assert.match(stderr, /needs a newer swarmd on the manager/);
  }
});
