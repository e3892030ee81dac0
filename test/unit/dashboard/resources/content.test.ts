import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  base64Of,
  bytesOf,
  creationCommand,
  sizeProblem,
  textOf,
} from '../../../../src/dashboard/browser/pages/resources/content.ts';
import { SECRET_BYTES_MAX } from '../../../../src/model/defaults.ts';

test('content of the largest size survives base64, and only UTF-8 without NUL is text', () => {
  const bytes = Uint8Array.from({ length: SECRET_BYTES_MAX - 1 }, (_, at) => at);
  assert.equal(base64Of(bytes), Buffer.from(bytes).toString('base64'));
  assert.deepEqual(bytesOf(base64Of(bytes)), bytes);
  assert.deepEqual([Buffer.from('grüß\n'), Uint8Array.of(65, 0), Uint8Array.of(255)].map(textOf), [
    'grüß\n',
    null,
    null,
  ]);
});

test("the size limit is the cluster's", () => {
  assert.equal(sizeProblem('secret', SECRET_BYTES_MAX - 1), null);
  assert.match(sizeProblem('secret', SECRET_BYTES_MAX) ?? '', /must be smaller than 500 ?KiB/);
  assert.equal(sizeProblem('config', SECRET_BYTES_MAX), null);
});

test('the command reads standard input or a file, whose name is never a flag', () => {
  assert.equal(creationCommand('secret', 'key', '', undefined).join(' '), 'secret create key -');
  assert.equal(
    creationCommand('config', 'shop_a', 'shop', '-a').join(' '),
    'config create --label com.docker.stack.namespace=shop shop_a ./-a',
  );
});
