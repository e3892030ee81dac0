/** Reads the ports of apps and pods, and gives them their specs and variables. */
import type { PortConfig } from '../../../model/spec.ts';
import type { Field } from '../field.ts';
import type { Networking } from './networks.ts';
import { filled } from './values.ts';
import { compact } from '../../../base/compact.ts';

type Protocol = 'tcp' | 'udp';

/** A port as it is written. */
interface Request {
  readonly field: Field;
  readonly name: string | undefined;
  readonly protocols: readonly Protocol[];
  readonly labels: Field | undefined;
  /** The number in `PORT_80`; 0 if there is none. */
  readonly declared: number;
  /** Where the task listens; 0: at a port that the node chooses. */
  readonly listensAt: number;
  /** 0: the node chooses; null: none. */
  readonly hostPort: number | null;
  /** The port of the load balancer; 0 if the file names none. */
  readonly servicePort: number;
}

export interface Port extends Request {
  /** Identifies the port in the spec. */
  readonly target: number;
}

/** Dynamic ports are identified by numbers from here on, which few programs listen at. */
const DYNAMIC_TARGET_FIRST = 61_000;

export const PORTS_MAX = 1_000;

function portNumber(field: Field | undefined): number | undefined {
  return field?.integer(0, 65_535);
}

/** Pods also name application protocols, such as `http`. */
function protocolsOf(owner: Field): Protocol[] {
  const field = filled(owner, 'protocol');
  const names = field?.node.kind === 'sequence' ? field.texts() : (field?.text().split(',') ?? []);
  const protocols = names.map((name) => (name.trim().toLowerCase() === 'udp' ? 'udp' : 'tcp'));
  return protocols.length === 0 ? ['tcp'] : [...new Set(protocols)];
}

function describe(field: Field): Pick<Request, 'field' | 'name' | 'protocols' | 'labels'> {
  if (field.node.kind === 'scalar') return { field, name: undefined, protocols: ['tcp'], labels: undefined };
  field.get('networkNames')?.accept();
  const name = filled(field, 'name')?.text();
  return { field, name, protocols: protocolsOf(field), labels: field.get('labels') };
}

function withTargets(requests: readonly Request[]): Port[] {
  const surplus = requests[PORTS_MAX];
  if (surplus !== undefined) throw surplus.field.error(`a task has at most ${PORTS_MAX} ports`);
  const taken = new Set(requests.map(({ listensAt }) => listensAt));
  let next = DYNAMIC_TARGET_FIRST;
  return requests.map((request) => {
    if (request.listensAt !== 0) return { ...request, target: request.listensAt };
    while (taken.has(next)) next++;
    return { ...request, target: next++ };
  });
}

function readDefinition(field: Field, isRequired: boolean): Request {
  const port = portNumber(field.node.kind === 'scalar' ? field : field.get('port')) ?? 0;
  const hostPort = isRequired ? port : 0;
  return { ...describe(field), declared: port, listensAt: hostPort, hostPort, servicePort: port };
}

function readMapping(field: Field, mode: Networking['mode']): Request {
  const declared = portNumber(field.get('containerPort') ?? field.get('number')) ?? 0;
  const needsHostPort = mode !== 'container' || declared === 0;
  const hostPort = portNumber(field.get('hostPort')) ?? (needsHostPort ? 0 : null);
  const servicePort = portNumber(field.get('servicePort')) ?? 0;
  return { ...describe(field), declared, listensAt: declared || (hostPort ?? 0), hostPort, servicePort };
}

function defaultPort(field: Field): Request {
  const numbers = { declared: 0, listensAt: 0, hostPort: 0, servicePort: 0 };
  return { field, name: 'default', protocols: ['tcp'], labels: undefined, ...numbers };
}

export function readAppPorts(app: Field, { mode }: Networking): Port[] {
  const isRequired = app.get('requirePorts')?.boolean() ?? false;
  const definitions = [app.get('portDefinitions'), app.get('ports')];
  const mappings = [
    app.get('container', 'portMappings'),
    app.get('container', 'docker', 'portMappings'),
    app.get('ipAddress', 'discovery', 'ports'),
  ];
  const [own, other] = mode === 'host' ? [definitions, mappings] : [mappings, definitions];
  const list = own.find((one) => one !== undefined && one.items().length > 0) ?? own.find(Boolean);
  // Exports repeat the ports under the older keys, and list service ports as definitions.
  for (const field of [...own, ...other]) if (field !== list) field?.accept();
  if (mode === 'host') {
    const unused = mappings.find((one) => one !== undefined && one.items().length > 0);
    unused?.ignore('on the host network there is nothing to map; Marathon ignores it too');
  }
  if (mode === 'none') {
    list?.ignore('the task has no network');
    return [];
  }
  if (list === undefined) return mode === 'container' ? [] : withTargets([defaultPort(app)]);
  return withTargets(
    list
      .items()
      .map((item) => (mode === 'host' ? readDefinition(item, isRequired) : readMapping(item, mode))),
  );
}

export function readEndpoints(containers: readonly Field[], { mode }: Networking): Port[] {
  const requests = containers.flatMap((one) => one.list('endpoints')).map((one) => readMapping(one, mode));
  return withTargets(
    mode === 'host'
      ? requests.map((one) => ({ ...one, declared: 0, listensAt: one.hostPort ?? 0 }))
      : requests,
  );
}

/** The ports that the task has on its node. */
export function hostPortConfigs(ports: readonly Port[]): PortConfig[] {
  return ports.flatMap(({ name, protocols, target, listensAt, hostPort }) =>
    hostPort === null
      ? []
      : protocols.map((protocol) =>
          compact({
            name,
            protocol,
            targetPort: target,
            publishedPort: hostPort,
            publishMode: 'host' as const,
            dynamic: listensAt === 0 ? true : undefined,
          }),
        ),
  );
}

/** The host port if there is one, else the container port, as a template. */
function numberOf({ hostPort, target, protocols }: Port): string {
  if (hostPort !== 0) return String(hostPort ?? target);
  return protocols.includes('tcp') ? `{{port ${target}}}` : `{{port ${target} "udp"}}`;
}

export function variableName(text: string): string {
  return text.toUpperCase().replace(/[^A-Z\d_]+/g, '_');
}

export function appPortVariables(ports: readonly Port[]): Map<string, string> {
  const variables = new Map<string, string>();
  for (const [index, port] of ports.entries()) {
    variables.set(`PORT${index}`, numberOf(port));
    if (port.declared !== 0) variables.set(`PORT_${port.declared}`, numberOf(port));
    if (port.name !== undefined) variables.set(`PORT_${variableName(port.name)}`, numberOf(port));
  }
  const all = ports.map(numberOf);
  if (all[0] !== undefined) variables.set('PORT', all[0]).set('PORTS', all.join(','));
  return variables;
}

export function endpointVariables(ports: readonly Port[]): Map<string, string> {
  const variables = new Map<string, string>();
  for (const port of ports) {
    const name = variableName(port.field.required('name').text());
    variables.set(`ENDPOINT_${name}`, port.declared === 0 ? numberOf(port) : String(port.declared));
    if (port.hostPort !== null) variables.set(`EP_HOST_${name}`, numberOf(port));
    if (port.declared !== 0) variables.set(`EP_CONTAINER_${name}`, String(port.declared));
  }
  return variables;
}
