import assert from 'node:assert/strict';
import test from 'node:test';
import { parseSharingLists } from '../../../bench/lib/shared-lists.ts';
import { compressList } from '../../../src/rpc/message-pack.ts';
import { parseSessionMessage } from '../../../src/worker/connection/session-message.ts';

test('simulated workers that share their decoding read the same messages as a real worker', () => {
  for (const [sequence, id] of ['a', 'b', 'a', 'b'].entries()) {
    const compressed = compressList([{ kind: 'network', id, value: {} }]);
    const message = {
      kind: 'assignments',
      type: 'incremental',
      sequence,
      more: false,
      put: [],
      remove: [],
      compressed,
    };
    const expected = parseSessionMessage(message);
    assert.ok(expected.ok);
    assert.deepEqual(parseSharingLists(message), expected);
  }
});
