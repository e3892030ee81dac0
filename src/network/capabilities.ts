/**
 * Which way of building task networks this node can take: the network rung, and what the kernel does for services on it.
 *
 * Each thing that is missing costs one step, never the whole: without bridged packets in the rules, or without routing
 * by mark, callers are seen under a node's address; without nftables names lead to tasks and published ports go through
 * the proxy; without VXLAN tasks are published on their node.
 *
 * Invariant: the probes leave nothing behind, except that bridged packets pass the rules from then on.
 */
import { errorMessage, SwarmdError } from '../base/errors.ts';
import type { NodeDescription } from '../model/objects.ts';
import type { AssignedNetwork, EndpointRecord, ServiceRecord } from '../model/session/messages.ts';
import type { CommandRunner } from './kernel/commands.ts';
import { number, parseList, text } from './plan/json.ts';
import { batchLine } from './kernel/iproute/executor.ts';
import { loadTable } from './kernel/nft/script.ts';
import { markRule } from './plan/routes.ts';
import { planRules } from './plan/services.ts';
import type { KernelFeatures } from './plan/types.ts';

/** The rung, and for `host-ports` what is missing for `overlay`. */
export interface NetworkCapabilities {
  readonly rung: NodeDescription['networkRung'];
  /** Empty on the overlay rung. */
  readonly reason: string;
  /** Null: no rules for services. */
  readonly features: KernelFeatures | null;
  /** What is missing for all features, in words. */
  readonly missing: readonly string[];
  /** Largest packet of the device that leads to the other nodes, bytes. */
  readonly pathMtu: number;
}

/** Facts of the node that only the caller knows. */
export interface CapabilityFacts {
  readonly isRoot: boolean;
  /** Whether a container engine makes the networks. */
  readonly hasEngine: boolean;
  /** Address of the node as others know it. */
  readonly address: string;
  readonly vxlanPort: number;
}

const ETHERNET_MTU = 1500;
const PROBE_DEVICE = 'swprobe0';
/** The highest identifier a VXLAN can have: none that is allocated. */
const PROBE_VNI = 16_777_215;
const PROBE_ATTEMPTS_MAX = 3;

/**
 * Finds the rung by trying to create a VXLAN device. The result holds until the daemon stops, so the probes are repeated
 * if a command timed out: on a busy host at boot that says nothing about the kernel.
 */
export async function detectCapabilities(
  facts: CapabilityFacts,
  commands: CommandRunner,
  signal: AbortSignal,
): Promise<NetworkCapabilities> {
  let timeouts = 0;
  const counting: CommandRunner = (argv, options) =>
    commands(argv, options).catch((error: unknown) => {
      if (error instanceof SwarmdError && error.code === 'TIMEOUT') timeouts++;
      throw error;
    });
  for (let attempt = 1; attempt < PROBE_ATTEMPTS_MAX; attempt++) {
    timeouts = 0;
    try {
      const rung = await probeRung(facts, counting, signal);
      if (timeouts === 0) return rung;
    } catch (error) {
      if (timeouts === 0) throw error;
    }
  }
  return await probeRung(facts, commands, signal);
}

async function probeRung(
  facts: CapabilityFacts,
  commands: CommandRunner,
  signal: AbortSignal,
): Promise<NetworkCapabilities> {
  const hostPorts = (reason: string): NetworkCapabilities => ({
    rung: 'host-ports',
    reason,
    features: null,
    missing: [],
    pathMtu: ETHERNET_MTU,
  });
  const isLoopback = facts.address.startsWith('127.');
  if (!facts.isRoot) return hostPorts('making network devices needs root');
  // Nodes that share a machine would share its bridges; an engine of its own keeps them apart.
  if (!facts.hasEngine && isLoopback) return hostPorts('the node has a loopback address');
  const remove = ['ip', 'link', 'del', 'dev', PROBE_DEVICE];
  const type = ['type', 'vxlan', 'id', String(PROBE_VNI), 'dstport', String(facts.vxlanPort), 'nolearning'];
  try {
    for (const tool of ['ip', 'bridge']) await commands([tool, '-V'], { signal });
    await commands(remove, { signal });
    const made = await commands(['ip', 'link', 'add', PROBE_DEVICE, ...type], { signal });
    if (made.exitCode !== 0) return hostPorts(`a VXLAN device cannot be made: ${made.stderr}`);
    await commands(remove, { signal });
  } catch (error) {
    if (error instanceof SwarmdError && error.code === 'CANCELLED') throw error;
    return hostPorts(errorMessage(error));
  }
  if (isLoopback) {
    const missing = ['no rules for services: nodes with a loopback address may share the kernel'];
    return { rung: 'overlay', reason: '', pathMtu: ETHERNET_MTU, features: null, missing };
  }
  const pathMtu = await readPathMtu(facts.address, commands, signal);
  return { rung: 'overlay', reason: '', pathMtu, ...(await detectFeatures(commands, signal)) };
}

