import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LineSession } from '../../../src/network/kernel/nft/line-session.ts';
import { nftSession } from '../../../src/network/kernel/nft/session.ts';

const signal = new AbortController().signal;

test('a long-lived tool: errors, exit, absence, cancellation', async (t) => {
  // A shell works as the tool: it reads lines, and prints an error for an unknown command.
  const shell = new LineSession(['sh']);
  t.after(() => shell.close());
  assert.equal(await shell.send('x=1', signal), '');
  const answers = await Promise.all([
    shell.send('echo one $x >&2', signal),
    shell.send('echo two >&2; echo three >&2', signal),
    shell.send(':', signal),
  ]);
  assert.deepEqual(answers, ['one 1', 'two\nthree', '']);
  await assert.rejects(shell.send('exit 3', signal), { code: 'UNAVAILABLE' });
  assert.equal(await shell.send('echo again $x >&2', signal), 'again', 'another process');

  const controller = new AbortController();
  const waiting = shell.send('sleep 60', controller.signal);
  controller.abort();
  await assert.rejects(waiting);
  assert.equal(await shell.send(':', signal), '');

  const absent = new LineSession(['no-such-command-here']);
  await assert.rejects(absent.send(':', signal), { code: 'NOT_FOUND' });
  await absent.close();
});

test('whatever nft says is a rejection, and an exit code decides the next attempt', async (t) => {
  const tool = String.raw`while read -r line; do [ "$line" = good ] || printf 'Oops\n%s\n^\n' "$line" >&2; done`;
  const nft = nftSession(
    async () => ({ exitCode: 0, stdout: '', stderr: 'Oops' }),
    new LineSession(['sh', '-c', tool]),
  );
  t.after(() => nft.close());
  await nft.apply('good', signal);
  await nft.apply('good', signal);
  await assert.rejects(nft.apply('odd', signal), /rejected a change: .*Oops\nodd/s);
  await nft.apply('odd', signal);
});
