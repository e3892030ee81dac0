/** The requests of a limited process to its parent. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { type ProcessRequest, runLimited } from '../../../src/system/limited-process.ts';

const limits = { timeoutMs: 60_000, outputBytes: 100, fileBytes: 0 };

function run(script: string, respond: ProcessRequest['respond'], signal: AbortSignal) {
  return runLimited({ argv: ['/bin/sh', '-c', script], cwd: '/', env: {}, respond }, limits, signal);
}

test('the wait for a response does not count against the process, but the time after it does', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const pass = (): void => t.mock.timers.tick(2 * limits.timeoutMs);
  const slow = async (line: string): Promise<string> => {
    pass();
    return line.trim().toUpperCase();
  };
  const result = await run('for x in a b; do echo $x >&3; read y <&3; echo $y; done', slow, t.signal);
  assert.partialDeepStrictEqual(result, { code: 0, exceeded: null, stdout: 'A\nB\n' });
  const quick = async (): Promise<string> => {
    setImmediate(pass);
    return '';
  };
  assert.equal((await run('echo >&3; read y <&3; read y <&3', quick, t.signal)).exceeded, 'time');
});

test('a response is cancelled when the process dies or the caller gives up', async (t) => {
  const hanging =
    (act: (line: string) => void): ProcessRequest['respond'] =>
    async (line, signal) => {
      act(line);
      await once(signal, 'abort');
      return '';
    };
  const script = 'echo $$ >&3; read y <&3';
  const killed = await run(
    script,
    hanging((pid) => process.kill(Number(pid), 'SIGKILL')),
    t.signal,
  );
  assert.equal(killed.killedBy, 'SIGKILL');
  const caller = new AbortController();
  await assert.rejects(
    run(
      script,
      hanging(() => caller.abort()),
      caller.signal,
    ),
    { name: 'AbortError' },
  );
});

test('a request is limited like the output', async (t) => {
  assert.equal((await run('printf %200s >&3; read y <&3', assert.fail, t.signal)).exceeded, 'output');
});
