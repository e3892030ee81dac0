/** Facts and results of healthy nodes, for the tests of `swarmd doctor` to change. */
import { ok } from '../../src/base/result.ts';
import type { HostFacts, MemberFacts } from '../../src/doctor/core/host-facts.ts';
import type { NodeExamination } from '../../src/model/doctor.ts';

export const DAY_MS = 86_400_000;

export function healthyMember(changes: Partial<MemberFacts> = {}): MemberFacts {
  return {
    role: 'manager',
    hasPeers: true,
    networkMode: 'overlay',
    lackedAtStart: '',
    servesDnsOnHost: false,
    usesWireguard: false,
    hadEngine: true,
    device: 'eth0',
    subnet: '10.0.0.0/24',
    ...changes,
  };
}

/** Its clock stands at 0. */
export function healthyHost(changes: Partial<HostFacts> = {}): HostFacts {
  return {
    nowMs: 0,
    member: healthyMember(),
    clusterPort: 2377,
    consensusPort: 7946,
    engine: { kind: 'running', host: 'unix:///engine.sock', version: '28.5.2', rootDir: '' },
    kernel: ok({ release: '6.12', missing: [] }),
    missingTools: [],
    cgroups: ok({ version: 2, controllers: ['cpu', 'io', 'memory', 'pids'] }),
    firewall: ok([]),
    disks: ok([{ path: '/data', freeBytes: 2 ** 34, freeInodes: null, isReadOnly: false }]),
    isClockSynchronized: ok(true),
    certificates: ok([
      { kind: 'node', notBeforeMs: -72 * DAY_MS, notAfterMs: 18 * DAY_MS },
      { kind: 'root', notBeforeMs: -72 * DAY_MS, notAfterMs: 7000 * DAY_MS },
    ]),
    ...changes,
  };
}

export function anExamination(hostname: string, changes: Partial<NodeExamination> = {}): NodeExamination {
  return { hostname, checks: [], firewalls: {}, device: 'eth0', connections: [], overlay: [], ...changes };
}
