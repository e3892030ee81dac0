/**
 * Compares a stack's definition with the cluster to decide what to create, update, keep and prune.
 *
 * - Services are compared in the form that the managers store, with ids instead of names.
 * - An object is removed only if it has the stack's label.
 */
import { isOneOff } from '../../model/stack/one-off.ts';
import { escapeValue } from '../../base/control-characters.ts';
import { deepEqual } from '../../base/deep-equal.ts';
import { SwarmdError } from '../../base/errors.ts';
import { keepScaledReplicas } from '../../model/autoscale.ts';
import { parseIpAddress, parseIpPrefix, prefixContains } from '../../model/network/ip-address.ts';
import { isPredefinedNetwork } from '../../model/network/predefined-networks.ts';
import type { Config, Network, Secret, Service } from '../../model/objects.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import type { ConfigSpec, NetworkSpec, SecretSpec, ServiceSpec } from '../../model/spec.ts';
import type { StackDefinition } from '../../model/stack/definition.ts';
import { isOfProject } from '../../model/stack/project.ts';
import { withoutLateDeletions } from '../../model/stack/sent-files.ts';
import { keepUnmarkedTask } from '../../compat/stacks/translations.ts';
import { keepVolumeLabels, labelWarnings, volumeLabelWarnings } from './fixed-labels.ts';
import { keepEquivalent } from './equivalent.ts';
import { type IdsByName, located, resolveSpec } from './resolve.ts';
import { ordinalProblem } from '../../model/workload/renumbering.ts';
import { keepIgnoredKeys } from '../../compat/stacks/ignored-keys.ts';

/** The problems that one error lists. Looking for more would cost a search for a similar name each. */
const PROBLEMS_MAX = 20;

/** All objects in the cluster, not only the stack's, because names are unique cluster-wide. */
export interface ExistingObjects {
  readonly services: readonly Service[];
  readonly networks: readonly Network[];
  readonly secrets: readonly Secret[];
  readonly configs: readonly Config[];
}

export type ServiceChange =
  | { readonly kind: 'create'; readonly spec: ServiceSpec }
  | { readonly kind: 'update'; readonly spec: ServiceSpec; readonly existing: Service }
  | { readonly kind: 'unchanged'; readonly spec: ServiceSpec; readonly existing: Service };

/** Objects to create before the services, and reasons why the stack cannot be deployed. */
export interface Prerequisites {
  readonly networks: readonly NetworkSpec[];
  readonly secrets: readonly SecretSpec[];
  readonly configs: readonly ConfigSpec[];
  readonly problems: readonly string[];
  /** Warnings about differences that are ignored because the object is immutable. */
  readonly notes: readonly string[];
}

/** Networks, secrets and configs the definition needs and the cluster lacks. */
export function planPrerequisites(definition: StackDefinition, existing: ExistingObjects): Prerequisites {
  const problems: string[] = [];
  const notes: string[] = [];
  for (const kind of ['networks', 'secrets', 'configs'] as const) {
    const names = new Set(existing[kind].map((object) => object.spec.name));
    for (const name of definition.external[kind]) {
      if (names.has(name)) continue;
      const one = ({ networks: 'network', secrets: 'secret', configs: 'config' } as const)[kind];
      const file = kind === 'networks' ? '' : ' FILE';
      const missing =
        kind === 'networks'
          ? `network "${name}" is declared as external, but could not be found`
          : `${one} not found: ${name} is declared as external`;
      problems.push(
        located(definition, one, name, `${missing}; create it first: swarmd ${one} create ${name}${file}`),
      );
    }
  }
  const byName = new Map(existing.networks.map((network) => [network.spec.name, network]));
  const networks = definition.networks.filter((spec) => {
    const found = byName.get(spec.name);
    if (found === undefined) return true;
    if (isPredefinedNetwork(found.spec, spec)) return false;
    if (found.spec.labels[STACK_LABEL] !== definition.name) {
      problems.push(
        located(
          definition,
          'network',
          spec.name,
          `network with name ${spec.name} already exists but does not belong to this stack; declare it \`external: true\``,
        ),
      );
    } else if (!sameNetwork(found.spec, spec)) {
      const address = isOfProject(spec) ? addressOutside(found, definition.services) : undefined;
      if (address !== undefined) {
        const problem = `network ${spec.name} exists with a subnet that lacks the fixed address ${address}, and cannot be changed; give it another name. Running "swarmd down" first also works, but anonymous volumes then start empty`;
        problems.push(located(definition, 'network', spec.name, problem));
      }
      notes.push(
        `network ${spec.name} has different options than in the file; to apply them, give it another name${spec.subnet ? ' and subnet' : ''} in the file`,
      );
    } else notes.push(...labelWarnings(`network ${spec.name}`, found.spec.labels, spec.labels));
    return false;
  });
  notes.push(...volumeLabelWarnings(definition.services, existing.services));
  // Their content was compared when their versions were chosen.
  const isNew = (objects: readonly (Secret | Config)[]): ((spec: SecretSpec | ConfigSpec) => boolean) => {
    const names = new Set(objects.map(({ spec }) => spec.name));
    return ({ name }) => !names.has(name);
  };
  const secrets = definition.secrets.filter(isNew(existing.secrets));
  const configs = definition.configs.filter(isNew(existing.configs));
  return { networks, secrets, configs, problems, notes };
}

