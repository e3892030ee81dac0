/** What a command says when its change can stop tasks that nothing replaces. Cheap enough for every call, unlike a forecast. */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { ClusterNode, Service, Task } from '../../../model/objects.ts';
import { VOLUME_WAIT_MS, writtenSources } from '../../../model/placement/local-volumes.ts';
import { runSameTasks } from '../../../model/task-currency.ts';
import { isZero } from '../../../model/workload/rollout-limits.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import { isFenced } from '../../../model/workload/exclusivity.ts';
import { leaderlessWarning, outlastsRestarts } from '../../../model/workload/fence-warnings.ts';
import { nodeMismatch } from '../orchestrator/constraint-enforcer.ts';
import { nodeVerdict } from '../orchestrator/global.ts';
import { isDrained, isLost } from '../orchestrator/node-fit.ts';
import { isAvailable } from '../orchestrator/slots.ts';
import { withCompanions } from '../replacement/companions.ts';
import { isStoppedService } from '../../../model/stack/stopped.ts';
import { couldPlace, draftSuccessor, reserveRoom } from '../scheduler/successor-fit.ts';
import { clusterUsage } from '../scheduler/usage.ts';
import { dirtyCheck } from '../update/dirty.ts';
import { resumesFailure } from '../update/start.ts';
import { volumeBinding } from '../volumes/binding.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';
import type { DraftStore } from './forecast.ts';
import { parseAnonymous } from '../../../model/stack/project.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { policyFor, updateLimits } from '../../../model/workload/update-policy.ts';
import { copyWarnings, policyWarnings } from '../update/policy-warnings.ts';
import { awaitsMove } from '../../state/volume-holds.ts';
import { leavingWarnings } from '../../state/copy-warnings.ts';
import { replacedPodWarnings } from '../update/pod-updates.ts';

/** Judges by the new spec, also while dependencies hold it back. */
function suitsNoNode(view: StateView, { dependencyStatus: _held, ...service }: Service): boolean {
  const verdictOf = nodeVerdict(view, service);
  return [...view.all('node')].every((node) => verdictOf(node) === 'stop');
}

/** For services that are about to be stored. */
export function serviceStopWarnings(
  view: StateView,
  services: readonly Service[],
  removed: readonly { readonly id: string }[] = [],
): string[] {
  return [
    ...services.flatMap((next) => [
      ...noNodeWarnings(view, next),
      ...resumeWarnings(view, next),
      ...onlyPodWarnings(view, next),
      ...replacedPodWarnings(view, next),
    ]),
    ...newFenceWarnings(view, services),
    ...anonymousVolumeWarnings(view, services),
    ...policyWarnings(view, services, removed),
    ...services.flatMap(copyWarnings),
  ];
}

/** No refusal, since any update resumes a paused one, as in Docker. */
function resumeWarnings(view: StateView, { id, spec, updateStatus }: Service): string[] {
  const before = view.get('service', id);
  if (before === undefined || updateStatus !== undefined || !resumesFailure(before, spec)) return [];
  const isDirty = dirtyCheck(view, before);
  if (![...view.tasksOfService(id)].some((task) => isAvailable(view, task) && isDirty(task))) return [];
  return [
    before.updateStatus?.state === 'paused'
      ? `this resumes the failed update of ${spec.name}, which replaces its remaining old tasks; to go back: swarmd service rollback ${spec.name}`
      : `this resumes the failed rollback of ${spec.name}, which replaces the tasks that still serve; deploy a version that works`,
  ];
}

/** Where Kubernetes would keep a Deployment's only pod until the new one is ready, and the updater does not. */
function onlyPodWarnings(view: StateView, next: Service): string[] {
  const { id, spec } = next;
  const { mode } = spec;
  const { keepsOldTasks, overlaps, maxUnavailable } = policyFor(spec, 'update');
  if (mode.kind !== 'replicated' || mode.replicas !== 1 || !keepsOldTasks) return [];
  const before = view.get('service', id)?.spec;
  if (before === undefined || (!policyFor(before, 'update').isPaused && runSameTasks(before, spec)))
    return [];
  const isDirty = dirtyCheck(view, next);
  const old = [...view.tasksOfService(id)].find((task) => isAvailable(view, task) && isDirty(task));
  if (old === undefined || view.derived(kubernetesIndex).ownerOf(spec.name)?.kind !== 'Deployment') return [];
  const warning = (why: string): string[] => [
    `the only pod of ${spec.name} stops before the new one starts, because ${why}; if the new one fails, nothing serves until you roll back`,
  ];
  if (!overlaps) return writtenSources(spec.task).length > 0 ? warning('both would write its claim') : [];
  if (isZero(maxUnavailable) || updateLimits({ spec }, 1).unavailable > 0) return [];
  const context = { nowMs: old.meta.updatedAt };
  const draft = draftSuccessor(next, old, context.nowMs);
  const fitsBeside = view.derived(clusterUsage).attempt(() => reserveRoom(view, context, [draft]));
  return !fitsBeside && couldPlace({ context, placeable: new Map() }, view, next, draft)
    ? warning('no node has room for both (maxUnavailable: 0 makes it wait)')
    : [];
}

function newFenceWarnings(view: StateView, services: readonly Service[]): string[] {
  const hasFence = (service?: Service): boolean => service !== undefined && isFenced(service.spec.task);
  const names = services
    .filter((next) => hasFence(next) && !hasFence(view.get('service', next.id)))
    .map(({ spec }) => spec.name);
  if (
    names.length === 0 ||
    view.count('node') < 2 ||
    [...view.all('cluster')].some((one) => outlastsRestarts(one, [...view.all('node')]))
  )
    return [];
  const managers = [...view.all('node')].filter(({ spec }) => spec.role === 'manager');
  return managers.length < 3 ? [leaderlessWarning('restarting or upgrading a manager', names)] : [];
}

