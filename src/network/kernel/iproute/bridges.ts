/**
 * Task networks on a node without a container engine: plain Linux bridges in place of engine networks.
 *
 * Only bridges whose alias starts with `swarmd-net` are listed; the alias holds what an engine would keep in labels. A
 * bridge with task devices attached is in use and is not removed.
 */
import { SwarmdError } from '../../../base/errors.ts';
import type { CommandRunner } from '../commands.ts';
import type {
  EngineNetwork,
  EngineNetworks,
  EngineNetworkSpec,
} from '../../../model/network/engine-networks.ts';
import { type KernelExecutor, throwIfFailed } from '../executor.ts';
import { gatewayAddresses } from '../../plan/networks.ts';
import type { KernelOperation } from '../../plan/operations.ts';
import { number, parseList, record, text } from '../../plan/json.ts';

const MARK = 'swarmd-net';

export function kernelNetworks(commands: CommandRunner, executor: KernelExecutor): EngineNetworks {
  const apply = async (operation: KernelOperation, signal: AbortSignal): Promise<void> =>
    throwIfFailed(await executor.execute([operation], signal));
  const run = async (signal: AbortSignal, ...argv: string[]): Promise<string> => {
    const result = await commands(argv, { signal });
    if (result.exitCode === 0) return result.stdout;
    throw new SwarmdError('RUNTIME', `"${argv.join(' ')}" failed: ${result.stderr}`);
  };
  return {
    async create(spec, signal) {
      const { bridge, driver } = spec;
      if (driver !== undefined) {
        throw new SwarmdError(
          'RUNTIME',
          `network ${spec.name} needs a container engine for its driver ${driver}`,
        );
      }
      await apply({ kind: 'add-bridge', device: bridge }, signal);
      try {
        for (const operation of setup(spec)) await apply(operation, signal);
      } catch (error) {
        // A half-configured bridge would be mistaken for a working network.
        await apply({ kind: 'delete-link', device: bridge }, signal);
        throw error;
      }
    },
    async list(signal) {
      return parseBridgeNetworks(await run(signal, 'ip', '-j', '-d', 'addr', 'show', 'type', 'bridge'));
    },
    async connect(network, { container }) {
      throw new SwarmdError(
        'RUNTIME',
        `container ${container} cannot join ${network}: there is no container engine`,
      );
    },
    async disconnect() {},
    async remove(engineId, signal) {
      const bridges = await run(signal, 'ip', '-j', 'link', 'show', 'type', 'bridge');
      if (!parseList(bridges).some((link) => link['ifname'] === engineId)) return 'removed';
      const ports = parseList(await run(signal, 'ip', '-j', '-d', 'link', 'show', 'master', engineId));
      if (ports.some((port) => record(port['linkinfo'])['info_kind'] !== 'vxlan')) return 'in-use';
      await apply({ kind: 'delete-link', device: engineId }, signal);
      return 'removed';
    },
  };
}

/** The operations that configure a new bridge for `spec`. */
function setup(spec: EngineNetworkSpec): KernelOperation[] {
  const { bridge, nodeId, networkId, name, subnet, subnet6 = '-', gateway6 } = spec;
  const access = spec.internal ? 'internal' : 'open';
  const alias = [MARK, nodeId, networkId, name, subnet, subnet6, access].join(' ');
  const enable = (key: string): KernelOperation => ({ kind: 'set-sysctl', key, value: '1' });
  return [
    { kind: 'set-link', device: bridge, mtu: spec.mtu, alias },
    ...gatewayAddresses(spec),
    ...(gateway6 === undefined ? [] : [enable('net.ipv6.conf.all.forwarding')]),
    enable('net.ipv4.ip_forward'),
    { kind: 'set-link', device: bridge, up: true },
  ];
}

/** Parses swarmd's networks from `ip -j -d addr show type bridge`. */
export function parseBridgeNetworks(output: string): EngineNetwork[] {
  return parseList(output).flatMap((link) => {
    const [mark, nodeId = '', networkId = '', name = '', subnet = '', subnet6 = '', access = ''] = text(
      link['ifalias'],
    ).split(' ');
    if (mark !== MARK) return [];
    const addresses = Array.isArray(link['addr_info']) ? link['addr_info'].map(record) : [];
    const own = (family: string): string =>
      text(addresses.find((one) => one['family'] === family && one['scope'] === 'global')?.['local']);
    const bridge = text(link['ifname']);
    return [
      {
        engineId: bridge,
        bridge,
        nodeId,
        networkId,
        name,
        subnet,
        gateway: own('inet'),
        ...(subnet6 === '-' ? {} : { subnet6, gateway6: own('inet6') }),
        mtu: number(link['mtu']),
        internal: access === 'internal',
      },
    ];
  });
}