/** The size of packets on the device that has the node's address. */
async function readPathMtu(address: string, commands: CommandRunner, signal: AbortSignal): Promise<number> {
  const { stdout } = await commands(['ip', '-j', 'addr', 'show', 'to', address], { signal }).catch(
    (error: unknown) => {
      // A slow command must not end the daemon. The caller repeats the probes before it accepts the default.
      if (error instanceof SwarmdError && error.code === 'TIMEOUT') return { stdout: '[]' };
      throw error;
    },
  );
  const mtu = number(parseList(stdout).find((link) => text(link['ifname']) !== 'lo')?.['mtu']);
  return mtu === 0 ? ETHERNET_MTU : mtu;
}

async function detectFeatures(
  commands: CommandRunner,
  signal: AbortSignal,
): Promise<Pick<NetworkCapabilities, 'features' | 'missing'>> {
  const missing: string[] = [];
  const works = async (what: string, argv: readonly string[], input?: string): Promise<boolean> => {
    try {
      const { exitCode, stderr } = await commands(argv, {
        signal,
        ...(input === undefined ? {} : { input }),
      });
      if (exitCode === 0) return true;
      missing.push(`${what}: ${stderr.split('\n', 1)[0]}`);
    } catch (error) {
      if (error instanceof SwarmdError && error.code === 'CANCELLED') throw error;
      missing.push(`${what}: ${errorMessage(error)}`);
    }
    return false;
  };
  const check = ['nft', '-c', '-f', '-'];
  if (!(await works('no rules for services', check, sampleRules(false)))) {
    return { features: null, missing };
  }
  const connectionTimes = await works(
    'closed connections are remembered as long as others',
    check,
    sampleRules(true),
  );
  // Loaded on demand by engines, and absent where it is built in.
  await commands(['modprobe', 'br_netfilter'], { signal }).catch(() => null);
  const bridgeNetfilter = await works('services see callers of their network under the address of a node', [
    'sysctl',
    '-qw',
    'net.bridge.bridge-nf-call-iptables=1',
  ]);
  const entry = markRule('ip', PROBE_VNI, PROBE_VNI);
  const policyRouting = await works(
    'published ports show clients under the address of a node',
    ['ip', '-batch', '-'],
    `${batchLine({ kind: 'add-entry', entry })}\n${batchLine({ kind: 'delete-entry', entry })}\n`,
  );
  return { features: { bridgeNetfilter, policyRouting, connectionTimes }, missing };
}

/** Rules with every kind of expression that the plan uses. They are checked by the kernel and not loaded. */
function sampleRules(connectionTimes: boolean): string {
  const network = (id: string, vni: number): AssignedNetwork =>
    ({
      id,
      name: id,
      subnet: `192.0.${vni}.0/24`,
      vni,
      internal: false,
      ingress: vni === 0,
      gateway: `192.0.${vni}.1/24`,
      peers: [{ nodeId: 'b', address: '198.51.100.2', gateway: `192.0.${vni}.2/24` }],
    }) as unknown as AssignedNetwork;
  const networks = [network('ingress', 0), network('app', 2)];
  const service = {
    id: 's',
    name: 's',
    stack: '',
    mode: 'vip',
    ports: [{ protocol: 'tcp', targetPort: 80, publishedPort: 80, publishMode: 'ingress' }],
    virtualIps: [{ networkId: 'app', address: '192.0.2.9/24' }],
    sessionAffinity: 'client-ip',
  } as unknown as ServiceRecord;
  const endpoints = [3, 4].map(
    (host) =>
      ({
        taskId: `t${host}`,
        serviceId: 's',
        slot: host,
        nodeId: 'a',
        nodeAddress: '198.51.100.1',
        networks: networks.map(({ id, vni }) => ({
          networkId: id,
          address: `192.0.${vni}.${host}/24`,
          aliases: [],
        })),
        ports: [],
      }) as unknown as EndpointRecord,
  );
  const { tables } = planRules(
    {
      networks: new Map(networks.map((one) => [one.id, one])),
      services: new Map([[service.id, service]]),
      endpoints: new Map(endpoints.map((one) => [one.taskId, one])),
    },
    {
      nodeId: 'a',
      address: '198.51.100.1',
      features: { bridgeNetfilter: false, policyRouting: true, connectionTimes },
    },
  );
  return tables.map(loadTable).join('');
}
