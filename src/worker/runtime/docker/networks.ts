/**
 * Implements src/network's `EngineNetworks` on the engine's API. Only networks with swarmd's label are listed, so no
 * other can be removed.
 */
import type Docker from 'dockerode';
import { errorMessage, SwarmdError, systemErrorCode } from '../../../base/errors.ts';
import { NDOTS_LABEL } from '../../../model/attached-container.ts';
import type {
  EngineNetwork,
  EngineNetworks,
  EngineNetworkSpec,
} from '../../../model/network/engine-networks.ts';
import { engineText } from './errors.ts';
import { engineClient } from './dockerode.ts';
import { NETWORK_LABEL } from '../../../model/network/engine-names.ts';

/** The node that owns an engine network. */
const NODE_LABEL = 'swarmd.node';
const BRIDGE_OPTION = 'com.docker.network.bridge.name';
const MTU_OPTION = 'com.docker.network.driver.mtu';
/**
 * Since version 28 the engine drops connections to ports that it has not published, unless the network has this mode.
 */
const UNPROTECTED = {
  'com.docker.network.bridge.gateway_mode_ipv4': 'nat-unprotected',
  'com.docker.network.bridge.gateway_mode_ipv6': 'nat-unprotected',
};
const REQUEST_TIMEOUT_MS = 30_000;

/** The networks of the engine at `options` (`{ socketPath }` or `{ host, port }`). */
export function dockerEngineNetworks(options: Docker.DockerOptions): EngineNetworks {
  const docker = engineClient({ timeout: REQUEST_TIMEOUT_MS, ...options }, 'changes');
  let rootDirectory: string | undefined;
  return {
    async create(spec, signal) {
      const config =
        spec.configFrom === undefined ? {} : await configuration(docker, spec.configFrom, signal);
      try {
        const create = (one: EngineNetworkSpec): Promise<unknown> =>
          docker.createNetwork({ ...creation(one), ...config, abortSignal: signal });
        await create(spec).catch(async (error: unknown) => {
          // Engine 27 knows the option and not this value. It drops nothing that our iptables chain accepts.
          if (!spec.unprotected || statusOf(error) === undefined) throw error;
          const engine = await docker.version().catch(() => null);
          if (engine?.Version?.startsWith('27.') !== true) throw error;
          return await create({ ...spec, unprotected: false });
        });
      } catch (error) {
        throw engineError(
          `the engine network ${spec.name} (${spec.subnet}) could not be created`,
          error,
          signal,
        );
      }
    },
    async list(signal) {
      try {
        const found = await docker.listNetworks({
          filters: { label: [NETWORK_LABEL] },
          abortSignal: signal,
        } as Docker.NetworkListOptions);
        return found.flatMap(parseNetwork);
      } catch (error) {
        throw engineError('the networks of the engine could not be listed', error, signal);
      }
    },
    async connect(
      network,
      { container, address, address6, mac, links, driverOptions, gatewayPriority },
      signal,
    ) {
      const endpoint = {
        IPAMConfig: { IPv4Address: address, IPv6Address: address6 },
        MacAddress: mac,
        Links: links && [...links],
        DriverOpts: driverOptions,
        GwPriority: gatewayPriority,
      };
      try {
        const body = { Container: container, EndpointConfig: endpoint };
        await docker.getNetwork(network).connect(body);
        return 'connected';
      } catch (error) {
        const state = statusOf(error) && (await membership(docker, network, container, signal));
        if (state === 'connected' || state === 'gone') return state;
        throw engineError(
          `container ${container} could not join the engine network ${network}`,
          error,
          signal,
        );
      }
    },
    async containerDns(container, signal) {
      try {
        rootDirectory ??= ((await docker.info()) as { DockerRootDir: string }).DockerRootDir;
        const { Id, Config, HostConfig, State } = await docker
          .getContainer(container)
          .inspect({ abortSignal: signal });
        const ndots = Config.Labels?.[NDOTS_LABEL] ?? '';
        return {
          // Not `ResolvConfPath`: that is empty before the first start, and may be a file that the user mounted.
          resolvConfPath: `${rootDirectory}/containers/${Id}/resolv.conf`,
          nameservers: HostConfig.Dns ?? [],
          ndots: /^\d+$/.test(ndots) ? Number(ndots) : null,
          pid: State.Pid,
        };
      } catch (error) {
        if (statusOf(error) === 404) return null;
        throw engineError(`container ${container} could not be inspected`, error, signal);
      }
    },
    async disconnect(network, container, signal) {
      try {
        await docker
          .getNetwork(network)
          .disconnect({ Container: container, Force: true, abortSignal: signal });
      } catch (error) {
        if (statusOf(error) === 404) return;
        const state = statusOf(error) && (await membership(docker, network, container, signal));
        if (state === 'apart' || state === 'gone') return;
        throw engineError(
          `container ${container} could not leave the engine network ${network}`,
          error,
          signal,
        );
      }
    },
    async remove(engineId, signal) {
      try {
        await docker.getNetwork(engineId).remove({ abortSignal: signal });
        return 'removed';
      } catch (error) {
        const status = statusOf(error);
        if (status === 404) return 'removed';
        if (status === 403 || status === 409) return 'in-use';
        throw engineError(`the engine network ${engineId} could not be removed`, error, signal);
      }
    },
  };
}

