import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { ok, refuse } from '../../../src/base/result.ts';
import type { CertificateFacts, DiskFacts, HostFacts } from '../../../src/host/doctor/core/host-facts.ts';
import { checkHost } from '../../../src/host/doctor/core/check-host.ts';
import { examineHost } from '../../../src/host/doctor/observe-host.ts';
import { DAY_MS, healthyHost, healthyMember } from '../../support/fixtures/doctor.ts';

const host = 'unix:///engine.sock';
const engine = (version: string): Partial<HostFacts> => ({
  engine: { kind: 'running', host, version, rootDir: '' },
});
const disk = (changes: Partial<DiskFacts>): Partial<HostFacts> => ({
  disks: ok([{ path: '/data', freeBytes: 2 ** 34, freeInodes: 1e6, isReadOnly: false, ...changes }]),
});
const certificate = (kind: CertificateFacts['kind'], fromDay: number, toDay: number): Partial<HostFacts> => ({
  certificates: ok([{ kind, notBeforeMs: fromDay * DAY_MS, notAfterMs: toDay * DAY_MS }]),
});

test('a healthy host passes every check', () => {
  assert.deepEqual(
    checkHost(healthyHost()).map(({ id, status }) => `${status} ${id}`),
    ['engine', 'kernel', 'tools', 'cgroups', 'firewall', 'disk', 'clock', 'certificates'].map(
      (id) => `ok host.${id}`,
    ),
  );
});

test('the oldest supported engine, and no engine by choice, pass', () => {
  for (const facts of [
    engine('20.10.24+dfsg1'),
    engine('100.0.0'),
    { engine: { kind: 'disabled' } } as const,
  ])
    assert.equal(checkHost(healthyHost(facts))[0]?.status, 'ok');
});

const cases: readonly (readonly [Partial<HostFacts>, RegExp])[] = [
  [engine('19.03.15'), /^fault host.engine: .*19.03.15.*20.10 or later/],
  [{ engine: { kind: 'absent', host, error: 'ENOENT' } }, /^fault host.engine: .*systemctl restart docker/],
  [
    { engine: { kind: 'absent', host, error: 'ENOENT' }, member: null },
    /^warning host.engine: .*--engine-host none/,
  ],
  [{ engine: { kind: 'denied', host, error: 'EACCES' } }, /^skipped host.engine: no permission/],
  [{ kernel: ok({ release: '6.1', missing: ['vxlan'] }) }, /^warning host.kernel: .*modprobe -a vxlan/],
  [{ kernel: refuse('only root can') }, /^skipped host.kernel: only root can/],
  [{ member: healthyMember({ lackedAtStart: 'no nft' }) }, /^warning host.kernel: .*no nft.*Restart swarmd/],
  [{ missingTools: ['ip', 'bridge', 'nft'] }, /^warning host.tools: .*apt-get install iproute2 nftables\n/],
  [{ cgroups: ok({ version: 2, controllers: ['cpu', 'pids'] }) }, /^warning host.cgroups: .*lacks memory/],
  [{ cgroups: refuse('not mounted') }, /^warning host.cgroups: not mounted/],
  [disk({ freeBytes: 2 ** 30 }), /^warning host.disk: .*1.0 GiB free/],
  [disk({ freeBytes: 2 ** 20 }), /^fault host.disk: .*1 MiB free/],
  [disk({ freeInodes: 0 }), /^fault host.disk: .*0 free inodes/],
  [disk({ isReadOnly: true }), /^fault host.disk: .*read-only/],
  [{ isClockSynchronized: ok(false) }, /^warning host.clock: .*timedatectl set-ntp true/],
  [certificate('node', -93, -3), /^fault host.certificates: .*expired 3 days ago/],
  [certificate('node', 3, 93), /^fault host.certificates: .*clock is probably behind/],
  [certificate('node', -85, 5), /^warning host.certificates: .*should have been renewed/],
  [certificate('root', -7000, 100), /^warning host.certificates: .*swarmd swarm ca --rotate/],
  [
    certificate('dashboard', -80, 10),
    /^warning host.certificates: the dashboard certificate .*--dashboard-certs/,
  ],
  [certificate('API', -80, 10), /^warning host.certificates: the API certificate expires in 10 days/],
];
for (const [facts, expected] of cases) {
  test(`exactly one check reports ${expected.source}`, () => {
    const [found, ...others] = checkHost(healthyHost(facts)).filter(({ status }) => status !== 'ok');
    assert.match(`${found?.status} ${found?.id}: ${found?.message} => ${found?.remedy}`, expected);
    assert.deepEqual(others, []);
    assert.ok(found?.status === 'skipped' || found?.remedy !== '');
  });
}

test("the engine's version and a damaged certificate are read from the host", async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'doctor-'));
  const socket = join(dataDir, 'engine.sock');
  const server = createServer((_request, response) => response.end('{"ServerVersion":"19.03.1"}'));
  await new Promise<void>((resolve) => server.listen(socket, resolve));
  t.after(() => {
    server.close();
    rmSync(dataDir, { recursive: true });
  });
  for (const name of ['identity.json', 'node.crt']) writeFileSync(join(dataDir, name), '');
  const { checks } = await examineHost({ dataDir, engineHost: `unix://${socket}` }, t.signal);
  const found = (wanted: string): string =>
    checks.flatMap(({ id, status, message }) => (id === wanted ? `${status}: ${message}` : [])).join();
  assert.match(found('host.engine'), /^fault: the engine has version 19.03.1/);
  assert.match(found('host.certificates'), /^fault: cannot use .*node.crt/);
});
