/** Validates a deployment against the rest of the cluster. Every check takes linear time. */
import { PAYLOADS_BYTES_MAX } from '../../../model/defaults.ts';
import { namesOnlyProblem } from '../../../model/network/names-only.ts';
import { type Network, type Service, STACK_LABEL, type Task } from '../../../model/objects.ts';
import { isPod } from '../../../model/pod.ts';
import { type RouteConfig, routeKey, routeUrl } from '../../../model/routes/route.ts';
import type { PortConfig, ServiceSpec } from '../../../model/spec.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { ingressByNameText, noRoomText, portInUseText } from '../../../model/status/texts.ts';
import { isLive } from '../../../model/task-state.ts';
import { isAnonymousVolume } from '../../../model/volumes/mounts.ts';
import { formatOf, pruneAdvice } from '../../../model/workload/format-advice.ts';
import type { DeploymentPlan } from '../../../stacks/plan/plan.ts';
import { located } from '../../../stacks/plan/resolve.ts';
import { creationRefusals } from '../../planning/allocator/network-allocation.ts';
import { anonymousRecordsOf } from '../../state/anonymous-records.ts';
import { payloadsLength } from '../../state/payload-length.ts';
import type { StateView } from '../../state/view.ts';

/** Why the plan cannot be applied to `view`. `networks` are those that it creates. */
export function conflictsOf(view: StateView, plan: DeploymentPlan, networks: readonly Network[]): string[] {
  return [
    ...Array.from(creationRefusals(view, networks), ([{ spec }, reason]) =>
      located(plan.definition, 'network', spec.name, reason),
    ),
    ...ingressUses(view, plan),
    ...namesOnlyUses(view, plan, networks),
    ...portConflicts(view, plan),
    ...routesOfOrphans(view, plan),
    ...lackOfRoom(view, plan),
    ...lostAnonymousData(view, plan),
  ];
}

/** Anonymous volumes are named after a service's id, so the service that replaces it would start empty. `up -V` asks for that. */
function lostAnonymousData(view: StateView, { definition, converted }: DeploymentPlan): string[] {
  return converted.flatMap((service) => {
    const { name, task, schedule } = service.spec;
    const next = definition.services.find((spec) => spec.name === name);
    if (next?.task.volumeGeneration !== task.volumeGeneration || !hasAnonymousData(view, service)) return [];
    const problem =
      `${name} would lose the data in its anonymous volumes, because ${schedule ? 'removing' : 'adding'} x-schedule creates the service again. ` +
      `Copy what you need into a named volume, run "swarmd service rm ${name}", and deploy again`;
    return located(definition, 'service', name, problem);
  });
}

function hasAnonymousData(view: StateView, { id }: Service): boolean {
  // `up` takes over the volumes of a task that `stack deploy` has started.
  const hasAdoptable = (task: Task): boolean =>
    isLive(task) &&
    !isPod(task.spec) &&
    (task.spec.container.mounts.some(isAnonymousVolume) ||
      (task.status.container?.imageVolumes ?? []).length > 0);
  return (
    anonymousRecordsOf(view, id).some(({ unused, abandoned }) => !unused && !abandoned) ||
    [...view.tasksOfService(id)].some(
      (task) => task.status.container?.hasLastingVolumes ?? hasAdoptable(task),
    )
  );
}

function namesOnlyUses(
  view: StateView,
  { definition, services }: DeploymentPlan,
  created: readonly Network[],
): string[] {
  const byId = new Map<string, Network>(created.map((network) => [network.id, network]));
  return services.flatMap(({ spec }) => {
    const problem = namesOnlyProblem(spec.task, (id) => (byId.get(id) ?? view.get('network', id))?.spec);
    return problem === null ? [] : [located(definition, 'service', spec.name, problem)];
  });
}

function ingressUses(view: StateView, { definition, services }: DeploymentPlan): string[] {
  return services.flatMap(({ spec }) =>
    spec.task.networks
      .flatMap(({ target }) => view.get('network', target) ?? [])
      .filter((network) => network.spec.ingress)
      .map((network) =>
        located(definition, 'service', spec.name, ingressByNameText(spec.name, network.spec.name)),
      ),
  );
}

/** Whether the service stays in the stack although the files no longer have it, as after a rename. */
function isOrphan({ definition, removed }: DeploymentPlan, service: Service): boolean {
  const { name, labels } = service.spec;
  return (
    labels[STACK_LABEL] === definition.name &&
    !service.pendingDelete &&
    !isOneOff(service.spec) &&
    !removed.includes(service) &&
    !definition.services.some((spec) => spec.name === name) &&
    !definition.disabledServices?.includes(name)
  );
}

