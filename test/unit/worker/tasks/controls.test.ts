import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TaskId } from '../../../../src/model/ids.ts';
import { TaskControls } from '../../../../src/worker/tasks/controls.ts';

test('a request that the next leader repeats sends its signal once', async () => {
  let signals = 0;
  const runtime = {
    control: async (): Promise<void> => {
      signals++;
    },
  };
  const controls = new TaskControls();
  for (const once of ['a', 'a', 'b', 'a'])
    await controls.run(runtime, { taskId: 't' as TaskId, action: { kind: 'signal', signal: 'HUP' }, once });
  assert.equal(signals, 2);
});
