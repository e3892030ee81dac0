import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SwarmdError } from '../../../src/base/errors.ts';
import { TestCli } from '../../support/cli.ts';

/** The exit code and each line of standard error, parsed. */
async function errorsOf(cli: TestCli, ...args: readonly string[]) {
  const { exitCode, stderr } = await cli.run(...args);
  const errors = stderr
    .trimEnd()
    .split('\n')
    .map((line) => JSON.parse(line) as Record<string, unknown>);
  return { exitCode, errors };
}

describe('errors with --format json', () => {
  it('are one object with code, message, details and hint', async () => {
    const cli = new TestCli();
    const message = 'no leader\nat all \u009b';
    cli.api.failures.set('service.list', new SwarmdError('NO_LEADER', message, { details: { term: 3 } }));
    const { exitCode, errors } = await errorsOf(cli, 'service', 'ls', '--format', 'json');
    assert.equal(exitCode, 1);
    assert.match(String(errors[0]?.['hint']), /More than half of the managers/);
    assert.deepEqual(errors, [
      { code: 'NO_LEADER', message, details: { term: 3 }, hint: errors[0]?.['hint'] },
    ]);
  });

  it('are one object for each argument that fails, in every spelling of the flag', async () => {
    for (const flag of [['--format', 'json'], ['--format=json'], ['-f', 'json'], ['-fjson']]) {
      const { exitCode, errors } = await errorsOf(new TestCli(), 'service', 'inspect', 'a', 'b', ...flag);
      assert.deepEqual([exitCode, errors.map(({ code }) => code)], [1, ['NOT_FOUND', 'NOT_FOUND']]);
    }
  });

  it('include usage errors, which keep their exit codes', async () => {
    for (const [expected, ...args] of [
      [125, 'service', 'ls', '--bogus'],
      [1, 'service', 'ps'],
      [1, 'service', 'bogus'],
    ] as const) {
      const { exitCode, errors } = await errorsOf(new TestCli(), ...args, '--format', 'json');
      assert.deepEqual([exitCode, errors.map(({ code }) => code)], [expected, ['INVALID_ARGUMENT']]);
    }
  });

  it('report a bug as INTERNAL, with its stack', async () => {
    const cli = new TestCli();
    cli.api.meddlers.set('service.list', () => {
      throw new TypeError('oops');
    });
    const { errors } = await errorsOf(cli, 'service', 'ls', '--format', 'json');
    assert.deepEqual(
      errors.map(({ code }) => code),
      ['INTERNAL'],
    );
    assert.match(String(errors[0]?.['stack']), /^TypeError: oops\n/);
  });

  it('stay text where the words mean something else', async () => {
    for (const args of [
      ['service', 'ls', '-f', 'json'],
      ['service', 'inspect', '--format', '{{.ID}}', 'json'],
      ['service', 'inspect', '--', '--format', 'json'],
      ['service', 'create', '--bogus', 'image', 'ls', '--format', 'json'],
    ]) {
      assert.match((await new TestCli().run(...args)).stderr, /^Error: /, args.join(' '));
    }
  });
});
