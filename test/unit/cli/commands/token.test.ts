/** `token create`, and where the command line takes its token from. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { retryChanges } from '../../../../src/cli/connection/idempotent-retry.ts';
import type { CliEnv } from '../../../../src/cli/context.ts';
import type { Role } from '../../../../src/model/access/caller.ts';
import { TestCli } from '../../../support/cli.ts';
import { identityCluster } from '../../../support/fixtures/identities.ts';
import { ManagedCli } from '../../../support/fixtures/managed-cli.ts';

const root = mkdtempSync(join(tmpdir(), 'swarmd-tokens-'));
after(() => rmSync(root, { recursive: true }));

/** A command line on the real identity methods. The next `lost` responses do not arrive. */
class TokenCli extends TestCli {
  cluster!: Awaited<ReturnType<typeof identityCluster>>;
  lost = 0;
  token: string | undefined;

  override cliEnv(write?: Parameters<TestCli['cliEnv']>[0]): CliEnv {
    const env = super.cliEnv(write);
    const call = async (method: never, params: object): Promise<unknown> => {
      const result = await this.cluster.call(method, params);
      if (this.lost-- > 0) throw new SwarmdError('OUTCOME_UNKNOWN', 'the leader was lost');
      return result;
    };
    const connect: CliEnv['connect'] = (endpoint) => {
      this.token = typeof endpoint === 'string' ? undefined : endpoint.token;
      return retryChanges({ call, close() {} } as never, {
        clock: env.clock,
        newKey: () => crypto.randomUUID(),
      });
    };
    return { ...env, connect };
  }
}

async function newCli(): Promise<TokenCli> {
  const cli = new TokenCli();
  cli.cluster = await identityCluster();
  cli.api.nowMs = cli.cluster.clock.nowMs() - 60_000;
  cli.env['XDG_CONFIG_HOME'] = mkdtempSync(join(root, 'config-'));
  return cli;
}

const create = ['token', 'create', '-q', '--name', 'ci', '--role', 'viewer'];

test('a token whose response was lost is replaced by one that works, or reported', async () => {
  const cli = await newCli();
  cli.lost = 1;
  const token = (await cli.run(...create)).stdout.trim();
  const { identityId } = await cli.cluster.verifier.verify({ kind: 'token', token }, '', false);
  assert.equal((await cli.run('token', 'ls', '-q')).stdout, `${identityId}\n`);

  await cli.run('token', 'rm', 'ci');
  cli.cluster.log.answers.push(
    ...Array.from({ length: 2 }, () => ({ kind: 'unknown', reason: 'lost' }) as const),
  );
  const { stdout, stderr } = await cli.run(...create);
  assert.equal(stdout, '');
  assert.match(stderr, /shows a new token ci, it cannot be recovered/);
});

test('--expires takes a duration or a future time', async () => {
  const cli = await newCli();
  for (const bad of ['soon', '-1h', '2001-01-01'])
    assert.match((await cli.run(...create, `--expires=${bad}`)).stderr, /--expires/);
  await cli.run(...create, '--expires', '2099-01-01T00:00:00Z');
  assert.equal(
    (await cli.run('token', 'ls', '--format', '{{.ExpiresAt}}')).stdout,
    '2099-01-01T00:00:00.000Z\n',
  );
});

test("a context's token is private, stays with its host, and yields to SWARMD_TOKEN", async () => {
  const cli = await newCli();
  const token = await cli.cluster.token('ci');
  const sentWith = async (...flags: readonly string[]) => {
    await cli.run('token', 'ls', ...flags);
    return cli.token;
  };
  const file = join(cli.env['XDG_CONFIG_HOME'] ?? '', 'swarmd/contexts.json');
  assert.match(
    (await cli.run('context', 'create', 'x', '-H', 'tcp://a:1', '--token', 'no')).stderr,
    /malformed/,
  );
  await cli.run('context', 'create', 'prod', '--host', 'tcp://a:1', '--token', token);
  await cli.run('context', 'use', 'prod');
  assert.equal(statSync(file).mode & 0o777, 0o600);
  for (const args of [['inspect'], ['ls', '--format', 'json']])
    assert.doesNotMatch((await cli.run('context', ...args)).stdout, /SWMAPI/);
  assert.equal(await sentWith(), token);
  assert.equal(await sentWith('--host', 'tcp://b:1'), undefined);
  await cli.run('context', 'create', 'copy', '--from', 'prod', '--host', 'tcp://b:1');
  assert.equal(await sentWith('--context', 'copy'), undefined);
  cli.env['SWARMD_TOKEN'] = 'other\n';
  assert.equal(await sentWith(), 'other');
  cli.env['SWARMD_TOKEN'] = '';
  await cli.run('context', 'update', 'prod', '--host', 'tcp://b:1');
  assert.equal(await sentWith(), undefined);
  writeFileSync(file, `{"token": ${token}}`);
  assert.doesNotMatch((await cli.run('context', 'ls')).stderr, /SWMAPI/);
});

test('a join token expires after a duration or at a time, as a token does', async () => {
  const cli = await newCli();
  const nowMs = cli.cluster.clock.nowMs();
  const lifetimes: unknown[] = [];
  cli.cluster.call = async (method, params) => {
    if (method === 'join-token.issue') lifetimes.push(params.lifetimeMs);
    return { token: 'token' };
  };
  const issue = (when: string) => cli.run('join-token', 'create', 'worker', '-q', '--expires', when);
  await issue('1d');
  await issue(new Date(nowMs + 3_600_000).toISOString());
  assert.match((await issue('0s')).stderr, /at least a second from now/);
  assert.deepEqual(lifetimes, [86_400_000, 3_600_000]);
});

test('stack export tells a viewer that values are hidden, and prints no file', async (t) => {
  const cli = await ManagedCli.start(t);
  const labels = ['--label', 'com.docker.stack.namespace=shop'];
  await cli.run('service', 'create', '-d', '--name', 'shop_web', ...labels, '--env', 'A=one', 'web:1');
  const exportAs = (role: Role) =>
    cli.runAs({ name: 'ann', role, stacks: ['shop'], via: 'token', from: '' }, 'stack', 'export', 'shop');
  const { exitCode, stdout, stderr } = await exportAs('viewer');
  assert.deepEqual([exitCode === 0, stdout], [false, '']);
  assert.match(stderr, /a viewer cannot export stack shop, because the values/);
  assert.match((await exportAs('deployer')).stdout, /A[=:] ?one/);
});

test('revoke-cert names the managers that will not learn of it yet', async (t) => {
  const cli = await ManagedCli.start(t);
  const revoke = (digit: string) => cli.run('token', 'revoke-cert', digit.repeat(32));
  assert.equal((await revoke('a')).stderr, '');
  cli.interceptors.set('node.list', () =>
    Promise.resolve([{ description: { hostname: 'm2' }, managerStatus: { reachable: false } }]),
  );
  const { exitCode, stderr } = await revoke('b');
  assert.equal(exitCode, 0);
  assert.match(stderr, /accept legacy certificates until they are back: m2$/m);
});
