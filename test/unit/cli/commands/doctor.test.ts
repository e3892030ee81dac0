import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SwarmdError } from '../../../../src/base/errors.ts';
import { diagnose, type LocalHost } from '../../../../src/host/doctor/diagnose.ts';
import { translateLeaderError } from '../../../../src/manager/calls/forwarding/errors.ts';
import type { ApiClient } from '../../../../src/model/api.ts';
import type { Check } from '../../../../src/model/doctor.ts';
import { aNode } from '../../../support/fixtures/builders.ts';
import { TestCli } from '../../../support/cli.ts';
import { anExamination } from '../../../support/fixtures/doctor.ts';

const DISK: Check = { id: 'host.disk', status: 'ok', message: 'roomy', remedy: '' };
const info = (role: string): object => ({
  nodeId: 'a',
  role,
  version: '0.1.0',
  advertiseAddress: '10.0.0.1:2377',
});

/** A daemon that responds with the given values, throws those that are errors, and knows no other method. */
function daemon(responses: Readonly<Record<string, unknown>>): ApiClient['call'] {
  return async (method) => {
    const response = responses[method] ?? new SwarmdError('NOT_FOUND', `there is no API method ${method}`);
    if (response instanceof Error) throw response;
    return response as never;
  };
}

function local(isMember: boolean): LocalHost {
  return { isMember, hasDaemonOfRoot: false, examine: async () => anExamination('here', { checks: [DISK] }) };
}

async function summary(
  responses: Readonly<Record<string, unknown>>,
  host: LocalHost | null,
): Promise<string[]> {
  const { findings } = await diagnose({ call: daemon(responses) }, host, [], AbortSignal.timeout(30_000));
  return findings.map(({ status, id }) => `${status} ${id}`);
}

function cliWith(...checks: Check[]): TestCli {
  const cli = new TestCli();
  cli.env['SWARMD_HOST'] = 'tcp://127.0.0.1:2376';
  cli.api.call = daemon({ info: info('none'), 'node.doctor': anExamination('far', { checks }) });
  return cli;
}

test('without a daemon the local host is checked; that is a fault only for a member', async () => {
  const absent = { info: new SwarmdError('UNAVAILABLE', 'cannot connect', { cause: { code: 'ENOENT' } }) };
  assert.deepEqual(await summary(absent, local(false)), ['ok host.daemon', 'ok host.disk']);
  assert.deepEqual(await summary(absent, local(true)), ['fault host.daemon', 'ok host.disk']);
  const user = { ...local(false), hasDaemonOfRoot: true };
  assert.deepEqual(await summary(absent, user), ['skipped host.daemon', 'ok host.disk']);
  const denied = { info: new SwarmdError('PERMISSION_DENIED', 'no permission') };
  assert.deepEqual(await summary(denied, local(true)), ['skipped host.daemon', 'ok host.disk']);
  await assert.rejects(summary(absent, null), { code: 'UNAVAILABLE' });
});

test('a daemon of 0.1.0 is reported as not checked; its host is checked only if it is this one', async () => {
  const old = { info: info('manager'), 'node.list': [aNode('a')] };
  const cluster = [
    'ok cluster.nodes',
    'ok cluster.versions',
    'ok cluster.warnings',
    'skipped cluster.leader',
  ];
  assert.deepEqual(await summary(old, null), ['skipped host.daemon', ...cluster]);
  assert.deepEqual(await summary(old, local(true)), ['skipped host.daemon', 'ok host.disk', ...cluster]);
  const worker = { info: info('worker'), 'node.doctor': new SwarmdError('NOT_A_MANAGER', 'not a manager') };
  assert.deepEqual(await summary(worker, null), ['skipped host.daemon', 'skipped cluster.nodes']);
});

test('a leader of 0.1.0 behind a newer manager is not a fault, and equal host names are disambiguated', async () => {
  const refusal = new SwarmdError('NOT_FOUND', 'there is no API method cluster.doctor');
  const call = daemon({
    info: info('manager'),
    'node.doctor': anExamination('a', { checks: [DISK] }),
    'node.list': [aNode('a'), aNode('b', { description: aNode('a').description })],
    'cluster.doctor': translateLeaderError(refusal, 'cluster.doctor', { nodes: [] }),
  });
  const { host, findings } = await diagnose({ call }, null, [], AbortSignal.timeout(30_000));
  assert.deepEqual(
    findings.filter(({ status }) => status !== 'ok').map(({ status, id }) => `${status} ${id}`),
    ['skipped cluster.leader'],
  );
  assert.deepEqual([host, findings.find(({ id }) => id === DISK.id)?.nodes], ['a (a)', ['a (a)']]);
});

test('a manager without a leader still reports what it cannot reach', async () => {
  const probe = {
    nodeId: 'b',
    purpose: 'cluster',
    host: '10.0.0.2',
    port: 2377,
    outcome: 'unreachable',
    error: '',
  } as const;
  const responses = {
    info: info('manager'),
    'node.doctor': anExamination('a', { connections: [probe] }),
    'cluster.doctor': new SwarmdError('NO_LEADER', 'no leader'),
  };
  assert.deepEqual(await summary(responses, null), [
    'ok host.daemon',
    'fault cluster.port.cluster',
    'fault cluster.leader',
  ]);
});

test('a warning exits with 0 and a fault with 1, in both formats', async () => {
  for (const [status, exitCode] of [
    ['warning', 0],
    ['fault', 1],
  ] as const) {
    const cli = cliWith({ ...DISK, status, remedy: 'first\nsecond' });
    const [text, json] = [await cli.run('doctor'), await cli.run('doctor', '--format', 'json')];
    assert.deepEqual([text.exitCode, json.exitCode], [exitCode, exitCode]);
    assert.match(text.stdout, new RegExp(`^${status} +host.disk +far: roomy\\n +first\\n +second$`, 'm'));
    const { findings, ...rest } = JSON.parse(json.stdout) as { findings: unknown[] };
    assert.deepEqual(rest, { status, host: 'far' });
    assert.deepEqual(findings[1], { ...DISK, status, remedy: 'first\nsecond', nodes: ['far'], peers: [] });
  }
});

test('text from a node cannot control the terminal or forge a line', async () => {
  const cli = cliWith({
    ...DISK,
    status: 'fault',
    message: '\u001b[2Jx\nok forged\u009b\u202e',
    remedy: 'a\rb',
  });
  const { stdout } = await cli.run('doctor');
  assert.ok(stdout.includes(String.raw`\u001b[2Jx\u000aok forged\u009b\u202e`), stdout);
  assert.doesNotMatch(stdout.replaceAll('\n', ''), /\p{Cc}/u);
});

test('an unknown format is refused', async () => {
  assert.equal((await cliWith().run('doctor', '--format', 'yaml')).exitCode, 125);
});

test('a role that may not examine nodes gets the denial, not faults', async () => {
  const denial = new SwarmdError('PERMISSION_DENIED', 'it needs the role operator');
  const denied = { 'node.doctor': denial, 'cluster.doctor': denial };
  await assert.rejects(
    summary({ info: info('manager'), 'node.list': [aNode('a')], ...denied }, null),
    denial,
  );
});
