/** Evaluates the measurements between pairs of nodes: ports, the overlay and the path MTU. */
import { counted } from '../../../base/counted.ts';
import { shellWord } from '../../../base/shell-word.ts';
import { MTU_OPTION } from '../../../model/defaults.ts';
import {
  type CheckStatus,
  type ConnectionProbe,
  type NodeExamination,
  type OverlayProbe,
  type VxlanMeasurement,
  WIREGUARD_PORT,
} from '../../../model/doctor.ts';
import { vxlanOverheadBytes } from '../../../network/plan/underlay.ts';
import { check, listed } from './checks.ts';
import { blame, type Finding, finding } from './findings.ts';
import {
  allowCommand,
  allowTunnelCommand,
  persistenceNote,
  type Port,
  portName,
  VXLAN_PORT,
} from './check-firewall.ts';
import { isTunnelled, obstacleBetween, type OverlayReport } from '../../../model/network/overlay-report.ts';
import { familyOf } from '../../../model/network/node-families.ts';

/** A node and its measurements. */
export interface Site {
  readonly nodeId: string;
  readonly name: string;
  /** Its data path address. */
  readonly address: string;
  readonly overlay?: OverlayReport | undefined;
  readonly examination?: NodeExamination;
  readonly vxlan?: VxlanMeasurement;
  /** See `NodeResult`. */
  readonly networkMtu?: number | null;
}

interface Pair {
  readonly from: Site;
  readonly to: Site;
}

const WIREGUARD: Port = { port: WIREGUARD_PORT, protocol: 'udp' };

/** `sites`: every known node. A probed node that is not among them is named by its address. */
export function checkPairs(sites: readonly Site[]): Finding[] {
  const known = new Map(sites.map((site) => [site.nodeId, site]));
  const siteOf = (nodeId: string, address: string): Site =>
    known.getOrInsert(nodeId || address, { nodeId, name: address, address });
  const connections = sites.flatMap((from) =>
    (from.examination?.connections ?? []).map((probe) => ({
      ...probe,
      from,
      to: siteOf(probe.nodeId, probe.host),
    })),
  );
  const overlay = sites.flatMap((from) =>
    (from.examination?.overlay ?? []).map((probe) => ({
      ...probe,
      from,
      to: siteOf(probe.nodeId, probe.address),
    })),
  );
  const frames = measuredPairs(sites);
  const blocked = frames.filter(({ arrived }) => arrived === 0);
  const open = frames.filter(({ arrived }) => arrived > 0);
  const narrow = open.filter(({ sent, arrived }) => arrived < sent);
  return [
    ...checkConnections('cluster', connections, narrow),
    ...checkConnections('consensus', connections, narrow),
    ...checkVxlan(frames, blocked),
    ...checkFamilies(sites),
    ...checkOverlay(true, overlay, []),
    ...checkOverlay(false, overlay, blocked),
    ...checkMtu(open, narrow),
  ];
}

/** Whether a pair of the two nodes is among `pairs`, in either direction. */
function isAmong(pairs: readonly Pair[], a: Site, b: Site): boolean {
  return pairs.some(({ from, to }) => (from === a && to === b) || (from === b && to === a));
}

/** The failures or, if there are none, one finding with the number of pairs that passed. */
function orElse(
  failures: Finding[],
  id: string,
  probed: readonly Pair[],
  messages: { readonly ok: string; readonly skipped: string },
): Finding[] {
  if (failures.length > 0) return failures;
  if (probed.length === 0) return [finding(check(id, 'skipped', messages.skipped))];
  return [finding(check(id, 'ok', `${messages.ok} (${counted(probed.length, 'path')})`))];
}

/** One finding for each blamed node. `describe` gets the blamed end and the names of the other ends. */
function blamed<P extends Pair>(
  id: string,
  failed: readonly P[],
  describe: (
    pairs: readonly [P, ...P[]],
    end: 'from' | 'to',
    peers: string,
  ) => readonly [CheckStatus, string, string[]],
): Finding[] {
  return blame(failed).map(({ end, pairs }) => {
    const peers = pairs.map((pair) => pair[end === 'to' ? 'from' : 'to'].name);
    const [status, message, remedy] = describe(pairs, end, listed(peers));
    return finding(check(id, status, message, remedy.join('\n')), [pairs[0][end].name], peers);
  });
}