function orphanAdvice(orphan: ServiceSpec, heir: ServiceSpec): string {
  return `${orphan.name} is no longer in the file; to remove it, ${pruneAdvice(formatOf(heir))}`;
}

/** Admission refuses every other route that is taken, but cannot know which services the files have. */
function routesOfOrphans(view: StateView, plan: DeploymentPlan): string[] {
  const keyOf = (route: RouteConfig): string => `${route.host} ${routeKey(route)}`;
  const claims = plan.services.flatMap((change) =>
    change.kind === 'create' ? (change.spec.routes ?? []).map((route) => ({ spec: change.spec, route })) : [],
  );
  if (claims.length === 0) return [];
  const orphans = [...view.all('service')].filter((service) => isOrphan(plan, service));
  return claims.flatMap(({ spec, route }) => {
    const owner = orphans.find((one) => one.spec.routes?.some((other) => keyOf(other) === keyOf(route)));
    if (owner === undefined) return [];
    const problem = `${routeUrl(route)} is already a route of service ${owner.spec.name}; ${orphanAdvice(owner.spec, spec)}`;
    return [located(plan.definition, 'service', spec.name, problem)];
  });
}

/** Compares the ports as they are after the deployment, so that one may move from a service to another. */
function portConflicts(view: StateView, plan: DeploymentPlan): string[] {
  const { definition, services, removed } = plan;
  const owners = new Map<string, { readonly port: PortConfig; readonly name: string; readonly id: string }>();
  const keyOf = (port: PortConfig): string => `${port.publishedPort}/${port.protocol}`;
  const hold = ({ name }: ServiceSpec, id: string, port: PortConfig): void => {
    // An ingress port conflicts with more than one in host mode does.
    if (owners.get(keyOf(port))?.port.publishMode !== 'ingress') owners.set(keyOf(port), { port, name, id });
  };
  const changed = services.filter(({ kind }) => kind !== 'unchanged');
  if (changed.every(({ spec }) => spec.endpoint.ports.length === 0)) return [];
  const next = new Map(
    changed.flatMap((one) => (one.kind === 'update' ? [[one.existing, one.spec] as const] : [])),
  );
  const leaving = new Set(removed);
  for (const service of view.all('service')) {
    if (service.pendingDelete || leaving.has(service)) continue;
    for (const port of portsKept(service, next.get(service))) hold(service.spec, service.id, port);
  }
  const problems: string[] = [];
  for (const change of changed) {
    const { spec } = change;
    for (const port of spec.endpoint.ports.filter(({ publishedPort }) => publishedPort !== 0)) {
      const owner = owners.get(keyOf(port));
      const isShared = port.publishMode === 'host' && owner?.port.publishMode === 'host';
      if (owner === undefined || owner.name === spec.name || isShared)
        hold(spec, change.kind === 'create' ? 'new' : change.existing.id, port);
      else {
        const holder = view.get('service', owner.id);
        const advice = holder && isOrphan(plan, holder) ? orphanAdvice(holder.spec, spec) : undefined;
        problems.push(
          located(definition, 'service', spec.name, portInUseText(owner.port, owner.name, owner.id, advice)),
        );
      }
    }
  }
  return problems;
}

/** The ports that a service keeps. One that is updated to `next` keeps only the numbers of its dynamic ports. */
function portsKept({ endpoint, spec }: Service, next: ServiceSpec | undefined): readonly PortConfig[] {
  if (next === undefined) return [...endpoint.ports, ...spec.endpoint.ports];
  const keyOf = ({ targetPort, protocol }: PortConfig): string => `${targetPort}/${protocol}`;
  const dynamic = new Set(next.endpoint.ports.filter((port) => port.publishedPort === 0).map(keyOf));
  return endpoint.ports.filter((port) => dynamic.has(keyOf(port)));
}

function lackOfRoom(view: StateView, { secrets, configs }: DeploymentPlan): string[] {
  const added = [...secrets, ...configs].reduce((sum, { spec }) => sum + spec.data.length, 0);
  const bytes = ((payloadsLength(view) + added) / 4) * 3;
  return added === 0 || bytes <= PAYLOADS_BYTES_MAX ? [] : [noRoomText(bytes, PAYLOADS_BYTES_MAX)];
}
