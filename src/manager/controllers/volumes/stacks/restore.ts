/** Plans the restore of a stack: one part for each node, which replaces all its volumes or none. It throws its refusals. */
import { compact } from '../../../../base/compact.ts';
import { failedPrecondition, invalidArgument, errorLine, hasCode } from '../../../../base/errors.ts';
import type { Caller } from '../../../../model/access/caller.ts';
import { newId } from '../../../../model/ids.ts';
import { STACK_LABEL } from '../../../../model/meta.ts';
import { immovablePaths } from '../../../../model/placement/host-paths.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import type { StackRestoreChoice } from '../../../../model/stack/backups.ts';
import { fileCopiesOf } from '../../../../model/stack/file-copies.ts';
import type { StoredRevision } from '../../../../model/stack/objects.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import { volumeGroup, type VolumeUser } from '../../../planning/volumes/group.ts';
import { servicesOf } from '../../../records/stacks/revisions.ts';
import { deployedServices, objectsOf } from '../../../records/stacks/snapshot.ts';
import { reservedServiceId } from '../../../state/stack-operations.ts';
import { mountKeys } from '../../../state/volume-holds.ts';
import type { Deployment } from '../../stacks/deployment.ts';
import type { DeploymentContext } from '../../stacks/request.ts';
import { restored } from '../../stacks/restored.ts';
import { requireLikelyBackup } from '../core/doubtful-backups.ts';
import { destination, replacementNotes, timeText } from '../core/drafts.ts';
import { nodeRefusal } from '../core/records.ts';
import { planDraft, type PlannedRequest } from '../core/requests.ts';
import { planTransfers, type Transfer } from './destinations.ts';
import type { Renaming } from './names.ts';
import { choosePoint, commandOf, finalPointNotes, type Point } from './points.ts';
import { prepareReturn } from './resume.ts';
import { type PlannedWhole, planWhole, requireIdle } from './whole.ts';
import { placementCheck } from '../../../../model/placement/requirements.ts';
import { withPins } from '../../../../model/stack/project.ts';
import { isTwin, useOf } from '../../../../model/volumes/data-use.ts';
import { isHome } from '../../../../model/volumes/directories.ts';
import { traitsOf } from '../../../../model/workload/traits.ts';
import type { StateView } from '../../../state/view.ts';

/** @param by the non-admin who asks. */
export function planStackRestore(
  context: DeploymentContext,
  choice: StackRestoreChoice,
  by?: Caller,
): PlannedWhole {
  const { view, random } = context;
  const [stack, nowMs] = [choice.into ?? choice.stack, context.nowMs()];
  if (choice.backup !== undefined && choice.until !== undefined)
    throw invalidArgument('give either the parameter backup or the parameter until');
  requireIdle(view, stack, 'restore');
  const point = choosePoint(view, choice);
  const isCurrent = point.id === '' && point.revision?.number === view.get('stack', stack)?.revision;
  const revision = choice.into !== undefined || isCurrent ? undefined : point.revision;
  const deployment = revision && requireDeployable(context, point, revision, by);
  const renaming = renamingOf(context, choice, point, revision);
  const { transfers, notes: omissions } = planTransfers(context, point.sources, renaming);
  if (transfers.length === 0)
    throw failedPrecondition(['there is nothing to restore', ...omissions].join('; '));
  const [conflict] = revision ? conflictsOf(view, renaming, transfers) : [];
  if (conflict !== undefined)
    throw failedPrecondition(
      `${conflict}; to restore only the data, under the services that run now, run "${commandOf(point, { stack, into: stack })}"`,
    );
  const id = newId(random);
  const command = commandOf(point, choice);
  const insist = (choice.backup ?? choice.until) === undefined ? `run "${command}"` : null;
  const parts = Array.from(Map.groupBy(transfers, ({ to }) => to.nodeId).values(), (own) =>
    planPart(context, own, { id, stack, insist }),
  );
  const changes = (deployment?.plan.changes ?? [])
    .filter(({ kind, action }) => kind === 'service' && action !== 'keep')
    .map(({ action, name }) => `${action}s ${name}`);
  const notes = [
    point.id === ''
      ? "taking each volume's own backup, so they may be of different moments"
      : `restoring backup ${point.id.slice(0, 12)}, from ${timeText(point.at, nowMs)}: ${transfers.map(({ to }) => to.name).join(', ')}`,
    ...finalPointNotes(view, point, choice),
    changes.length > 0
      ? `returning to ${revision?.number ? `revision ${revision.number}` : 'the services of that time'}, which ${changes.join(', ')}`
      : renaming.after.length === 0
        ? `stack ${stack} has no services; its next deployment finds the data`
        : 'the services restart as they are; a migration that has completed does not run again',
    ...omissions,
    ...sharedVolumeNotes(view, stack, transfers),
    ...(deployment?.plan.warnings ?? []),
    ...(revision ? hostFileNotes(view, renaming.after, transfers) : []),
    ...transfers
      .filter(({ volume, to }) => point.id === '' || to.name !== volume.name)
      .map(
        ({ volume, backup, to }) =>
          `${to.name} gets ${to.name === volume.name ? 'its backup' : `the backup of ${volume.name}`} from ${timeText(backup.at, nowMs)}`,
      ),
  ];
  const work = { command, ...compact({ revisionId: revision?.id, by }) };
  return planWhole({ id, kind: 'restore', stack, notes, phaseSince: nowMs }, work, parts);
}

