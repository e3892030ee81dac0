import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { recordPorts } from '../../../src/model/network/port-addresses.ts';
import type { PortConfig } from '../../../src/model/spec.ts';
import { engineRules, restoreEngineRules } from '../../../src/network/plan/engine-rules.ts';
import { lateAcceptedPorts, planRichRules } from '../../../src/network/plan/firewalld.ts';
import { type FirewallNeeds, firewallNeeds, planIptables } from '../../../src/network/plan/iptables.ts';
import type { NftTable } from '../../../src/network/plan/nft.ts';
import { planRules } from '../../../src/network/plan/rule-planner.ts';
import type { RuleSettings } from '../../../src/network/plan/types.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';

const ingress = network('ingress', 4096, { ingress: true, peerList: [['192.0.2.2', '10.16.0.3/24']] });
const app = network('app', 4097);
const sealed = network('sealed', 4098, { internal: true });
const web = service('web', { tcp: [[8080, 80]] });

/** The listing after `lines` of iptables-restore. */
function applied(listing: readonly string[], lines: readonly string[]): string[] {
  let result = [...listing];
  for (const line of lines) {
    const [command, chain = '', ...rest] = line.split(' ');
    const inChain = (one: string): boolean => one.startsWith(`-A ${chain} `);
    if (command === '-F') result = result.filter((one) => !inChain(one));
    else if (command === '-X') result.splice(result.indexOf(`-N ${chain}`), 1);
    else if (command === '-D') result.splice(result.indexOf(`-A ${chain} ${rest.join(' ')}`), 1);
    else if (command === '-I') {
      const rules = result
        .filter(inChain)
        .toSpliced(Number(rest[0]) - 1, 0, `-A ${chain} ${rest.slice(1).join(' ')}`);
      result = [...result.filter((one) => !inChain(one)), ...rules];
    } else result.push(line);
  }
  return result;
}

function rulesOf(listing: readonly string[], chain: string): string[] {
  return listing.flatMap((line) => (line.startsWith(`-A ${chain} `) ? line.slice(chain.length + 4) : []));
}

