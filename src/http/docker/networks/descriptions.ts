/**
 * Presents cluster networks in the engine's descriptions of containers. The engine knows only their carriers.
 *
 * Invariants:
 * - A description has what the client asked for, so that sending it back creates the same container.
 * - No request fails because the managers do not respond.
 */
import { tryParseJson } from '../../../base/json.ts';
import { aliasesIn, NDOTS_LABEL } from '../../../model/attached-container.ts';
import {
  INGRESS_ENGINE_PREFIX,
  NETWORK_LABEL,
  parseEngineName,
} from '../../../model/network/engine-names.ts';
import type { NodeNetworks } from '../../../model/network/node-networks.ts';
import { DEFAULT_BRIDGE } from '../../../model/network/predefined-networks.ts';
import type { ContainerRecord } from '../../../model/session/messages.ts';
import { TASK_LABEL } from '../../../model/slots/kept-container.ts';
import { parseExactly } from '../exact-json.ts';
import { parseFilters } from '../filters.ts';
import { type Carrier, type CarrierContext, isNamedBy, listCarriers } from './lookup.ts';

/** On a container that was created on a cluster network: its {@link Requested}, as JSON. */
export const REQUESTED_LABEL = 'swarmd.requested';

/** The client's settings that swarmd replaced, and the gateway that it put before the name servers. */
export interface Requested {
  readonly gateway: string;
  readonly NetworkMode: string;
  readonly DnsOptions: readonly string[] | null;
}

export interface HostConfig {
  NetworkMode?: string;
  Links?: readonly string[] | null;
  Dns?: readonly string[] | null;
  DnsOptions?: readonly string[] | null;
}

export interface Endpoint {
  readonly NetworkID?: string;
  readonly IPAMConfig?: {
    readonly IPv4Address?: string;
    readonly IPv6Address?: string;
    readonly LinkLocalIPs?: readonly string[] | null;
  } | null;
  readonly Links?: readonly string[] | null;
  readonly DriverOpts?: Readonly<Record<string, string>> | null;
  readonly GwPriority?: number;
  readonly MacAddress?: string;
  readonly Aliases?: readonly string[] | null;
  readonly DNSNames?: readonly string[] | null;
}

/** A container as the engine lists it, or as it inspects it. */
export interface Container {
  readonly Id: string;
  readonly Labels?: Record<string, string> | null;
  readonly Config?: { readonly Hostname?: string; readonly Labels?: Record<string, string> | null };
  readonly HostConfig?: HostConfig;
  readonly NetworkSettings?: { Networks?: Readonly<Record<string, Endpoint>> | null };
}

export function isDefaultMode(mode: string): boolean {
  return ['', 'default', DEFAULT_BRIDGE].includes(mode);
}

export function recordOf(node: NodeNetworks, networkId: string, id: string): ContainerRecord | undefined {
  return node.networks.get(networkId)?.containers?.find(({ container }) => container === id);
}

/** Null also if the label is not the container's own: `docker commit` copies labels into an image. */
export function requestedOf({ Config, Labels, HostConfig: host }: Container): Requested | null {
  const found = tryParseJson((Config?.Labels ?? Labels)?.[REQUESTED_LABEL] ?? 'null') as Requested | null;
  if (typeof found?.gateway !== 'string') return null;
  return Config === undefined || host?.Dns?.[0] === found.gateway ? found : null;
}

/** Edits every container in a response. Compose recreates one whose network ids are not those of `/networks`. */
export async function withClusterNetworks(context: CarrierContext, json: string): Promise<string> {
  if (!/"0?sw-/.test(json) && !json.includes(REQUESTED_LABEL)) return json;
  const carriers = new Map((await listCarriers(context)).map((one) => [one.engineName, one]));
  const node = context.node();
  const parsed = parseExactly(json, (object) => {
    if ('Id' in object && typeof (object as Container).NetworkSettings === 'object')
      present(object as Container, carriers, node);
  });
  return JSON.stringify(parsed) + (json.endsWith('\n') ? '\n' : '');
}

function isIngress(engineName: string): boolean {
  return engineName.startsWith(INGRESS_ENGINE_PREFIX);
}

function present(container: Container, carriers: ReadonlyMap<string, Carrier>, node: NodeNetworks): void {
  const { HostConfig: host = {}, NetworkSettings: settings } = container;
  const labels = container.Config?.Labels ?? container.Labels ?? {};
  // The container of an ended task outlives its carriers.
  const carrierOf = (name: string): Omit<Carrier, 'engineName'> | null =>
    carriers.get(name) ?? (TASK_LABEL in labels ? parseEngineName(name) : null);
  const main = carrierOf(labels[NETWORK_LABEL] ?? '');
  if (main !== null) labels[NETWORK_LABEL] = main.name;
  const endpoints = Object.entries(settings?.Networks ?? {});
  if (settings?.Networks)
    settings.Networks = Object.fromEntries(
      endpoints.map(([name, endpoint]) => {
        const carrier = carrierOf(name);
        if (carrier === null) return [name, endpoint];
        const record = recordOf(node, carrier.id, container.Id);
        // A task's links only hide names on the ingress network.
        const own = isIngress(name) ? { Links: null } : record && attached(container, record, endpoint);
        return [carrier.name, { ...endpoint, NetworkID: carrier.id, ...own }];
      }),
    );
  const requested = requestedOf(container);
  const [server = '', ...nameservers] = host.Dns ?? [];
  // Tasks, and containers from before 0.4.0, have the gateway without the label.
  const home = endpoints.map(([name]) => carrierOf(name)).find((one) => one?.gateways?.includes(server));
  if (host.Dns && (requested ?? home)) host.Dns = nameservers;
  const { NetworkMode: first = '' } = host;
  // Tools look for the container's address on this network, and cannot reach the one on the ingress network.
  const mode = isIngress(first) ? (endpoints.find(([name]) => !isIngress(name))?.[0] ?? first) : first;
  host.NetworkMode &&=
    (isDefaultMode(mode) ? (requested?.NetworkMode ?? home?.name) : carrierOf(mode)?.name) ?? mode;
  if (requested === null) return;
  host.DnsOptions &&= requested.DnsOptions;
  delete labels[REQUESTED_LABEL];
  delete labels[NDOTS_LABEL];
}

/** The engine has no aliases, and takes every address for a fixed one, which a copy could not have too. */
function attached(
  { Config }: Container,
  { asked, names = [] }: ContainerRecord,
  { DNSNames }: Endpoint,
): Endpoint {
  const Aliases = Config === undefined ? [] : aliasesIn(names, Config.Hostname);
  return {
    IPAMConfig: asked === undefined ? {} : { IPv4Address: asked },
    ...(Aliases.length > 0 && { Aliases }),
    ...(DNSNames && { DNSNames: [...new Set([...DNSNames, ...Aliases])] }),
  };
}

/** The URL of a list of containers, with the carriers of the networks that its filter `network` names. */
export async function withCarrierFilter(context: CarrierContext, url: string): Promise<string> {
  const { pathname, searchParams } = new URL(url, 'http://docker');
  const text = searchParams.get('filters') ?? '';
  const filters = Object.fromEntries(text.includes('"network"') ? parseFilters(text) : []);
  const refs = filters['network'];
  if (refs === undefined) return url;
  const carriers = (await listCarriers(context)).filter((one) => refs.some((ref) => isNamedBy(one, ref)));
  const network = [...new Set([...refs, ...carriers.map(({ engineName }) => engineName)])];
  searchParams.set('filters', JSON.stringify({ ...filters, network }));
  return `${pathname}?${searchParams.toString()}`;
}