function blockedText(port: Port, end: 'from' | 'to', peers: string): string {
  return `${portName(port)} ${end === 'to' ? 'is not reached from' : 'does not get through to'} ${peers}`;
}

function checkVxlan(probed: readonly Pair[], blocked: readonly Pair[]): Finding[] {
  const id = 'cluster.port.vxlan';
  const failures = blamed(id, blocked, (pairs, end, peers) => [
    'fault',
    blockedText(VXLAN_PORT, end, peers),
    [...behindNat(pairs), ...openPort(pairs, VXLAN_PORT)],
  ]);
  return orElse(failures, id, probed, {
    ok: `${portName(VXLAN_PORT)} is open`,
    skipped: 'no two examined nodes exchange VXLAN packets directly',
  });
}

function behindNat(pairs: readonly Pair[]): string[] {
  const obstacles = pairs.map(({ from, to }) => obstacleBetween(from, to, 'plain'));
  const first = obstacles.find(({ reason }) => reason !== 'PortBlocked');
  return first === undefined ? [] : [`${first.advice}.`];
}

/** Needs no probe, and so no network. The nodes of the rarer family are named. */
function checkFamilies(sites: readonly Site[]): Finding[] {
  const inFamily = (family: 4 | 6): Site[] => sites.filter(({ address }) => familyOf(address) === family);
  const [IPv4, IPv6] = [inFamily(4), inFamily(6)];
  const [few, many] = IPv4.length < IPv6.length ? [IPv4, IPv6] : [IPv6, IPv4];
  const [one, other] = [few[0], many[0]];
  if (one === undefined || other === undefined) return [];
  const [own, theirs] = few === IPv4 ? ['IPv4', 'IPv6'] : ['IPv6', 'IPv4'];
  const peers = many.map(({ name }) => name);
  const message = `its data path uses ${own}, and that of ${listed(peers)} ${theirs}: overlay networks cannot connect them`;
  const result = check(
    'cluster.address-family',
    'fault',
    message,
    `${obstacleBetween(one, other, 'plain').advice}.`,
  );
  return [
    finding(
      result,
      few.map(({ name }) => name),
      peers,
    ),
  ];
}

/** Commands for the receivers whose firewall is suspect; for the others, where else to look. */
function openPort(pairs: readonly Pair[], port: Port): string[] {
  const unexplained: Site[] = [];
  const lines = [...Map.groupBy(pairs, ({ to }) => to)].flatMap(([to, group]) => {
    const firewall = to.examination?.firewalls?.[portName(port)];
    if (firewall === undefined) {
      unexplained.push(to);
      return [];
    }
    // VXLAN has no authentication, so it is opened to the senders alone.
    const sources = port === VXLAN_PORT ? group.map(({ from }) => from.address) : [''];
    const commands = sources.map((source) => `  ${allowCommand(firewall, port, source)}`);
    return [`On ${to.name}:`, ...commands, ...persistenceNote(firewall)];
  });
  if (unexplained.length === 0) return lines;
  const receivers = listed(unexplained.map(({ name }) => name));
  const senders = listed([
    ...new Set(pairs.filter(({ to }) => unexplained.includes(to)).map(({ from }) => from.name)),
  ]);
  const isRead = unexplained.every(({ examination }) => (examination?.firewalls ?? null) !== null);
  const places = `${isRead ? '' : `the firewall of ${receivers}, `}the outgoing rules of ${senders}, and any security group or router in between`;
  return [...lines, `Allow ${portName(port)} from ${senders} to ${receivers}: check ${places}.`];
}

/** A manager that has not examined itself in this run may simply be down. */
function unlessStopped(pairs: readonly Pair[]): string[] {
  const names = new Set(pairs.filter(({ to }) => to.examination === undefined).map(({ to }) => to.name));
  return names.size === 0
    ? []
    : [
        `Make sure that swarmd runs on ${listed([...names])}.`,
        'If it has a new address, start this daemon once with --manager-addr.',
      ];
}