/** No refusal, since this is also how a global service is turned off. */
function noNodeWarnings(view: StateView, next: Service): string[] {
  const { mode, name, task } = next.spec;
  if (mode.kind !== 'global' || deepEqual(view.get('service', next.id)?.spec.task.placement, task.placement))
    return [];
  const serves = [...view.tasksOfService(next.id)].some((one) => isAvailable(view, one));
  return serves && !isStoppedService(next.spec) && suitsNoNode(view, next)
    ? [
        `no available node matches the placement of global service ${name}, so all its tasks stop. Check its constraints`,
      ]
    : [];
}

/** For a node that is about to be stored. */
export function nodeStopWarnings(
  store: DraftStore,
  before: ClusterNode,
  after: ClusterNode,
  nowMs: number,
): string[] {
  const leaves = (node: ClusterNode, task: Task): boolean =>
    isDrained(node) ? !awaitsMove(store, task, node) : nodeMismatch(node, task) !== null;
  const evicted = [...store.tasksOfNode(after.id)].filter(
    (task) => isAvailable(store, task) && leaves(after, task) && !leaves(before, task),
  );
  const moving = [...store.tasksOfNode(after.id)].filter(
    (task) => isAvailable(store, task) && isDrained(after) && awaitsMove(store, task, after),
  );
  if (evicted.length === 0) return leavingWarnings(moving, before);
  const [names, timed] = [new Set<string>(), new Set<string>()];
  store.tentatively(nowMs, (apply) => {
    apply([{ kind: 'update', table: 'node', object: after, expect: before.meta.version }]);
    for (const task of withoutRoom(store, evicted, nowMs)) {
      names.add(task.serviceAnnotations.name);
      if (soonLeavesData(store, task, nowMs)) timed.add(task.serviceAnnotations.name);
    }
  });
  const copies = leavingWarnings(
    [...evicted, ...moving].filter(({ slot, serviceAnnotations: { name } }) => slot > 0 && !names.has(name)),
    before,
  );
  if (names.size === 0) return copies;
  return [
    ...copies,
    `tasks of ${[...names].sort().join(', ')} have to leave ${after.description.hostname}, and no other node can take them now`,
    ...[...timed]
      .sort()
      .map(
        (name) =>
          `after ${VOLUME_WAIT_MS / 60_000} minutes, ${name} starts on another node without its data; to make it wait, run "swarmd service update --detach --volume-affinity required ${name}", or drain with --move-volumes`,
      ),
  ];
}

function soonLeavesData(view: StateView, task: Task, nowMs: number): boolean {
  const service = view.get('service', task.serviceId);
  if (service === undefined || suitsNoNode(view, service)) return false;
  return (volumeBinding(view, draftSuccessor(service, task, nowMs), { nowMs })?.untilMs ?? null) !== null;
}

/** For a pod that is about to be evicted. */
export function evictionWarnings(view: StateView, task: Task, nowMs: number): string[] {
  const node = view.get('node', task.nodeId);
  if (node !== undefined && isLost(node))
    return [
      `node ${node.description.hostname} is down, so its pods may run until it returns, and one with a local volume stays pending`,
    ];
  if (node === undefined || !isAvailable(view, task)) return [];
  if (withoutRoom(view, [task], nowMs).length === 0)
    return node.spec.availability === 'active' ? [] : leavingWarnings([task], node);
  const { hostname } = node.description;
  const advice =
    writtenSources(task.spec).length > 0
      ? `; to move local volumes: swarmd node update --availability drain --move-volumes ${hostname}`
      : '';
  return [
    `no node can take the pods of ${task.serviceAnnotations.name} from ${hostname} now, so they stay pending${advice}`,
  ];
}

function withoutRoom(view: StateView, evicted: readonly Task[], nowMs: number): Task[] {
  const usage = view.derived(clusterUsage);
  const undecided = new Set(evicted);
  const left: Task[] = [];
  usage.attempt(() => {
    for (const task of evicted) {
      const home = usage.get(task.nodeId);
      if (home !== undefined) usage.displace(home, task);
    }
    for (const task of undecided) {
      const service = view.get('service', task.serviceId);
      if (service === undefined) continue;
      if (isGlobal(service)) {
        if (suitsNoNode(view, service)) left.push(task);
        continue;
      }
      const group = withCompanions(view, task).filter(({ slot }) => slot > 0);
      for (const one of group) undecided.delete(one);
      if (!reserveRoom(view, { nowMs }, group)) left.push(...group);
    }
  });
  return left;
}

/** `stack deploy` takes away the label that makes anonymous volumes last. */
function anonymousVolumeWarnings(view: StateView, services: readonly Service[]): string[] {
  const leaving = services.filter(
    ({ id, spec }) =>
      !traitsOf(spec).keepsAnonymousVolumes &&
      traitsOf(view.get('service', id)?.spec ?? spec).keepsAnonymousVolumes,
  );
  if (leaving.length === 0) return [];
  const reported = [...view.all('node')].flatMap(({ description }) => description.volumes?.local ?? []);
  const owners = new Set(reported.map((name) => parseAnonymous(name)?.serviceId));
  return leaving
    .filter(({ id }) => owners.has(id))
    .map(
      ({ spec }) =>
        `service ${spec.name} is no longer part of a Compose project, so each new task starts with empty anonymous volumes; to get their data back, deploy with "swarmd up"`,
    );
}
