import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LineSession } from '../../../src/network/kernel/nft/line-session.ts';

const signal = new AbortController().signal;

test('a tool kept running: complaints, its end, absence, cancellation', async (t) => {
  // A shell is such a tool: it takes lines, and complains of words it does not know.
  const shell = new LineSession(['sh']);
  t.after(() => shell.close());
  assert.equal(await shell.tell('x=1', signal), '');
  const answers = await Promise.all([
    shell.tell('echo one $x >&2', signal),
    shell.tell('echo two >&2; echo three >&2', signal),
    shell.tell(':', signal),
  ]);
  assert.deepEqual(answers, ['one 1', 'two\nthree', '']);
  await assert.rejects(shell.tell('exit 3', signal), { code: 'UNAVAILABLE' });
  assert.equal(await shell.tell('echo again $x >&2', signal), 'again', 'another process');

  const controller = new AbortController();
  const waiting = shell.tell('sleep 60', controller.signal);
  controller.abort();
  await assert.rejects(waiting);
  assert.equal(await shell.tell(':', signal), '');

  const absent = new LineSession(['no-such-command-here']);
  await assert.rejects(absent.tell(':', signal), { code: 'NOT_FOUND' });
  await absent.close();
});
