/**
 * Plans the chains that balance new connections from a frontend (a virtual IP or a published port) to its backends.
 *
 * Without session affinity the backends are used round robin. With it, each backend has a dynamic set of its recent
 * clients; an unknown client is assigned by a hash of its address, so that different nodes choose the same backend.
 */
import type { EndpointRecord } from '../../model/session/messages.ts';
import type { FamilyNetwork } from './family.ts';
import type { NftChain, NftSet } from './nft.ts';
import { Memo } from './memo.ts';

/** A task that a frontend sends connections to. */
export interface Backend {
  readonly taskId: string;
  readonly nodeId: string;
  readonly address: string;
  /** Whether the task runs on this node. */
  readonly local: boolean;
  /** The task's port, instead of the frontend's. */
  readonly port?: number;
  /** `address` is that of the task's node. */
  readonly atNode?: true;
}

export interface Frontend {
  /** Unique among the frontends of a family: an address, or a port such as `tcp-80`. */
  readonly id: string;
  /** Protocol and target port; null keeps those of the connection. */
  readonly port: { readonly protocol: string; readonly number: number } | null;
  readonly backends: readonly Backend[];
  readonly sticky: boolean;
  /** An nft statement to put before the DNAT, with a trailing space. Default: none. */
  readonly mark?: string;
}

const backendMemo = new Memo<readonly EndpointRecord[], readonly Backend[]>();

/** The backends that `endpoints` have on `network`, sorted by task id. */
export function backendsOn(
  network: FamilyNetwork,
  endpoints: readonly EndpointRecord[],
  nodeId: string,
): readonly Backend[] {
  const { family, id } = network;
  return backendMemo.of(endpoints, `${family} ${id} ${nodeId}`, () =>
    findBackends(network, endpoints, nodeId),
  );
}

function findBackends(
  network: FamilyNetwork,
  endpoints: readonly EndpointRecord[],
  nodeId: string,
): Backend[] {
  return endpoints
    .flatMap((endpoint) => {
      const attachment = endpoint.networks.find(({ networkId }) => networkId === network.id);
      const address = attachment === undefined ? '' : network.addressOf(attachment);
      return address === ''
        ? []
        : [{ taskId: endpoint.taskId, nodeId: endpoint.nodeId, address, local: endpoint.nodeId === nodeId }];
    })
    .toSorted((a, b) => (a.taskId < b.taskId ? -1 : 1));
}

/** How long session affinity lasts after a client's last new connection. */
const STICKY_TIMEOUT = '3h';
const STICKY_CLIENTS_MAX = 65_536;

/** The name of a frontend's chain. The prefix `d_` is visible to operators and must stay. */
export function frontendChain(id: string): string {
  return `d_${id.replaceAll(/[^0-9a-zA-Z]/g, '_')}`;
}

export function isFrontendChain(name: string): boolean {
  return name.startsWith('d_');
}

const chainMemo = new Memo<readonly Backend[], NftChain>();

/** The sets and chains of all frontends. */
export function frontendChains(
  frontends: readonly Frontend[],
  family: 'ip' | 'ip6',
): readonly [Iterable<readonly [string, NftSet]>, Iterable<readonly [string, NftChain]>] {
  const sets = new Map<string, NftSet>();
  const chains = new Map<string, NftChain>();
  for (const frontend of frontends) {
    const name = frontendChain(frontend.id);
    if (frontend.backends.length === 0) continue;
    if (!frontend.sticky || frontend.backends.length === 1) {
      const { mark, port } = frontend;
      const rest = `${family} ${mark} ${port?.protocol} ${port?.number}`;
      const chain = (): NftChain => ({
        hook: '',
        rules: [dnatRule(frontend, frontend.backends, family)],
      });
      chains.set(name, chainMemo.of(frontend.backends, rest, chain));
      continue;
    }
    const rules: string[] = [];
    const choices: string[] = [];
    for (const [index, backend] of frontend.backends.entries()) {
      const suffix = backend.port === undefined ? '' : `_${backend.port}`;
      const own = `${name}_${backend.address.replaceAll(/[.:]/g, '_')}${suffix}`;
      const type = family === 'ip' ? 'ipv4_addr' : 'ipv6_addr';
      const options = [
        `type ${type}`,
        `size ${STICKY_CLIENTS_MAX}`,
        'flags dynamic,timeout',
        `timeout ${STICKY_TIMEOUT}`,
      ];
      sets.set(own, { kind: 'set', options, elements: new Map() });
      chains.set(own, {
        hook: '',
        rules: [`update @${own} { ${family} saddr } ${dnatRule(frontend, [backend], family)}`],
      });
      rules.push(`${family} saddr @${own} goto ${own}`);
      choices.push(`${index} : goto ${own}`);
    }
    rules.push(
      `jhash ${family} saddr mod ${frontend.backends.length} seed 0x5d vmap { ${choices.join(', ')} }`,
    );
    chains.set(name, { hook: '', rules });
  }
  return [sets, chains];
}

function dnatRule(frontend: Frontend, backends: readonly Backend[], family: 'ip' | 'ip6'): string {
  const { port, mark = '' } = frontend;
  const protocol = port === null ? '' : `meta l4proto ${port.protocol} `;
  const bare = port === null ? 'dnat to' : `dnat ${family} addr . port to`;
  const backend = ({ address, port: own }: Backend): string =>
    port === null ? address : `${address} . ${own ?? port.number}`;
  const [first] = backends;
  if (backends.length === 1 && first !== undefined) {
    const one =
      port === null
        ? first.address
        : `${family === 'ip' ? first.address : `[${first.address}]`}:${first.port ?? port.number}`;
    return `${mark}${protocol}dnat to ${one}`;
  }
  const choices = backends.map((one, index) => `${index} : ${backend(one)}`).join(', ');
  return `${mark}${protocol}${bare} numgen inc mod ${backends.length} map { ${choices} }`;
}
