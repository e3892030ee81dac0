/** What a node keeps of a health check's output. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MASK } from '../../../src/model/access/masks.ts';
import { concealedEvent } from '../../../src/worker/core/variables/messages.ts';

test("a health check's output loses the variables from secrets, or everything while those are unknown", () => {
  const spec = { container: { secrets: [{ id: 's', variable: true }], configs: [] } };
  const state = { tasks: new Map([['t', { task: { spec } }]]) };
  const listed = (checkOutput: string) => ({
    kind: 'listed',
    tasks: [{ taskId: 't', error: '', checkOutput }],
  });
  const secret = new Map([['s', { data: btoa('swordfish') }]]);
  const concealed = () =>
    concealedEvent(listed('bad swordfish') as never, state as never, { secret } as never);
  assert.deepEqual(concealed(), listed(`bad ${MASK}`));
  secret.clear();
  assert.deepEqual(concealed(), listed(MASK));
});
