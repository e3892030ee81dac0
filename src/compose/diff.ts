/**
 * Compares a stack's plan with the cluster to decide what to create, update, keep and prune.
 *
 * - Services are compared in the form that the managers store, with ids instead of names.
 * - An object is removed only if it has the stack's label.
 */
import { keepScaledReplicas } from '../model/autoscale.ts';
import { isPredefinedNetwork } from '../model/network/predefined-networks.ts';
import type { Config, Network, Secret, Service } from '../model/objects.ts';
import { STACK_LABEL } from '../model/objects.ts';
import type { ConfigSpec, NetworkSpec, SecretSpec, ServiceSpec } from '../model/spec.ts';
import { resolveSpec, type IdsByName } from './resolve.ts';
import type { StackPlan } from './load-stack.ts';
import { STACK_IMAGE_LABEL } from './service/service.ts';
import { keyOf } from './field-names.ts';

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

/** Networks, secrets and configs the plan needs and the cluster lacks. */
export function planPrerequisites(plan: StackPlan, existing: ExistingObjects): Prerequisites {
  const problems: string[] = [];
  const notes: string[] = [];
  for (const kind of ['networks', 'secrets', 'configs'] as const) {
    const names = new Set(existing[kind].map((object) => object.spec.name));
    for (const name of plan.external[kind]) {
      if (names.has(name)) continue;
      const one = kind.slice(0, -1);
      const file = kind === 'networks' ? '' : ' FILE';
      const missing =
        kind === 'networks'
          ? `network "${name}" is declared as external, but could not be found`
          : `${one} not found: ${name} is declared as external`;
      problems.push(`${missing}; create it first: swarmd ${one} create ${name}${file}`);
    }
  }
  const networks = plan.networks.filter((spec) => {
    const found = existing.networks.find((network) => network.spec.name === spec.name);
    if (found === undefined) return true;
    if (isPredefinedNetwork(found.spec, spec)) return false;
    if (found.spec.labels[STACK_LABEL] !== plan.name) {
      problems.push(
        `network with name ${spec.name} already exists but does not belong to this stack; declare it \`external: true\``,
      );
    } else if (!sameNetwork(found.spec, spec)) {
      notes.push(
        `network ${spec.name} has different options than in the file; remove the stack and deploy it again to change them`,
      );
    }
    return false;
  });
  // Listings omit the data, so only names are compared here; the managers compare content.
  const isNew = (objects: readonly (Secret | Config)[]): ((spec: SecretSpec | ConfigSpec) => boolean) => {
    const names = new Set(objects.map(({ spec }) => spec.name));
    return ({ name }) => !names.has(name);
  };
  const secrets = plan.secrets.filter(isNew(existing.secrets));
  const configs = plan.configs.filter(isNew(existing.configs));
  return { networks, secrets, configs, problems, notes };
}

/** The error for a secret or config that exists with different content; suggests an unused name. */
export function contentChanged(
  plan: StackPlan,
  kind: 'secrets' | 'configs',
  name: string,
  existing: readonly (Secret | Config)[],
): string {
  const one = kind.slice(0, -1);
  const taken = new Set(existing.map((object) => object.spec.name));
  const [, stem = name, digits] = /^(.*?)(\d+)$/.exec(name) ?? [];
  let next = digits === undefined ? 2 : Number(digits) + 1;
  const free = (): string => `${stem}${digits === undefined ? '_' : ''}${next}`;
  while (taken.has(free())) next++;
  return `${plan.declaredAt[kind].get(name)}: ${one} ${name} exists with different content, and ${kind} are immutable; choose a new name here, such as \`name: ${free()}\``;
}

function sameNetwork(found: NetworkSpec, desired: NetworkSpec): boolean {
  const shape = (spec: NetworkSpec): unknown => ({
    ...spec,
    labels: {},
    dockerEcho: undefined,
    subnet: desired.subnet && spec.subnet,
  });
  return sameValue(shape(found), shape(desired));
}

/** The action for each service of the plan, and `problems` such as missing references or name conflicts. */
export function planServices(
  plan: StackPlan,
  existing: readonly Service[],
  ids: IdsByName,
): { readonly changes: readonly ServiceChange[]; readonly problems: readonly string[] } {
  const changes: ServiceChange[] = [];
  const problems: string[] = [];
  for (const named of plan.services) {
    const resolved = resolveSpec(named, ids);
    if (!resolved.ok) {
      problems.push(resolved.reason);
      continue;
    }
    const found = existing.find((service) => service.spec.name === named.name && !service.pendingDelete);
    if (found === undefined) {
      changes.push({ kind: 'create', spec: resolved.value });
      continue;
    }
    if (found.spec.labels[STACK_LABEL] !== plan.name) {
      problems.push(
        `service ${named.name} already exists but does not belong to this stack; rename one of them`,
      );
      continue;
    }
    const [was, is] = [found.spec.mode.kind, named.mode.kind];
    if (was !== is) {
      problems.push(
        `service mode change is not allowed: the mode of service ${named.name} cannot change from ${was} to ${is}; remove it first: swarmd service rm ${named.name}`,
      );
      continue;
    }
    // Keep the force-update counter: a deployment neither resets nor increments it.
    const task = { ...resolved.value.task, forceUpdate: found.spec.task.forceUpdate };
    // Keep the fields stored for Docker clients, so that they do not count as a change.
    const { dockerEcho } = found.spec;
    const echo = dockerEcho === undefined ? {} : { dockerEcho };
    const spec = keepScaledReplicas({ ...resolved.value, task, ...echo }, found.spec);
    changes.push({ kind: sameValue(spec, found.spec) ? 'unchanged' : 'update', spec, existing: found });
  }
  return { changes, problems };
}

/** The compose keys whose settings differ between two specs. Values are never returned: they may be secret. */
export function changedKeys(before: ServiceSpec, after: ServiceSpec): readonly string[] {
  // This label only repeats the image.
  const paths = differences(before, after, '').filter((path) => path !== `labels.${STACK_IMAGE_LABEL}`);
  return [...new Set(paths.map(keyOf))].toSorted();
}

/** The paths at which two values differ, descending while both are objects. */
function differences(a: unknown, b: unknown, path: string): string[] {
  if (sameValue(a, b)) return [];
  if (!isObject(a) || !isObject(b)) return [path];
  const [left, right] = [entriesOf(a), entriesOf(b)];
  return [...new Set([...left.keys(), ...right.keys()])].flatMap((key) =>
    differences(left.get(key), right.get(key), path === '' ? key : `${path}.${key}`),
  );
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Services of the stack that the plan no longer has. */
export function servicesToPrune(plan: StackPlan, existing: readonly Service[]): Service[] {
  const names = new Set(plan.services.map((spec) => spec.name));
  return existing.filter(
    (service) =>
      service.spec.labels[STACK_LABEL] === plan.name &&
      !names.has(service.spec.name) &&
      !service.pendingDelete,
  );
}

/** Deep equality of JSON values, ignoring key order and undefined members. */
export function sameValue(a: unknown, b: unknown): boolean {
  if (a === b) return true;
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null) return false;
  if (Array.isArray(a) !== Array.isArray(b)) return false;
  const left = entriesOf(a);
  const right = entriesOf(b);
  if (left.size !== right.size) return false;
  for (const [key, value] of left) if (!right.has(key) || !sameValue(value, right.get(key))) return false;
  return true;
}

function entriesOf(value: object): Map<string, unknown> {
  return new Map(Object.entries(value).filter(([, member]) => member !== undefined));
}
