/** The variables that give a task the addresses of selector services, with the names that Kubernetes uses. */
import { SwarmdError } from '../../../base/errors.ts';
import { hostAndPort } from '../../../model/network/port-addresses.ts';
import { STACK_LABEL, type Task } from '../../../model/objects.ts';
import type { ServiceRecord } from '../../../model/session/messages.ts';
import type { AssignmentTables } from '../assignments.ts';

/** The variables of one service. */
export type ServiceVariables = ReadonlyMap<string, string>;

/**
 * The variables of each selector service of the task's stack that has a virtual IP on its networks.
 * Throws UNAVAILABLE while one of those may still be missing.
 */
export function discoveredServices(
  task: Task,
  tables: Pick<AssignmentTables, 'task' | 'service' | 'network'>,
): readonly ServiceVariables[] {
  if (task.spec.discoveryVariables !== true) return [];
  // After a restart of the daemon, the stored records may be out of date.
  if (!tables.task.has(task.id)) throw awaiting('the list of services');
  const stack = task.serviceAnnotations.labels[STACK_LABEL] ?? '';
  const domain = task.spec.container.dns?.search[0];
  const networks = task.networks.filter(({ networkId }) => {
    const network = tables.network.get(networkId);
    return network !== undefined && network.driver === undefined && !network.ingress;
  });
  const services = [...tables.service.values()]
    // A neighbour on a shared network must not set this task's variables.
    .filter((one) => one.selector !== undefined && one.mode === 'vip' && one.stack === stack)
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const found = new Map<string, ServiceVariables>();
  for (const service of services) {
    for (const { networkId } of networks) {
      const aliases = service.selector?.networks.find((one) => one.networkId === networkId)?.aliases;
      const name = aliases === undefined ? null : nameOf(service, aliases, domain);
      if (name === null || found.has(name)) continue;
      const address = service.virtualIps.find((one) => one.networkId === networkId)?.address.split('/')[0];
      if (!address) throw awaiting(`the virtual IP of ${service.name}`);
      found.set(name, variablesOf(name, address, service));
      break;
    }
  }
  return [...found.values()];
}

function awaiting(what: string): SwarmdError {
  return new SwarmdError('UNAVAILABLE', `${what} has not come from the managers yet`, {
    details: { waits: true },
  });
}

const variableName = (name: string): string => name.toUpperCase().replace(/[^A-Z0-9]/g, '_');

/** The prefix of a service's variables; null if its qualified aliases are all outside the task's domain. */
function nameOf(
  { name, stack }: ServiceRecord,
  aliases: readonly string[],
  domain: string | undefined,
): string | null {
  const qualified = aliases.filter((alias) => alias.includes('.'));
  const isInDomain = (alias: string): boolean =>
    alias.slice(alias.indexOf('.') + 1).toLowerCase() === domain?.replace(/\.$/, '').toLowerCase();
  const short = stack !== '' && name.startsWith(`${stack}_`) ? name.slice(stack.length + 1) : name;
  const chosen =
    domain === undefined || qualified.length === 0 ? (aliases[0] ?? short) : qualified.find(isInDomain);
  return chosen === undefined ? null : variableName(chosen.split('.', 1)[0] ?? '');
}

function variablesOf(name: string, address: string, { selector }: ServiceRecord): ServiceVariables {
  const variables = new Map([[`${name}_SERVICE_HOST`, address]]);
  for (const [index, { name: portName, protocol, port }] of (selector?.ports ?? []).entries()) {
    const url = `${protocol}://${hostAndPort(address, port)}`;
    if (index === 0) variables.set(`${name}_SERVICE_PORT`, String(port)).set(`${name}_PORT`, url);
    if (portName !== undefined) variables.set(`${name}_SERVICE_PORT_${variableName(portName)}`, String(port));
    const link = `${name}_PORT_${port}_${protocol.toUpperCase()}`;
    variables
      .set(link, url)
      .set(`${link}_PROTO`, protocol)
      .set(`${link}_PORT`, String(port))
      .set(`${link}_ADDR`, address);
  }
  return variables;
}