/** `narrow`: pairs that lose full-sized packets. */
function checkConnections(
  purpose: ConnectionProbe['purpose'],
  all: readonly (Pair & ConnectionProbe)[],
  narrow: readonly Pair[],
): Finding[] {
  const id = `cluster.port.${purpose}`;
  const probes = all.filter((probe) => probe.purpose === purpose);
  const isCluster = purpose === 'cluster';
  const status = isCluster ? 'fault' : 'warning';
  const { failed = [], slow = [] } = Object.groupBy(
    probes.filter(({ outcome }) => outcome === 'unreachable'),
    ({ isPortOpen, from, to }) => (isPortOpen && !isAmong(narrow, from, to) ? 'slow' : 'failed'),
  );
  const stalled = blamed(id, slow, (pairs, _end, peers) => [
    status,
    `${pairs[0].port}/tcp is open, but the handshake with ${peers} stalls (${pairs[0].error})`,
    [
      `Check the load and the memory of ${listed([...new Set(pairs.map(({ to }) => to.name))])}: swarmd is slow or frozen there.`,
      'If the machine is idle, check whether the network drops large packets.',
    ],
  ]);
  const unreachable = [...Map.groupBy(failed, ({ port }) => port)].flatMap(([number, group]) =>
    blamed(id, group, (pairs, end, peers) => {
      const port: Port = { port: number, protocol: 'tcp' };
      const effect = isCluster ? '' : '; consensus falls back to the cluster port';
      // A TLS handshake needs full-sized packets.
      const isExplained = pairs.every(({ from, to }) => isAmong(narrow, from, to));
      return [
        status,
        `${blockedText(port, end, peers)} (${pairs[0].error})${effect}`,
        isExplained ? ['Repair cluster.mtu first.'] : [...unlessStopped(pairs), ...openPort(pairs, port)],
      ];
    }),
  );
  const rejected = blamed(
    id,
    probes.filter(({ outcome }) => outcome === 'rejected'),
    ([{ error }], _end, peers) => [
      'fault',
      `authentication with ${peers} fails: ${error}`,
      ['Run "swarmd doctor" on both nodes, and repair host.clock and host.certificates there.'],
    ],
  );
  return orElse([...unreachable, ...stalled, ...rejected], id, probes, {
    ok: isCluster ? 'the managers accept connections' : 'the managers reach one another directly',
    skipped: isCluster ? 'there is no other manager to connect to' : 'there is no pair of managers to probe',
  });
}

/** `blocked`: pairs whose VXLAN port is known to be blocked. */
function checkOverlay(
  encrypted: boolean,
  all: readonly (Pair & OverlayProbe)[],
  blocked: readonly Pair[],
): Finding[] {
  const [id, networks] = encrypted
    ? ['cluster.port.wireguard', 'encrypted network']
    : ['cluster.overlay', 'overlay network'];
  const probes = all.filter((probe) => probe.encrypted === encrypted);
  // A round trip fails from both ends, so each pair is reported once.
  const silent = probes.filter(({ replied }) => !replied);
  const undirected = silent.flatMap(({ from, to }) => [
    { from, to },
    { from: to, to: from },
  ]);
  const failures = firstEnds(undirected).map(([site, others]) => {
    const peers = others.map(({ name }) => name);
    const isExplained = others.every((other) => isAmong(blocked, site, other));
    const own = silent.filter((probe) => others.some((other) => isAmong([probe], site, other)));
    const obstacle = own.find((probe) => probe.obstacle !== undefined)?.obstacle;
    const remedy = isExplained
      ? ['Repair cluster.port.vxlan first.']
      : obstacle === undefined
        ? openBothWays(site, others, encrypted)
        : [`${obstacle}.`, ...openDialled(own)];
    const message = `${networks}s do not connect it with ${listed(peers)}`;
    return finding(check(id, 'fault', message, remedy.join('\n')), [site.name], peers);
  });
  return orElse(failures, id, probes, {
    ok: `${networks}s carry packets both ways`,
    skipped: `no two examined nodes share an ${networks}`,
  });
}