/** A fixed address that no task could get, after the task that it replaces has stopped. */
function addressOutside(
  { spec, subnet, subnet6 = '' }: Network,
  services: readonly ServiceSpec[],
): string | undefined {
  if (subnet === '') return undefined;
  const prefixes = [subnet, subnet6].flatMap((text) => parseIpPrefix(text) ?? []);
  return services
    .flatMap(({ task }) => task.networks.filter(({ target }) => target === spec.name))
    .flatMap(({ ipv4Address = '', ipv6Address = '' }) => [ipv4Address, ipv6Address])
    .find((text) => {
      const address = parseIpAddress(text);
      return address !== null && !prefixes.some((prefix) => prefixContains(prefix, address));
    });
}

function sameNetwork(found: NetworkSpec, desired: NetworkSpec): boolean {
  const shape = (spec: NetworkSpec): unknown => ({
    ...spec,
    labels: {},
    dockerEcho: undefined,
    subnet: desired.subnet && spec.subnet,
    // It counts only when the network is created.
    subnetSize: undefined,
  });
  return deepEqual(shape(found), shape(desired));
}

/** The action for each service of the definition, and `problems` such as missing references or name conflicts. */
export function planServices(
  definition: StackDefinition,
  existing: readonly Service[],
  ids: IdsByName,
  rescaled?: ReadonlySet<string>,
): { readonly changes: readonly ServiceChange[]; readonly problems: readonly string[] } {
  const changes: ServiceChange[] = [];
  const problems: string[] = [];
  const byName = new Map(existing.filter((one) => !one.pendingDelete).map((one) => [one.spec.name, one]));
  for (const named of definition.services) {
    if (problems.length > PROBLEMS_MAX) break;
    const report = (problem: string): void => {
      problems.push(located(definition, 'service', named.name, problem));
    };
    const resolved = resolveSpec(named, ids);
    if (!resolved.ok) {
      report(resolved.reason);
      continue;
    }
    const found = byName.get(named.name);
    if (found === undefined) {
      changes.push({ kind: 'create', spec: resolved.value });
      continue;
    }
    if (found.spec.labels[STACK_LABEL] !== definition.name) {
      report(`service ${named.name} already exists but does not belong to this stack; rename one of them`);
      continue;
    }
    const [was, is] = [found.spec, named].map(({ selector, mode }) => (selector ? 'selector' : mode.kind));
    if (was !== is) {
      report(
        `service mode change is not allowed: the mode of service ${named.name} cannot change from ${was} to ${is}; remove it first: swarmd service rm ${named.name}`,
      );
      continue;
    }
    const renumbering = ordinalProblem(found.spec, named);
    if (renumbering !== null) report(renumbering);
    // Keep the force-update counter: a deployment neither resets nor increments it.
    const task = { ...resolved.value.task, forceUpdate: found.spec.task.forceUpdate };
    // Keep the fields stored for Docker clients, so that they do not count as a change.
    const { dockerEcho } = found.spec;
    const echo = dockerEcho === undefined ? {} : { dockerEcho };
    const known = keepIgnoredKeys(keepUnmarkedTask({ ...resolved.value, task, ...echo }, found.spec), found);
    const stated = keepEquivalent(keepVolumeLabels(known, found.spec), found.spec);
    const scaled = rescaled?.has(named.name) === true ? stated : keepScaledReplicas(stated, found.spec);
    const spec = withoutLateDeletions(scaled, found.spec);
    changes.push({ kind: deepEqual(spec, found.spec) ? 'unchanged' : 'update', spec, existing: found });
  }
  return { changes, problems };
}

/** Services of the stack that the definition no longer has, not even as disabled. Frameworks' tasks and one-offs stay. */
export function servicesToPrune(definition: StackDefinition, existing: readonly Service[]): Service[] {
  const names = new Set([
    ...definition.services.map((spec) => spec.name),
    ...(definition.disabledServices ?? []),
  ]);
  return existing.filter(
    (service) =>
      service.spec.labels[STACK_LABEL] === definition.name &&
      !names.has(service.spec.name) &&
      service.launch === undefined &&
      !isOneOff(service.spec) &&
      !service.pendingDelete,
  );
}

/** The error for a definition that cannot be deployed. */
export function undeployable(stack: string, problems: readonly string[]): SwarmdError {
  const lines = problems.slice(0, PROBLEMS_MAX).map(escapeValue);
  if (problems.length > PROBLEMS_MAX) lines.push('and more');
  const list = lines.length === 1 ? ` ${lines[0]}` : `\n  ${lines.join('\n  ')}`;
  return new SwarmdError('FAILED_PRECONDITION', `stack ${stack} cannot be deployed:${list}`, {
    details: { problems: problems.length },
  });
}