/** Why the services of the backup's revision could not run on the volumes as they are now. */
function* conflictsOf(
  view: StateView,
  { into, after }: Renaming,
  transfers: readonly Transfer[],
): Generator<string> {
  for (const { volume, to } of transfers) {
    if (volume.directory?.path !== to.directory?.path)
      yield `the backup's revision has ${to.name} in another directory`;
    const namesakes = transfers.filter((one) => one.to.name === to.name);
    for (const spec of after.filter((one) => useOf(one, to.name) !== undefined)) {
      if (namesakes.every((one) => isExcluded(view, spec, one.to)))
        yield `the backup's revision does not let ${spec.name} run on ${to.hostname}, which has ${to.name}`;
      const isNew = view.byName('service', spec.name) === undefined;
      if (isNew && foreignUsers(view, into, to).some(({ service }) => isTwin(spec, to.name, service.spec)))
        yield `a service of another stack has taken over ${to.name} from ${spec.name}`;
    }
  }
}

/** Whether the volume stays on a node that the service's only replica must not use. */
function isExcluded(view: StateView, spec: ServiceSpec, { nodeId, removed }: Transfer['to']): boolean {
  const node = view.get('node', nodeId);
  if (node === undefined || isLost(node) || removed) return false;
  const task = traitsOf(spec).pinFollowsData ? withPins(spec.task, () => nodeId) : spec.task;
  return spec.mode.kind === 'replicated' && spec.mode.replicas === 1 && !placementCheck(task.placement)(node);
}

function foreignUsers(view: StateView, stack: string, { name, nodeId }: Transfer['to']): VolumeUser[] {
  return volumeGroup(view, [name], nodeId).users.filter(
    ({ service, task }) => service.spec.labels[STACK_LABEL] !== stack && mountKeys(task).includes(name),
  );
}

/** The data stays within reach if its revision is not, as when another stack has taken its port. */
function requireDeployable(
  context: DeploymentContext,
  point: Point,
  revision: StoredRevision,
  by?: Caller,
): Deployment {
  try {
    return prepareReturn(context, revision, by);
  } catch (error) {
    if (!hasCode(error, 'FAILED_PRECONDITION')) throw error;
    const command = commandOf(point, { stack: revision.stack, into: revision.stack });
    throw failedPrecondition(`${errorLine(error)}; to restore the data alone: ${command}`);
  }
}

