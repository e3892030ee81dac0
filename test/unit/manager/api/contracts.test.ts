/** What the compiler cannot check: that a method's traits agree with its parameters and its handler. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { handlers, isLeaderMethod } from '../../../../src/manager/api/methods.ts';
import { methodContracts } from '../../../../src/model/api/contracts.ts';
import { methodShapes } from '../../../../src/model/validation/api-schema.ts';

test('a method that takes an idempotency key says who retries it, and what a repeat returns', () => {
  for (const name of Object.keys(handlers).filter(isLeaderMethod)) {
    const takesKey = 'once' in methodShapes[name].parameters;
    assert.equal('retriedBy' in methodContracts[name], takesKey, name);
    assert.equal('repeated' in handlers[name], takesKey, name);
  }
});

test('a repeat is answered only by a read of the same subject', () => {
  for (const name of Object.keys(handlers).filter(isLeaderMethod)) {
    const { repeated } = handlers[name];
    if (typeof repeated !== 'string') continue;
    const { effect, subject } = methodContracts[repeated];
    assert.deepEqual([effect, subject], ['read', methodContracts[name].subject], name);
  }
});

test('a change runs on the leader, and states its locks', () => {
  for (const name of Object.keys(handlers).filter(isLeaderMethod)) {
    const { effect, servedBy, locks } = methodContracts[name];
    if (effect !== 'read') assert.equal(servedBy, 'leader', name);
    assert.equal(locks !== undefined, effect === 'change', name);
  }
});
