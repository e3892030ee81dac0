/** Flags and files can store the same service differently: in another order, or with an empty list for an absent one. */
import { deepEqual } from '../../base/deep-equal.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import { mapContainers } from '../../model/pod.ts';
import type { ContainerSpec, ServiceSpec } from '../../model/spec.ts';

/** `spec` with the stored form of its task and ports where they mean the same, so that no task is replaced for it. */
export function keepEquivalent(spec: ServiceSpec, stored: ServiceSpec): ServiceSpec {
  const [is, was] = [normalForm(spec), normalForm(stored)];
  const { placement } = spec.task;
  return {
    ...spec,
    ...(deepEqual(is.task, { ...was.task, placement }) && { task: { ...stored.task, placement } }),
    ...(deepEqual(is.endpoint, was.endpoint) && { endpoint: stored.endpoint }),
  };
}

/** For comparisons only. */
export function normalForm(spec: ServiceSpec): ServiceSpec {
  const { name, labels, task, endpoint } = spec;
  const { limits, reservations } = task.resources;
  // A stack's service has its short name on every network, also without the alias. Discovery variables need a selector's.
  const networks = sortedBy(task.networks, ({ target }) => target).map((network) => ({
    ...network,
    aliases: network.aliases.filter(
      (alias) => spec.selector !== undefined || `${labels[STACK_LABEL]}_${alias}` !== name,
    ),
  }));
  // Such tasks get their first port as `PORT`.
  const isOrdered = task.runtime === 'process' || endpoint.ports.some(({ dynamic }) => dynamic);
  const ports = endpoint.ports.toSorted((a, b) => (isOrdered ? 0 : a.publishedPort - b.publishedPort));
  const resources = {
    limits: { nanoCpus: 0, memoryBytes: 0, ...limits, pids: Math.max(limits?.pids ?? 0, 0) },
    reservations: { generic: {}, ...reservations },
  };
  return {
    ...spec,
    task: { ...mapContainers(task, normalContainer), networks, resources },
    endpoint: { ...endpoint, ports },
  };
}

/** Not `command`: an empty one clears the image's entrypoint. */
const EMPTY = {
  readOnly: false,
  tty: false,
  args: [],
  groups: [],
  hosts: [],
  capabilityAdd: [],
  capabilityDrop: [],
  sysctls: {},
  dns: { nameservers: [], search: [], options: [] },
};

function normalContainer(container: ContainerSpec): ContainerSpec {
  return {
    ...EMPTY,
    ...container,
    ulimits: sortedBy(container.ulimits ?? [], ({ name }) => name),
    // A variable that is expanded can refer to earlier ones.
    ...(container.expandVariables !== true && {
      env: sortedBy(container.env, (line) => line.split('=', 1)[0] ?? ''),
      secrets: sortedBy(container.secrets, ({ file }) => file.name),
      configs: sortedBy(container.configs, ({ file }) => file.name),
    }),
  };
}

/** Stable, so the last of a name still wins. */
function sortedBy<T>(items: readonly T[], keyOf: (item: T) => string): T[] {
  return items.toSorted((a, b) => Number(keyOf(a) > keyOf(b)) - Number(keyOf(a) < keyOf(b)));
}
