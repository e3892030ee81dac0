/** Fits a project to the nodes and deployments of earlier versions, and says what differs meanwhile. */
import { deepEqual } from '../../base/deep-equal.ts';
import { supports } from '../../base/feature-level.ts';
import { EXPOSE_LABEL } from '../../model/network/expose.ts';
import { containersOf, mapContainers } from '../../model/pod.ts';
import { hasShortOptions, withoutShortOptions } from '../../model/workload/mount-options.ts';
import { hasDefaultRestart } from '../../model/workload/one-shot.ts';
import type { ContainerSpec, ServiceSpec, TaskSpec } from '../../model/spec.ts';
import { hasHookCommands, withoutHookCommands } from '../../model/workload/hook-commands.ts';
import type { Network } from '../../model/objects.ts';
import type { StackDefinition } from '../../model/stack/definition.ts';
import { isUpgradedTo, predatesProjects } from '../../model/stack/project.ts';
import { isLive } from '../../model/task-state.ts';
import { keepBridges } from '../../stacks/plan/project/bridges.ts';
import type { ProjectFacts } from '../../stacks/plan/project/members.ts';

interface VersionFacts extends ProjectFacts {
  readonly level: number;
  /** Those of the stack. */
  readonly networks: readonly Network[];
}

/** The plan without the corrections that would take a service from its data, or leave it without a network. */
export function fitEarlierVersions<T extends Pick<StackDefinition, 'services' | 'networks'>>(
  plan: T,
  facts: VersionFacts,
): { readonly plan: T; readonly warnings: readonly string[] } {
  const { services, warnings } = fitHookCommands(
    plan.services.map((spec) => fitDomainname(spec, facts)),
    facts,
  );
  const rest = fitBeforeProjects({ ...plan, services }, facts);
  return { plan: rest.plan, warnings: [...rest.warnings, ...warnings] };
}

function fitBeforeProjects<T extends Pick<StackDefinition, 'services' | 'networks'>>(
  plan: T,
  facts: VersionFacts,
): { readonly plan: T; readonly warnings: readonly string[] } {
  const { level, nodes, tasks, deployed, inventory } = facts;
  const hasOlderManagers = !supports(level, 'projects');
  const older = new Set<string>(
    nodes.filter((node) => node.status.state === 'ready' && predatesProjects(node)).map(({ id }) => id),
  );
  // An older manager places a successor without regard to anonymous volumes.
  const running = new Map(
    tasks
      .filter((task) => isLive(task) && (hasOlderManagers || older.has(task.nodeId)))
      .map((task) => [task.serviceAnnotations.name, task.spec]),
  );
  const { networks, warnings } = keepBridges(
    plan.networks,
    { networks: facts.networks, services: deployed },
    inventory,
    hasOlderManagers ? null : [...running.values()],
  );
  if (!hasOlderManagers && older.size === 0) return { plan: { ...plan, networks }, warnings };
  const services = plan.services.map((spec) => ({
    ...spec,
    task: fitted(spec.task, running.get(spec.name)),
  }));
  const restarting = services.filter(
    ({ task }, index) => task.restart !== plan.services[index]?.task.restart,
  );
  const containers = plan.services.flatMap(({ task }) => containersOf(task));
  const differences = [
    containers.some(({ mounts }) => mounts.some(hasShortOptions)) &&
      'z, Z and tmpfs options such as exec are ignored',
    containers.some(({ labels }) => EXPOSE_LABEL in labels) && 'expose may be ignored',
    plan.services.some(({ name, task }) => {
      const before = running.get(name)?.container;
      return before !== undefined && !deepEqual(withFormerModes(task.container, before), task.container);
    }) && 'the secrets and configs of running services do not become executable',
    'a task that is unhealthy while it starts may be replaced, and unreachable by name',
    hasOlderManagers &&
      nodes.length > 1 &&
      'a replaced task may start on another node, without its anonymous volumes',
    hasOlderManagers && services.some(hasDefaultRestart) && 'a one-shot that fails may be repeated',
    restarting.length > 0 && `exit code 0 still restarts ${restarting.map(({ name }) => name).join(', ')}`,
  ].filter((text) => text !== false);
  return {
    plan: { ...plan, services, networks },
    warnings: [...warnings, `until all nodes are upgraded: ${differences.join('; ')}`],
  };
}

/** An older node takes no task with the new mount options, and deletes anonymous volumes when it replaces `running`. */
function fitted(wanted: TaskSpec, running: TaskSpec | undefined): TaskSpec {
  const task = mapContainers(wanted, (one) => ({ ...one, mounts: one.mounts.map(withoutShortOptions) }));
  if (running === undefined) return task;
  const { restart } = task;
  const container = withFormerModes(task.container, running.container);
  const { [EXPOSE_LABEL]: _expose, ...labels } = container.labels;
  const isCorrected = restart.condition === 'on-failure' && running.restart.condition === 'any';
  return {
    ...task,
    container: EXPOSE_LABEL in running.container.labels ? container : { ...container, labels },
    restart: isCorrected ? { ...restart, condition: 'any' } : restart,
  };
}

/** Earlier versions ignored that the file of a secret or config is executable. */
function withFormerModes(wanted: ContainerSpec, running: ContainerSpec): ContainerSpec {
  const kept = <T extends ContainerSpec['secrets' | 'configs'][number]>(
    uses: readonly T[],
    before: readonly T[],
  ): T[] =>
    uses.map((use) => {
      const file = { ...use.file, mode: 0o444 };
      return use.file.mode === 0o555 && before.some((one) => deepEqual(one.file, file))
        ? { ...use, file }
        : use;
    });
  return {
    ...wanted,
    secrets: kept(wanted.secrets, running.secrets),
    configs: kept(wanted.configs, running.configs),
  };
}

/** The services without Compose's hooks while a node is too old for them, and might hold their data. */
function fitHookCommands(
  services: readonly ServiceSpec[],
  { level, nodes, deployed }: VersionFacts,
): { readonly services: readonly ServiceSpec[]; readonly warnings: readonly string[] } {
  const hasOlder = !isUpgradedTo('composeKeys', level, nodes);
  const hasHooks = ({ task }: ServiceSpec): boolean => containersOf(task).some(hasHookCommands);
  const known = new Set(deployed.flatMap(({ spec }) => (hasHooks(spec) ? spec.name : [])));
  const omitted = services.filter((spec) => hasOlder && hasHooks(spec) && !known.has(spec.name));
  return {
    services: services.map((spec) =>
      omitted.includes(spec) ? { ...spec, task: mapContainers(spec.task, withoutHookCommands) } : spec,
    ),
    warnings: omitted.map(
      ({ name }) => `until all nodes are upgraded, ${name} runs no post_start or pre_stop`,
    ),
  };
}

/** An older leader would replace the tasks for a domain name, before their host names are recorded. */
function fitDomainname(spec: ServiceSpec, { level, deployed }: VersionFacts): ServiceSpec {
  const { domainname, ...container } = spec.task.container;
  if (supports(level, 'composeKeys') || domainname === undefined) return spec;
  const before = deployed.find((one) => one.spec.name === spec.name)?.spec.task.container;
  if (before === undefined || before.domainname !== undefined) return spec;
  return { ...spec, task: { ...spec.task, container } };
}