/** Covers pairs that are listed in both directions: each blamed node with the peers that no earlier one accounts for. */
function firstEnds(pairs: readonly Pair[]): (readonly [Site, Site[]])[] {
  const [worst] = blame(pairs);
  if (worst === undefined) return [];
  const site = worst.pairs[0].to;
  const rest = pairs.filter(({ from, to }) => from !== site && to !== site);
  return [[site, [...new Set(worst.pairs.map(({ from }) => from))]], ...firstEnds(rest)];
}

function openBothWays(site: Site, others: readonly Site[], encrypted: boolean): string[] {
  const port = encrypted ? WIREGUARD : VXLAN_PORT;
  const suspect = others
    .flatMap((other) => [
      { from: other, to: site },
      { from: site, to: other },
    ])
    .filter(({ to }) => to.examination?.firewalls?.[portName(port)] !== undefined);
  return [
    `Allow ${portName(port)} between these nodes in both directions, in their firewalls and in any security group.`,
    ...openPort(suspect, port),
    ...(encrypted ? [site, ...others].flatMap((one) => openTunnel(one, 'ip6')) : []),
    'If the port is open, "swarmd node ls" shows networks that a node could not create.',
  ];
}

/** What the firewalls at the ends of tunnelled paths lack. */
function openDialled(probes: readonly (Pair & OverlayProbe)[]): string[] {
  const tunnelled = probes.filter((probe) => probe.isTunnelled === true);
  const suspect = tunnelled.filter(
    ({ to }) => to.examination?.firewalls?.[portName(WIREGUARD)] !== undefined,
  );
  const ends = new Set(tunnelled.flatMap(({ from, to }) => [from, to]));
  return [...openPort(suspect, WIREGUARD), ...[...ends].flatMap((site) => openTunnel(site, 'ip'))];
}

function openTunnel({ name, examination }: Site, family: 'ip' | 'ip6'): string[] {
  const firewall = examination?.firewalls?.[portName(VXLAN_PORT)];
  return firewall === undefined
    ? []
    : [`On ${name}, for VXLAN inside the tunnel:`, `  ${allowTunnelCommand(firewall, family)}`];
}

interface MeasuredPair extends Pair {
  readonly sent: number;
  /** The largest packet that arrived; 0 if none did. */
  readonly arrived: number;
}

function measuredPairs(sites: readonly Site[]): MeasuredPair[] {
  return sites.flatMap((from) =>
    sites.flatMap((to) =>
      from === to || isTunnelled(from, to) || from.vxlan === undefined || to.vxlan === undefined
        ? []
        : [{ from, to, sent: from.vxlan.mtu, arrived: to.vxlan.received[from.nodeId] ?? 0 }],
    ),
  );
}

function checkMtu(pairs: readonly MeasuredPair[], narrow: readonly MeasuredPair[]): Finding[] {
  const id = 'cluster.mtu';
  const failures = blamed(id, narrow, (group, end, peers) => {
    const fits = Math.min(...group.map(({ arrived }) => arrived));
    const sent = Math.min(...group.map((pair) => pair.sent));
    const taskMtu = fits - vxlanOverheadBytes(group[0]?.from.address ?? '');
    const isAvoided = group.every(({ from }) => (from.networkMtu ?? Infinity) <= taskMtu);
    const effect = isAvoided
      ? 'networks without an MTU option will stall'
      : 'large transfers between tasks stall';
    const senders = Map.groupBy(
      new Set(group.map(({ from }) => from)),
      (from) => from.examination?.device || 'DEVICE',
    );
    return [
      isAvoided ? 'warning' : 'fault',
      `packets of ${sent} bytes ${end === 'to' ? 'from' : 'to'} ${peers} are lost while ${fits} bytes pass: ${effect}`,
      [
        'Raise the MTU of the path, or lower that of the senders:',
        ...[...senders].map(
          ([device, from]) =>
            `  on ${listed(from.map(({ name }) => name))}: ip link set dev ${shellWord(device)} mtu ${fits}`,
        ),
        'Then drain each of them, restart swarmd there and activate it again.',
        `For a single network: swarmd network create --opt ${MTU_OPTION}=${taskMtu} NAME`,
      ],
    ];
  });
  return orElse(failures, id, pairs, {
    ok: `full-sized packets of ${Math.min(...pairs.map(({ sent }) => sent))} bytes arrive`,
    skipped: 'no VXLAN packets were exchanged',
  });
}
