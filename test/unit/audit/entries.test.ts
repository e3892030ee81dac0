import assert from 'node:assert/strict';
import { test } from 'node:test';
import { callSubject } from '../../../src/audit/entries.ts';

test('a call that names only a stack is about that stack', () => {
  const objectsOf = (params: object) => callSubject('service.list', params).objects;
  assert.deepEqual(objectsOf({ stack: 'bank' }), [{ kind: 'stack', id: '', name: 'bank' }]);
  assert.deepEqual(objectsOf({ stack: 'bank', ref: 'web' }), [{ kind: 'service', id: '', name: 'web' }]);
});

test('hides a token that was given in place of its name', () => {
  assert.equal(callSubject('join-token.revoke', { name: 'SWMTKN-1-a-b' }).objects[0]?.name, '(hidden)');
  assert.equal(callSubject('identity.remove', { ref: 'SWMAPI-1-a-b-c' }).objects[0]?.name, '(hidden)');
});
