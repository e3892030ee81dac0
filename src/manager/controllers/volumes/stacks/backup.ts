/** Plans the backup of a stack: one part for each group of volumes, and a revision of what runs. It throws its refusals. */
import { compact } from '../../../../base/compact.ts';
import { failedPrecondition, invalidArgument, SwarmdError } from '../../../../base/errors.ts';
import { nodeSupports } from '../../../../base/feature-level.ts';
import { newId } from '../../../../model/ids.ts';
import type { Service } from '../../../../model/objects.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import { writtenSources, writtenVolumes } from '../../../../model/placement/local-volumes.ts';
import { isOccupied } from '../../../../model/slots/slot.ts';
import type { SavedService } from '../../../../model/stack/backups.ts';
import type { StoredRevision } from '../../../../model/stack/objects.ts';
import { isAnonymousOf } from '../../../../model/stack/project.ts';
import { keepsRunning } from '../../../../model/task-state.ts';
import type { ManagedVolume } from '../../../../model/volumes/objects.ts';
import { isGlobal, isJob } from '../../../../model/workload/service-mode.ts';
import { readinessOf } from '../../../planning/dependencies/readiness.ts';
import { slotsOf } from '../../../planning/orchestrator/slots.ts';
import { dirtyCheck } from '../../../planning/update/dirty.ts';
import { sharerIndex } from '../../../state/sharer-index.ts';
import { nodeNamedOn, volumeGroup } from '../../../planning/volumes/group.ts';
import { revisionsOf, servicesOf } from '../../../records/stacks/revisions.ts';
import { deployedServices, objectsOf } from '../../../records/stacks/snapshot.ts';
import type { Action } from '../../../state/actions.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import { backupsOf } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { defaultTarget, policyOf, wasOptedOut } from '../../../state/volume-policy.ts';
import type { DeploymentContext } from '../../stacks/request.ts';
import { requireData } from '../core/drafts.ts';
import { findVolume } from '../core/lookup.ts';
import { backupDraft, planDraft, type PlannedRequest } from '../core/requests.ts';
import { dataOfStack, isBorrowed, type StackData } from './data.ts';
import { type PlannedWhole, planWhole, requireIdle } from './whole.ts';
import { hiddenParts } from '../../../state/hidden-data.ts';
import { listData } from '../../../state/data-list.ts';
import { isBindName } from '../../../../model/volumes/directories.ts';
import { newVolume, presentVolume } from '../core/adoption.ts';
import { saveRevision } from './saved-revision.ts';
import { servingVersions } from './serving.ts';
import { type NextFiles, optedOutParts, optsOut } from './opt-outs.ts';
import { type BackupData, upcomingExclusions, withUpcoming } from './upcoming.ts';

