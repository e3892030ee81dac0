/** The commands that a project's messages advise reach the same stack. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { TestCli } from '../../support/cli.ts';

/** What `line` prints if the daemon fails with `message`. */
async function advised(line: string, message: string, env = {}): Promise<string> {
  const cli = new TestCli();
  Object.assign(cli.env, env);
  cli.api.call = () => Promise.reject(new SwarmdError('FAILED_PRECONDITION', message));
  return (await cli.run(...line.split(' '))).stderr.replace('Error: ', '').trim();
}

for (const [line, message, expected] of [
  ['ps -p staging', 'use "swarmd compose unpause web"', 'use "swarmd compose -p staging unpause web"'],
  [
    'compose -p staging -f a.yml --env-file $.env --profile x ps',
    'run "swarmd compose stop", then "swarmd up"',
    `run "swarmd compose -p staging stop", then "swarmd up -p staging -f a.yml --env-file '$.env' --profile x"`,
  ],
  [
    'compose -p a --project-directory sub ps',
    'run "swarmd down"',
    'run "swarmd compose -p a --project-directory sub down"',
  ],
  [
    '-H ssh://server ps -p a',
    'run "swarmd up", or "swarmd up" on that node. To check: swarmd stack ps a',
    'run "swarmd -H ssh://server up -p a", or "swarmd up -p a" on that node. To check: swarmd -H ssh://server stack ps a',
  ],
  ['ps -p a', 'run "swarmd compose -p b start"; only `swarmd up` or "swarmd init" does that', null],
  ['ps -p a', 'web: unhealthy container: run "swarmd up"', null],
  ['ps -p a', 'post_start: web hook exited with status 1: run "swarmd up"', null],
  ['ps -p a', 'not ready: see swarmd ps\n  swarmd ps', 'not ready: see swarmd ps\n  swarmd ps -p a'],
  ['-H ssh://server service ls', 'run "swarmd up"', null],
] as const)
  test(`${line}: ${message}`, async () => assert.equal(await advised(line, message), expected ?? message));

test('a name from a variable is written out, and JSON stays valid', async () => {
  const env = { COMPOSE_PROJECT_NAME: 'a' };
  assert.deepEqual(JSON.parse(await advised('ps -f a"b --format json', 'run "swarmd up"', env)), {
    code: 'FAILED_PRECONDITION',
    message: `run "swarmd up -p a -f 'a"b'"`,
    details: {},
  });
});
