/** The flags of canaries. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultCanaryAnalysis } from '../../../../../src/model/canary/config.ts';
import { TestCli } from '../../../../support/cli.ts';

test('each flag changes its own setting, and bad values change nothing', async () => {
  const cli = new TestCli();
  await cli.run(
    'service',
    'create',
    '-d',
    '--name',
    'web',
    '--route',
    'a.test=80',
    '--update-canary',
    '2',
    'nginx',
  );
  const after = async (...flags: readonly string[]): Promise<unknown[]> => {
    const { exitCode } = await cli.run('service', 'update', '-d', ...flags, 'web');
    return [exitCode, cli.api.service('web').spec.canary];
  };
  assert.deepEqual(await after('--canary-weight', '10%'), [0, { replicas: 2, weight: 10 }]);
  for (const flags of [
    ['--update-canary', 'few'],
    ['--canary-weight', '101'],
    ['--canary-analysis', 'period'],
    ['--canary-analysis', 'errors=1'],
    ['--update-canary', 'off', '--canary-weight', '5'],
  ])
    assert.deepEqual(await after(...flags), [125, { replicas: 2, weight: 10 }], flags.join(' '));
  await after('--canary-analysis', 'period=1m', '--canary-weight', 'off');
  const analysis = { ...defaultCanaryAnalysis, periodMs: 60_000, errorMarginPercent: 0.5 };
  assert.deepEqual(await after('--canary-analysis', 'error-margin=0.5%', '--update-canary', 'all'), [
    0,
    { replicas: 'all', analysis },
  ]);
  assert.deepEqual(await after('--update-canary', '0'), [0, undefined]);
});
