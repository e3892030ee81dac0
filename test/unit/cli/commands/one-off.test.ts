/** What `compose run` says when it is cut off from its manager. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { withOneOff } from '../../../../src/cli/commands/project/one-off.ts';
import { withAdviceFlags } from '../../../../src/cli/output/advice.ts';
import { codedError } from '../../../../src/model/status/texts.ts';
import { TestCli } from '../../../support/cli.ts';
import { aService, aServiceSpec, aTask } from '../../../support/fixtures/builders.ts';

const LOGS = '"swarmd --context prod service logs --since 1970-01-01T00:00:05.000Z shop_web-run-1"';
const lost = (): Promise<never> => Promise.reject(new SwarmdError('UNAVAILABLE', 'the connection was lost'));

/** `status` is what another manager knows of the task afterwards; null if none answers. */
async function cutOff(status: object | null, { hasContainer = true } = {}): Promise<string> {
  const meta = { version: 1, createdAt: 5_000, updatedAt: 5_000 };
  const service = aService('job', { meta, spec: aServiceSpec('shop_web-run-1') });
  const task = aTask('t1', 'job', 'starting');
  const answers = {
    'service.create': () => service,
    'service.inspect': () => service,
    'service.remove': lost,
    'task.list': () => (hasContainer ? [task] : lost()),
    'task.inspect': () => (status === null ? lost() : { ...task, status }),
  };
  const api = { call: (method: keyof typeof answers) => Promise.resolve(answers[method]()) };
  const error = await withOneOff(new TestCli().cliEnv(), api as never, service.spec, {}, lost).catch(
    (thrown: SwarmdError) => thrown,
  );
  assert.equal(error.code, 'UNAVAILABLE');
  const flags = { cluster: ['--context', 'prod'], name: [], files: [], group: [], profiles: [] };
  return withAdviceFlags(error.message, flags);
}

test('a command whose outcome is unknown is not called failed, and its output can be found', async () => {
  const container = { containerId: 'c', pid: 0, exitCode: 0 };
  const stopped = codedError({ code: 'StoppedBySwarmd', stop: 'clientLost' }, 'its client was lost');
  for (const status of [null, { state: 'running' }, { state: 'failed', container, ...stopped }]) {
    const message = await cutOff(status);
    assert.match(message, /^the connection was lost\nshop_web-run-1 may have done all, some or none/);
    assert.ok(message.endsWith(LOGS), message);
  }
});

test('another manager tells the exit code of a command that has ended', async () => {
  const container = { containerId: 'c', pid: 0, exitCode: 3 };
  const message = await cutOff({ state: 'failed', error: '', container });
  assert.ok(message.endsWith(`has ended with exit code 3. To read all its output, run ${LOGS}`), message);
});

test('a command that had no container yet can be run again', async () => {
  assert.match(await cutOff(null, { hasContainer: false }), /has not started, and will not/);
});