describe("swarmd's iptables chains", () => {
  const needs = firewallNeeds([ingress, sealed], [web], new Set());
  /** Plans and applies, and checks that a second plan is empty. */
  const settled = (listing: readonly string[], wanted: FirewallNeeds = needs): string[] => {
    const result = applied(listing, planIptables(wanted, listing));
    assert.deepEqual(planIptables(wanted, result), []);
    return result;
  };
  const withJumps = (...targets: string[]): string[] => [
    ...targets.map((target) => `-N ${target}`),
    ...targets.map((target) => `-A FORWARD -j ${target}`),
  ];
  const jumps = (listing: readonly string[]): string =>
    rulesOf(listing, 'FORWARD').join(' ').replaceAll('-j ', '');

  it('follow DOCKER-USER and precede the engine, wherever they were', () => {
    for (const before of [
      ['DOCKER-USER', 'DOCKER-FORWARD', 'ufw'],
      ['SWARMD-FORWARD', 'DOCKER-USER', 'DOCKER-FORWARD', 'ufw'],
      ['DOCKER-USER', 'DOCKER-FORWARD', 'SWARMD-FORWARD', 'SWARMD-OUTBOUND', 'ufw'],
    ]) {
      assert.equal(
        jumps(settled(withJumps(...before))),
        'DOCKER-USER SWARMD-FORWARD DOCKER-FORWARD ufw SWARMD-OUTBOUND',
      );
    }
  });

  it('stay behind a rule that the administrator put before them', () => {
    assert.equal(
      jumps(settled(withJumps('blocklist', 'SWARMD-FORWARD'))),
      'blocklist SWARMD-FORWARD SWARMD-OUTBOUND',
    );
  });

  it('call DOCKER-USER themselves while FORWARD does not', () => {
    const calls = (listing: readonly string[]): boolean[] =>
      rulesOf(listing, 'SWARMD-FORWARD').map((rule) => rule.endsWith('DOCKER-USER'));
    assert.deepEqual(calls(settled(['-N DOCKER-USER'])), [true, true, false, false, false]);
    assert.deepEqual(calls(settled(withJumps('DOCKER-USER'))), [false, false, false]);
  });

  it("show the proxy's connections to DOCKER-USER, but not those of another program", () => {
    const listing = settled(withJumps('DOCKER-USER'));
    assert.equal(rulesOf(listing, 'SWARMD-INPUT').at(-1), '-p tcp -m tcp --dport 8080 -j DOCKER-USER');
    const foreign = firewallNeeds([ingress], [web], new Set(['tcp/8080']));
    assert.deepEqual(rulesOf(settled(listing, foreign), 'INPUT'), []);
  });

  it("open the router's ports after the administrator's rules, and before ufw's policy", () => {
    const routing = { bridges: [], ports: [], routerPorts: [80, 443] };
    const ufw = ['ufw-before-input', 'ufw-after-logging-input', 'ufw-reject-input'].map(
      (chain) => `-j ${chain}`,
    );
    const before = ['-N DOCKER-USER', ...ufw.map((rule) => `-A INPUT ${rule}`)];
    const listing = settled(before, routing);
    assert.deepEqual(rulesOf(listing, 'INPUT'), [
      '-j SWARMD-INPUT',
      ...ufw.toSpliced(1, 0, '-j SWARMD-ROUTER'),
    ]);
    assert.equal(rulesOf(listing, 'SWARMD-ROUTER').at(-1), '-p tcp -m tcp --dport 443 -j ACCEPT');
    assert.equal(rulesOf(listing, 'SWARMD-INPUT').at(-1), '-p tcp -m tcp --dport 443 -j DOCKER-USER');
    assert.deepEqual(settled(listing, { bridges: [], ports: [] }), before);
    assert.deepEqual(rulesOf(settled(['-A INPUT -j blocklist'], routing), 'INPUT'), [
      '-j blocklist',
      '-j SWARMD-ROUTER',
    ]);
  });

  it('let no internal network out', () => {
    const outbound = rulesOf(settled([]), 'SWARMD-OUTBOUND').join();
    assert.deepEqual([outbound.includes('sw4096'), outbound.includes('sw4098')], [true, false]);
  });

  it('leave nothing behind', () => {
    const before = withJumps('DOCKER-USER', 'DOCKER-FORWARD');
    assert.deepEqual(settled(settled(before), { bridges: [], ports: [] }), before);
  });
});

describe("firewalld's rich rules", () => {
  const rule = (port: number, priority = 32_093): string =>
    `rule priority="${priority}" port port="${port}" protocol="tcp" accept`;

  it("follow the router's ports, and leave those of the administrator alone", () => {
    assert.deepEqual(planRichRules([80, 443], [rule(80), rule(8443), rule(22, 10), '']), [
      [`--remove-rich-rule=${rule(8443)}`],
      [`--add-rich-rule=${rule(443)}`],
    ]);
    assert.deepEqual(planRichRules([80], [rule(80)]), []);
  });

  it('are found in its table', () => {
    const chain = (name: string, port: number): string =>
      `chain filter_IN_public_${name} {\n\ttcp dport ${port} accept\n}\n`;
    assert.deepEqual(lateAcceptedPorts(chain('allow', 22) + chain('post', 80)), [80]);
  });
});

describe("the engine's rules", () => {
  const engine = [
    '-N DOCKER',
    '-N DOCKER-USER',
    '-A FORWARD -j DOCKER-USER',
    '-A FORWARD -o docker0 -j DOCKER',
    '-A FORWARD -i docker0 ! -o docker0 -j ACCEPT',
  ];

  it('are distinguished from those of the administrator and of other programs', () => {
    const others = [
      '-P FORWARD DROP',
      '-A DOCKER-USER -s 192.0.2.9/32 -j DROP',
      '-A FORWARD -i virbr0 -o virbr0 -j ACCEPT',
      '-A FORWARD -j SWARMD-FORWARD',
    ];
    assert.deepEqual(engineRules([...engine, ...others]), engine);
    assert.equal(engineRules(['-N DOCKER', '-A FORWARD -j DOCKER-USER', ...others]), null);
  });

  it('are restored in their order, before the rules of a reloaded firewall', () => {
    const reloaded = ['-N DOCKER-USER', '-A FORWARD -j REJECT'];
    const result = applied(reloaded, restoreEngineRules(engine, reloaded, true));
    assert.deepEqual(rulesOf(result, 'FORWARD'), [...rulesOf(engine, 'FORWARD'), '-j REJECT']);
    assert.equal(result.filter((line) => line === '-N DOCKER-USER').length, 1);
  });

  it('translate a port again only if they are known to be current, and never one on loopback', () => {
    const port = '-A DOCKER ! -i docker0 -p tcp -m tcp --dport 80 -j DNAT --to-destination 172.17.0.2:80';
    const saved = [port, port.replace('DOCKER', 'DOCKER -d 127.0.0.1/32')];
    assert.deepEqual(
      [restoreEngineRules(saved, [], true), restoreEngineRules(saved, [], false)],
      [[port], []],
    );
  });
});

