import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { withNearestName } from '../../../src/cli/connection/lookup.ts';

test('a name is suggested only if the manager has suggested none', () => {
  const suggest = (message: string, details = {}): string =>
    (withNearestName(new SwarmdError('NOT_FOUND', message, { details }), 'wev', ['web']) as Error).message;
  assert.equal(suggest('service wev not found'), 'service wev not found. Did you mean "web"?');
  assert.equal(suggest('any wording', { suggestion: 'web' }), 'any wording');
  const ofFirstRelease = 'service wev not found; did you mean web?';
  assert.equal(suggest(ofFirstRelease), ofFirstRelease);
});
