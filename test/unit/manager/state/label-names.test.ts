/** Labels may have the names of JavaScript's own members. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3 } from '../../../../src/base/feature-level.ts';
import { encodeObjects } from '../../../../src/manager/records/history/payloads.ts';
import { decodeBatch, encodeBatch } from '../../../../src/manager/state/codec.ts';
import { decodeValue, encodeValue } from '../../../../src/rpc/message-pack.ts';
import { aService } from '../../../support/fixtures/builders.ts';

test('the log, the history and messages keep them', () => {
  const labels = { constructor: 'a', toJSON: 'b', hasOwnProperty: 'c' };
  const service = aService('web');
  const object = { ...service, spec: { ...service.spec, labels } };
  const batch = { at: 1, actions: [{ kind: 'create', table: 'service', object }] };
  for (const copy of [decodeValue(encodeValue(object)), decodeBatch(encodeBatch(batch, LEVEL_0_3))])
    assert.ok(JSON.stringify(copy).includes(JSON.stringify(labels)), JSON.stringify(copy));
  assert.doesNotThrow(() => encodeObjects('service', [object], LEVEL_0_3));
});