describe("swarmd's nftables rules", () => {
  const features = { bridgeNetfilter: true, policyRouting: true, conntrackTimeouts: true };
  const port = (publishedPort: number, ...hostIps: string[]): PortConfig => ({
    protocol: 'tcp',
    publishedPort,
    targetPort: publishedPort - 8000,
    publishMode: 'ingress',
    ...(hostIps.length === 0 ? {} : { hostIps }),
  });
  const ports = recordPorts([port(8080), port(8081, '127.0.0.1', '::1'), port(8082, '192.0.2.1')]);
  const table = (changes: Partial<RuleSettings> = {}, family = 'ip'): NftTable => {
    const state = routing({
      networks: [ingress, app, sealed],
      services: [service('web', ports)],
      endpoints: [endpoint('web', 1, { on: [[ingress, '10.16.0.11']] })],
    });
    const { tables } = planRules(state, { nodeId: 'node-a', address: '192.0.2.1', features, ...changes });
    return tables.find((one) => one.family === family) as NftTable;
  };
  const keys = (one: NftTable, set: string): string[] => [...(one.sets.get(set)?.elements.keys() ?? [])];

  it('keep ports with addresses where older workers do not look', () => {
    assert.deepEqual(ports.ports, [port(8080)]);
  });

  it('publish a port with addresses on those alone, unless another program has one', () => {
    assert.deepEqual(keys(table(), 'published'), ['tcp . 8080']);
    assert.deepEqual(keys(table(), 'bound'), ['127.0.0.1 . tcp . 8081', '192.0.2.1 . tcp . 8082']);
    const foreignPorts = new Set(['tcp/8081@127.0.0.1']);
    assert.deepEqual(keys(table({ foreignPorts }), 'bound'), ['192.0.2.1 . tcp . 8082']);
  });

  it('expose to other tasks only the targets of ports that are public anyway', () => {
    assert.deepEqual(keys(table(), 'exposed'), ['10.16.0.11 . tcp . 80']);
    assert.equal(table().chains.get('to_ingress')?.rules.at(-1), 'drop');
  });

  it('filter the ingress network on the bridge where bridged packets bypass the forward hook', () => {
    const guards = (bridgeNetfilter: boolean): string =>
      table({ features: { ...features, bridgeNetfilter } }, 'bridge')
        .chains.get('ingress_guard')
        ?.rules.join() ?? '';
    assert.match(guards(false), /ip daddr 10\.16\.0\.0\/24 .* drop/);
    assert.doesNotMatch(guards(true), /ip daddr/);
  });

  it('pass an established connection at the first rule of the only forward chain', () => {
    const forward = [...table().chains.values()].filter(({ hook }) => hook.includes('hook forward'));
    assert.deepEqual(
      forward.map(({ rules }) => rules[0]),
      ['ct state established,related accept'],
    );
  });

  it('translate outbound traffic of the open networks that the engine does not', () => {
    const rules = table({ translated: { ip: ['sw4096'], ip6: [] } }).chains.get('postrouting')?.rules ?? [];
    assert.deepEqual(
      rules.filter((rule) => rule.includes('oifname !=')),
      ['ip saddr 10.16.1.0/24 oifname != "sw4097" masquerade'],
    );
  });
});