/** As after a project was renamed and kept its volumes. The caller may not be allowed to see the other stack. */
function sharedVolumeNotes(view: StateView, stack: string, transfers: readonly Transfer[]): string[] {
  return transfers
    .filter(({ to }) => foreignUsers(view, stack, to).length > 0)
    .map(
      ({ to }) =>
        `a service outside stack ${stack} uses ${to.name} too, and restarts on the restored data; "swarmd volume ls" names it`,
    );
}

/** Code and settings that a service reads from its host are in neither the data nor the revision. */
function hostFileNotes(
  view: StateView,
  services: readonly ServiceSpec[],
  transfers: readonly Transfer[],
): string[] {
  const nodes = [...view.all('node')];
  const paths = new Set(
    services.flatMap((spec) => [
      ...immovablePaths(spec).map(({ path }) => path),
      // Without their machine, as after a recovery, tasks get the revision's copies.
      ...fileCopiesOf(spec.task)
        .filter(({ home }) => nodes.some((one) => isHome(home, one)))
        .map(({ source }) => source),
    ]),
  );
  for (const { to } of transfers) paths.delete(to.directory?.path ?? '');
  return paths.size === 0 ? [] : [`these files of the host stay as they are: ${[...paths].join(', ')}`];
}

function renamingOf(
  { view, random }: DeploymentContext,
  { stack: from, into = from }: StackRestoreChoice,
  point: Point,
  revision: StoredRevision | undefined,
): Renaming {
  const specsOf = (stack: string): ServiceSpec[] =>
    deployedServices(objectsOf(view, stack)).map(({ spec }) => spec);
  const after = revision ? restored(view, revision).services : specsOf(into);
  // A service in another mode is created again.
  const staying = deployedServices(objectsOf(view, into)).filter(({ spec }) =>
    after.some(({ name, mode }) => name === spec.name && mode.kind === spec.mode.kind),
  );
  const ids = new Map<string, string>(staying.map(({ id, spec }) => [spec.name, id]));
  return {
    from,
    into,
    before: point.revision ? servicesOf(view, point.revision) : specsOf(from),
    after,
    nameOfService: (id) =>
      (point.revision?.backup?.services.find((one) => one.id === id) ?? view.get('service', id)?.spec)?.name,
    idOfService: (name) =>
      ids.getOrInsertComputed(name, () => reservedServiceId(view, into, name) ?? newId(random)),
  };
}

function planPart(
  context: DeploymentContext,
  transfers: readonly Transfer[],
  { id, stack, insist }: { readonly id: string; readonly stack: string; readonly insist: string | null },
): PlannedRequest {
  const { view, random } = context;
  const volumes = transfers.map(({ to }) => to);
  const volume = { ...(transfers[0] as Transfer).to, stack };
  const drafting = { view, volume, cause: 'user', nowMs: context.nowMs(), random } as const;
  const node = view.get('node', volume.nodeId);
  const isAbsent = volumes.every(({ removed, directory }) => removed && !directory);
  const leaves = isLost(node) || (isAbsent && node?.spec.availability !== 'active');
  const toNode = leaves ? destination(drafting, volumes) : volume.nodeId;
  const refusal = nodeRefusal(view, toNode);
  if (refusal !== null) throw failedPrecondition(refusal);
  if (insist !== null) for (const { to, backup } of transfers) requireLikelyBackup(view, to, backup, insist);
  const notes = transfers.flatMap(({ to, backup }) => replacementNotes(drafting, to, backup, insist));
  if (leaves || volumes.every(({ removed }) => removed))
    notes.push(
      `node ${view.get('node', toNode)?.description.hostname} gets ${volumes.map(({ name }) => name).join(', ')}`,
    );
  const backupIds = new Map(transfers.map(({ to, backup }) => [to.id, backup.id]));
  return planDraft(drafting, 'restore', { volumes, backupIds, toNode, notes, partOf: id });
}