export function planStackBackup(
  context: DeploymentContext,
  stack: string,
  target?: string,
  next: NextFiles = { upcoming: [], optedOut: [] },
): PlannedWhole {
  const { view, random } = context;
  const nowMs = context.nowMs();
  requireIdle(view, stack, 'backup');
  const [known, { upcoming }] = [dataOfStack(view, stack), next];
  const all = withUpcoming(view, known, upcoming);
  const taken = all.filter((one) => omission(view, stack, one, next) === null);
  const partial = taken.map((one) => ({ name: one.name, exclude: optedOutParts(view, known, next, one) }));
  const services = deployedServices(objectsOf(view, stack));
  requireReports(view, services, all);
  const omissions = [
    ...all.flatMap((one) => omission(view, stack, one, next) ?? []),
    ...partial.flatMap(({ name, exclude }) =>
      exclude.map((path) => `this leaves out ${path} in ${name}, which has "x-backup: false"`),
    ),
    ...listData(view, stack).flatMap((one) =>
      hiddenParts(view, one).map(
        ({ path }) =>
          `this leaves out ${path}, a VOLUME of the image that hides a part of ${one.name}; see "swarmd doctor"`,
      ),
    ),
    ...services
      .flatMap(({ spec }) => writtenSources(spec.task))
      .flatMap(({ name, isLocal }) =>
        isLocal ? [] : `this leaves out ${name}, which is not stored on a node`,
      ),
  ];
  const volumes = taken
    .map((one) => volumeOf(context, one))
    .map((one) => ({
      ...one,
      stack: one.stack || (one.name.startsWith(`${stack}_`) ? stack : ''),
    }));
  const isAllAsked = omissions.length === all.filter((one) => optOut(view, one, next) !== null).length;
  if (volumes.length === 0)
    throw new SwarmdError('NOT_FOUND', [`stack ${stack} has no data to back up`, ...omissions].join('; '), {
      // With this reason, `up --backup` deploys without a backup.
      details: isAllAsked ? { reason: 'no-data' } : {},
    });
  const id = newId(random);
  // No group tells which tasks write upcoming data, and two parts must not pause the same task.
  const undivided = new Set(all.flatMap(({ nodeId, isUpcoming }) => (isUpcoming ? nodeId : [])));
  const paths = volumes.flatMap(({ name, isHostPath }) => (isHostPath ? name : []));
  const groups = Map.groupBy(volumes, ({ name, nodeId }) => {
    if (undivided.has(nodeId)) return nodeId;
    return `${nodeId} ${volumeGroup(view, [name], nodeId, [...paths, ...nodeNamedOn(view, nodeId)]).names[0]}`;
  });
  const parts = Array.from(groups.values(), (group): PlannedRequest => {
    const first = { ...(group[0] as ManagedVolume), stack };
    const drafting = { view, volume: first, cause: 'user', nowMs, random } as const;
    for (const volume of group) requireData({ ...drafting, volume });
    const node = view.get('node', first.nodeId);
    if (node !== undefined && !nodeSupports(node, 'stackBackups'))
      throw failedPrecondition(
        `swarmd on node ${first.hostname} is too old to back up a stack: upgrade it first`,
      );
    const hasTargets = group.every((one) => policyOf(view, one)?.backup);
    const stated = upcoming.find((one) => one.target && group.some(({ name }) => name === one.name))?.target;
    const named =
      target ?? (hasTargets ? undefined : (stated ?? likelyTarget(view, stack, [...group, ...volumes])));
    return planDraft(drafting, 'backup', {
      ...backupDraft(view, group, named, true),
      ...upcomingExclusions(group, [...upcoming, ...partial]),
      partOf: id,
    });
  });
  const serving = servingVersions(view, stack, services, nowMs);
  const notes = [
    `taking ${volumes.map(({ name, hostname }) => `${name} on ${hostname}`).join(', ')}`,
    ...omissions,
    ...parts
      .flatMap(({ operation }) => (operation.capture.mode === 'live' ? operation.volumes : []))
      .map(({ name }) => `${name} is read while its tasks run, as its x-capture says`),
    ...serving
      .keys()
      .map((name) => `the update of ${name} has failed, so this backup has its previous version`),
    ...services
      .filter(({ spec }) => !serving.has(spec.name))
      .filter((one) => [...view.tasksOfService(one.id)].filter(keepsRunning).some(dirtyCheck(view, one)))
      .map(
        ({ spec }) =>
          `${spec.name} is still being updated; if you restore this backup, you get the new version of that service`,
      ),
  ];
  const whole = planWhole({ id, kind: 'backup', stack, notes, phaseSince: nowMs }, {}, parts);
  return { ...whole, actions: [...whole.actions, ...saveServices(context, stack, id, volumes, serving)] };
}

function volumeOf(context: DeploymentContext, { name, nodeId, directory }: BackupData): ManagedVolume {
  const { view, random } = context;
  const [node, nowMs] = [view.get('node', nodeId), context.nowMs()];
  if (directory === undefined || node === undefined)
    return findVolume(view, { name, node: nodeId }, nowMs, random);
  const volume = presentVolume(view, { name, nodeId }) ?? newVolume(view, name, node, nowMs, random);
  if (volume.directory === undefined && isBindName(name) && volume.meta.version > 0)
    throw failedPrecondition(`${name} is a volume on node ${volume.hostname}, and no directory`);
  return { directory, ...volume, runtime: 'docker' };
}

const leadOf = ({ path, name }: StackData): string => `this leaves out ${path ?? name}`;

function optOut(view: StateView, data: StackData, next: NextFiles): string | null {
  if (policyOf(view, data)?.noBackup ?? optsOut(view, next, data))
    return `${leadOf(data)}, which has "x-backup: false"`;
  const wasOut = wasOptedOut(view, data.name) && !next.upcoming.some(({ name }) => name === data.name);
  return wasOut ? `${leadOf(data)}, which had "x-backup: false"` : null;
}

