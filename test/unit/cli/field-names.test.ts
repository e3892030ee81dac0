/** The managers' validation errors name what the user typed: flags on the command line, keys in compose files. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseServiceSpec } from '../../../src/model/validation/service.ts';
import { parseClusterSpec } from '../../../src/model/validation/objects.ts';
import { SwarmdError } from '../../../src/base/errors.ts';
import { TestCli } from '../../support/cli.ts';

/** A command line with a service `old`; later requests get the managers' real validation. */
async function checkedCli(): Promise<TestCli> {
  const cli = new TestCli();
  await cli.run('service', 'create', '-d', '--name', 'old', 'nginx');
  const refuse = (read: { ok: boolean; reason?: string }): void => {
    if (!read.ok) throw new SwarmdError('INVALID_ARGUMENT', read.reason ?? '');
  };
  cli.api.meddlers.set('service.create', ({ spec }) => refuse(parseServiceSpec(spec)));
  cli.api.meddlers.set('service.update', ({ spec }) => refuse(parseServiceSpec(spec)));
  cli.api.meddlers.set('cluster.update', ({ spec }) => refuse(parseClusterSpec(spec)));
  return cli;
}

const CREATE = ['service', 'create', '-d', '--no-resolve-image', '--name', 'web'];

for (const [args, message] of [
  [['swarm', 'update', '--cert-expiry', '1m'], '--cert-expiry: expected 1h to 2160h, not 1m'],
  [
    ['swarm', 'update', '--dispatcher-heartbeat', '1ms'],
    '--dispatcher-heartbeat: expected 100ms to 1h, not 1ms',
  ],
  [[...CREATE, '--replicas', '9999999', 'i'], '--replicas: expected a whole number from 0 to 100000'],
  [['service', 'scale', '-d', 'old=9999999'], 'old=9999999: expected a whole number from 0 to 100000'],
  [[...CREATE, '--limit-memory', '1', 'i'], '--limit-memory: 1 is below the minimum of 4194304 (4 MiB)'],
  [[...CREATE, '--workdir', 'rel', 'i'], "--workdir: 'rel' must be an absolute path"],
  [[...CREATE, '--constraint', 'foo==1', 'i'], "--constraint: constraint 'foo==1': unknown key 'foo'"],
  [[...CREATE, '--readiness-probe', 'http:99999/', 'i'], '--readiness-probe: expected a whole number'],
  [['service', 'update', '-d', '--dns-add', 'x', 'old'], "--dns-add: invalid IP address 'x'"],
] as const) {
  it(`swarmd ${args.join(' ')}`, async () => {
    const cli = await checkedCli();
    const { exitCode, stderr } = await cli.run(...args);
    assert.equal(exitCode, 1);
    assert.ok(stderr.includes(`Error: ${message}`), stderr);
  });
}

describe('stack deploy', () => {
  it('rejects a stack with one invalid service before it creates anything', async () => {
    const cli = new TestCli();
    cli.stdin =
      'services:\n  a: {image: i}\n  web: {image: i, working_dir: rel, deploy: {replicas: 9999999}}\n';
    const { exitCode, stderr } = await cli.run('stack', 'deploy', '-c', '-', 'shop');
    assert.equal(exitCode, 1);
    assert.match(
      stderr,
      /^Error: 2 errors in the files:\n {2}stdin:3: services\.web\.deploy\.replicas: expected/,
    );
    assert.match(stderr, /\n {2}stdin:3: services\.web\.working_dir: 'rel' must be an absolute path\n$/);
    assert.deepEqual([cli.api.services.length, cli.api.networks.length], [0, 0]);
  });
});
