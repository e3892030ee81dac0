/** The forms and the log of a followed stack. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { jobs } from '../../../src/dashboard/browser/pages/deploy/loader/jobs.ts';
import { SHOWN_LENGTH_MAX, withProgress } from '../../../src/dashboard/browser/pages/follow/log-text.ts';
import {
  changeOf,
  EMPTY_FORM,
  followCommand,
  NO_CHANGE,
  specOf,
} from '../../../src/dashboard/browser/pages/follow/request.ts';

const key = { file: './keys/a', content: Uint8Array.of(255) };

it('the equivalent command has the settings, but no value', () => {
  const form = { ...EMPTY_FORM, url: ' git://h/a ', files: 'a.yml, b.yml,', backup: true };
  assert.equal(
    followCommand(form, { ...NO_CHANGE, text: 'PW=hunter2', files: [key] }).join(' '),
    'up --follow git://h/a -f a.yml -f b.yml --env-file FILE --secret-file ./keys/a --backup',
  );
});

it('a new value wins over its removal, and two files cannot share a path', () => {
  const form = { text: '', files: [key], removed: { variables: ['A', 'B'], files: ['old'] } };
  assert.deepEqual(changeOf(form, { A: '1' }), {
    variables: { A: '1', B: null },
    files: { old: null, 'keys/a': { data: '/w==', mode: 0o644 } },
  });
  assert.throws(() => changeOf({ ...form, files: [key, key] }, {}), /two secret files/);
});

it('variables read like a .env file, but a $ does not cut a password short', () => {
  assert.deepEqual(jobs.variables("\uFEFFA=1\r\nB='a$b'\r\n"), { A: '1', B: 'a$b' });
  assert.throws(() => jobs.variables('B=a$b'), /line 1: B uses a variable/);
});

it('a log marks its gaps, and keeps its end within the limit', () => {
  assert.match(withProgress('a', { log: 'b', isCut: true }), /^a\n\[.*\]\nb$/);
  const long = withProgress('a'.repeat(SHOWN_LENGTH_MAX), { log: 'b', isCut: false });
  assert.deepEqual([long.length, long[0], long.at(-1)], [SHOWN_LENGTH_MAX, '[', 'b']);
});

it('the form follows a pattern of tags, and forced pushes', () => {
  const form = { ...EMPTY_FORM, url: 'git://h/a', tag: ' v* ', allowForcePush: true };
  assert.partialDeepStrictEqual(specOf(form), { tag: 'v*', allowForcePush: true });
  assert.equal(followCommand(form, NO_CHANGE).join(' '), 'up --follow git://h/a --tag v* --allow-force-push');
  // Managers below feature level 10 refuse the member.
  assert.ok(!('allowForcePush' in specOf(EMPTY_FORM)));
});
