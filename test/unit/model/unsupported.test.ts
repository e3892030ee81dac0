import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { connectWithNames } from '../../../src/http/client-attach.ts';
import { translateLeaderError } from '../../../src/manager/calls/forwarding/errors.ts';
import { isTooOld, unknownMethodError, unsupportedPart } from '../../../src/model/unsupported.ts';

const reworded = (unsupported: string): SwarmdError =>
  new SwarmdError('INVALID_ARGUMENT', 'any wording', { details: { unsupported } });

test('the unsupported part is read from the details, also after forwarding', () => {
  assert.deepEqual(unknownMethodError('a.b').details, { unsupported: 'method' });
  for (const part of ['method', 'parameter', 'field']) {
    assert.equal(unsupportedPart(reworded(part)), part);
    const translated = translateLeaderError(reworded(part), 'node.list', {}) as SwarmdError;
    assert.deepEqual([translated.code, unsupportedPart(translated)], ['FAILED_PRECONDITION', part]);
  }
  assert.equal(unsupportedPart(reworded('other')), null);
  assert.equal(unsupportedPart(new Error('there is no API method a.b')), null);
});

test('the texts of version 0.1.0 are recognized', () => {
  const texts = [
    'there is no API method cluster.doctor',
    'config.list has no parameter data; it takes stack',
    '.schedule: unknown field; the fields are name',
    'service web not found',
  ];
  assert.deepEqual(
    texts.map((text) => unsupportedPart(new SwarmdError('INVALID_ARGUMENT', text))),
    ['method', 'parameter', 'field', null],
  );
});

test('a container is connected again without names only after an unknown parameter', async () => {
  const params = { ref: 'net', node: 'n1', container: 'c', address: null };
  const failingOnce = (error: SwarmdError): (() => Promise<void>) => {
    const errors = [error];
    return async () => {
      if (errors.length > 0) throw errors.pop();
    };
  };
  await connectWithNames(failingOnce(reworded('parameter')), params);
  await assert.rejects(connectWithNames(failingOnce(reworded('method')), params), /any wording/);
});

test('an unknown method or parameter needs an upgrade, unlike a field or a missing object', () => {
  const messages = [
    'there is no API method a.b',
    'a.b has no parameter at',
    'x: unknown field; ',
    'no service a',
  ];
  assert.deepEqual(
    messages.map((message) => isTooOld(new SwarmdError('NOT_FOUND', message))),
    [true, true, false, false],
  );
});