/** The status of a refusal does not tell whether there was nothing to do. `network` is a name or an id. */
async function membership(
  docker: Docker,
  network: string,
  container: string,
  abortSignal: AbortSignal,
): Promise<'connected' | 'apart' | 'gone' | 'unknown'> {
  try {
    const { NetworkSettings, State } = await docker.getContainer(container).inspect({ abortSignal });
    const [, entry] =
      Object.entries(NetworkSettings.Networks).find(
        ([name, { NetworkID }]) => name === network || NetworkID === network,
      ) ?? [];
    if (entry?.EndpointID) return 'connected';
    return entry === undefined || State.Running ? 'apart' : 'unknown';
  } catch (error) {
    return statusOf(error) === 404 ? 'gone' : 'unknown';
  }
}

/** The settings of a config-only network. They are copied, because the engine's `ConfigFrom` allows no labels. */
async function configuration(docker: Docker, name: string, signal: AbortSignal): Promise<object> {
  const all = await docker.listNetworks({ abortSignal: signal }).catch((error: unknown) => {
    throw engineError(`the configuration network ${name} could not be read`, error, signal);
  });
  const found = all.find(({ Name, ConfigOnly }) => Name === name && ConfigOnly);
  if (found !== undefined) return { IPAM: found.IPAM, Options: found.Options, EnableIPv6: found.EnableIPv6 };
  throw new SwarmdError(
    'RUNTIME',
    `configuration network "${name}" does not exist on this node; create it there with "docker network create --config-only"`,
  );
}

function creation(spec: EngineNetworkSpec): Docker.NetworkCreateOptions {
  const { subnet, gateway, subnet6, gateway6, driver, options } = spec;
  const given = {
    ...(subnet === '' ? {} : { Subnet: subnet }),
    ...(gateway === '' ? {} : { Gateway: gateway }),
  };
  const second =
    subnet6 === undefined
      ? []
      : [{ Subnet: subnet6, ...(gateway6 === undefined ? {} : { Gateway: gateway6 }) }];
  const bridge = {
    [BRIDGE_OPTION]: spec.bridge,
    [MTU_OPTION]: String(spec.mtu),
    ...(spec.unprotected === true ? UNPROTECTED : {}),
  };
  return {
    Name: spec.name,
    Driver: driver ?? 'bridge',
    CheckDuplicate: true,
    Internal: spec.internal,
    Attachable: false,
    EnableIPv6: subnet6 !== undefined,
    IPAM: { Driver: 'default', Config: subnet === '' ? second : [given, ...second] },
    Options: driver === undefined ? bridge : { ...options },
    Labels: { [NETWORK_LABEL]: spec.networkId, [NODE_LABEL]: spec.nodeId },
  };
}

function parseNetwork(info: Docker.NetworkInspectInfo): EngineNetwork[] {
  const configs = info.IPAM?.Config ?? [];
  const config = configs.find(({ Subnet: subnet }) => subnet?.includes(':') === false);
  const config6 = configs.find(({ Subnet: subnet }) => subnet?.includes(':') === true);
  const networkId = info.Labels?.[NETWORK_LABEL];
  if (networkId === undefined) return [];
  // A device that the user named in the driver's options is not swarmd's to repair or delete.
  const bridge = /^sw\d+$/.exec(info.Options?.[BRIDGE_OPTION] ?? '')?.[0];
  return [
    {
      engineId: info.Id,
      name: info.Name,
      networkId,
      nodeId: info.Labels?.[NODE_LABEL] ?? '',
      bridge: bridge ?? '',
      ...(bridge === undefined ? { driver: info.Driver } : {}),
      subnet: config?.Subnet ?? '',
      gateway: config?.Gateway ?? '',
      ...(config6?.Subnet === undefined ? {} : { subnet6: config6.Subnet }),
      ...(config6?.Gateway === undefined ? {} : { gateway6: config6.Gateway }),
      mtu: Number(info.Options?.[MTU_OPTION] ?? 0),
      internal: info.Internal,
    },
  ];
}

function statusOf(error: unknown): number | undefined {
  if (typeof error === 'object' && error !== null && 'statusCode' in error) {
    return typeof error.statusCode === 'number' ? error.statusCode : undefined;
  }
  return undefined;
}

function engineError(what: string, cause: unknown, signal: AbortSignal): SwarmdError {
  if (signal.aborted) return new SwarmdError('CANCELLED', `${what}: cancelled`, { cause });
  const status = statusOf(cause);
  if (status === undefined) {
    const reason = systemErrorCode(cause) ?? errorMessage(cause);
    return new SwarmdError('UNAVAILABLE', `${what}: the engine does not answer (${reason})`, { cause });
  }
  return new SwarmdError('RUNTIME', `${what}: ${engineText(cause)}`, { cause, details: { status } });
}