function omission(view: StateView, stack: string, data: StackData, next: NextFiles): string | null {
  const [asked, policy, lead] = [optOut(view, data, next), policyOf(view, data), leadOf(data)];
  if (asked !== null) return asked;
  if (!data.isDefault && !policy?.backup) return `${lead}, which is a path of the host without x-backup`;
  return isBorrowed(view, stack, data) ? `${lead}, which another stack uses too` : null;
}

/** A node takes seconds to report the anonymous volumes of a new container. */
function requireReports(view: StateView, services: readonly Service[], data: readonly StackData[]): void {
  const task = services
    .flatMap(({ id }) => [...view.tasksOfService(id)])
    .filter((one) => keepsRunning(one) && one.status.container?.hasLastingVolumes)
    .find((one) => !data.some(({ name }) => isAnonymousOf(name, one)));
  if (task === undefined) return;
  throw new SwarmdError(
    'FAILED_PRECONDITION',
    `the anonymous volumes of ${task.serviceAnnotations.name} are not reported yet; try again shortly`,
    { details: { reason: 'unreported' } },
  );
}

/** For volumes without a policy: where the stack's other backups go or went, or else the only target. */
function likelyTarget(view: StateView, stack: string, volumes: readonly ManagedVolume[]): string {
  const all = Array.from(view.all('backupTarget'), ({ id }) => id).sort();
  const found = [
    ...volumes.map((one) => policyOf(view, one)?.backup?.to),
    defaultTarget(view)?.id,
    ...volumes.map(({ id }) => backupsOf(view, id)[0]?.target),
    ...(all.length === 1 ? all : []),
  ].find((one = '') => all.includes(one));
  if (found !== undefined) return found;
  throw invalidArgument(
    all.length === 0
      ? 'there is no backup target; create one with "swarmd backup-target create --default NAME URL"'
      : `stack ${stack} has no backup target yet; choose one, as in "swarmd stack backup ${stack} --to ${all[0]}"`,
  );
}

function saveServices(
  context: DeploymentContext,
  stack: string,
  id: string,
  volumes: readonly ManagedVolume[],
  serving: ReadonlyMap<string, Service>,
): Action[] {
  const { view } = context;
  const [current, deployed] = [revisionsOf(view, stack).at(-1), deployedServices(objectsOf(view, stack))];
  const services = deployed.map((service): SavedService => {
    const slots = slotsOf(view, service).filter((one) => isJob(service.spec) || isOccupied(one));
    const isComplete =
      !isGlobal(service) &&
      service.spec.schedule === undefined &&
      slots.length > 0 &&
      slots.every(({ active }) => active.length === 0) &&
      readinessOf(view, service, 'completed', context.nowMs()).state === 'ready' &&
      // Its sharers would need its container.
      view.derived(sharerIndex).sharersOf(service.spec.name).length === 0 &&
      slots
        .flatMap(({ tasks }) => tasks.slice(-1).flatMap(writtenVolumes))
        .every(({ name }) => volumes.some((one) => one.name === name));
    const numbers = isGlobal(service) ? [] : slots.map(({ number }) => number);
    const failedVersion = serving.get(service.spec.name)?.specVersion;
    return {
      name: service.spec.name,
      id: service.id,
      slots: numbers,
      ...(isComplete && { isComplete }),
      ...compact({ failedVersion, formerReplicas: formerReplicas(view, service, current) }),
    };
  });
  const number = serving.size === 0 ? (current?.number ?? 0) : 0;
  return saveRevision(context, stack, number, { id, backupIds: [], services }, serving);
}

/** The count before the service was scaled to 0. Undefined if it has replicas, or if its deployment gave it none. */
function formerReplicas(
  view: StateView,
  { spec, previousSpec }: Service,
  current: StoredRevision | undefined,
): number | undefined {
  const countOf = (one?: ServiceSpec): number | undefined =>
    one?.mode.kind === 'replicated' ? one.mode.replicas : undefined;
  if (countOf(spec) !== 0 || !clusterSupports(view, 'scaledBackups')) return undefined;
  const deployed = countOf(servicesOf(view, current).find(({ name }) => name === spec.name));
  return deployed ? countOf(previousSpec) || deployed : undefined;
}
