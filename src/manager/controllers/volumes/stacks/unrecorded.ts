/**
 * The services that ran on the backup of single volumes, if the stack's history does not have them: an update has
 * failed, or a service was rolled back or updated by itself. They are saved as the revision of a backup that has the
 * id of the volumes' operation and lists no backups, so it is never taken for a backup of the whole stack.
 */
import type { Service } from '../../../../model/objects.ts';
import type { StoredRevision } from '../../../../model/stack/objects.ts';
import { hasEnded, type VolumeBackup, type VolumeOperation } from '../../../../model/volumes/objects.ts';
import { isSameVersion } from '../../../planning/replacement/trial.ts';
import { objectParts } from '../../../records/stacks/kubernetes-objects.ts';
import { revisionsOf, savedRevisionId, servicesOf } from '../../../records/stacks/revisions.ts';
import { deployedServices, namedSpec, objectsOf } from '../../../records/stacks/snapshot.ts';
import type { Action } from '../../../state/actions.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import { backupsOfCapture } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import type { DeploymentContext } from '../../stacks/request.ts';
import { saveRevision } from './saved-revision.ts';
import { servingVersions } from './serving.ts';

/** No action if the stack's current revision has the versions that serve. */
export function planUnrecorded(context: DeploymentContext, { id, stack, partOf }: VolumeOperation): Action[] {
  const { view } = context;
  const current = revisionsOf(view, stack).at(-1);
  if (current === undefined || partOf !== undefined || !clusterSupports(view, 'failedVersions')) return [];
  // Kubernetes objects would name the versions of the history.
  if (view.get('revision', savedRevisionId(stack, id)) || objectParts(view, stack).length > 0) return [];
  const deployed = deployedServices(objectsOf(view, stack));
  const serving = servingVersions(view, stack, deployed, context.nowMs());
  if (serving.size === 0 && hasVersionsOf(view, current, deployed)) return [];
  // It differs from the history only in its versions. A restore of anything less would remove or stop a service.
  const versions = new Map<string, Service>();
  for (const { name, mode } of servicesOf(view, current)) {
    const service = serving.get(name) ?? deployed.find(({ spec }) => spec.name === name);
    if (service === undefined) return [];
    versions.set(name, { ...service, spec: { ...service.spec, mode } });
  }
  return saveRevision(context, stack, 0, { id, backupIds: [], services: [] }, versions);
}

function hasVersionsOf(view: StateView, revision: StoredRevision, services: readonly Service[]): boolean {
  const tasks = new Map(servicesOf(view, revision).map(({ name, task }) => [name, task]));
  return services
    .map(({ spec }) => namedSpec(view, spec))
    .every(({ name, task }) => isSameVersion(task, tasks.get(name) ?? task));
}

/** What ran on the backups that were taken under the history's `revision`. The newest of them decides. */
export function servedRevision(
  view: StateView,
  revision: StoredRevision,
  newest: VolumeBackup,
): StoredRevision {
  const { stack, number, meta } = revision;
  const saved = view.get('revision', savedRevisionId(stack, newest.operationId));
  // A deployment may have come between the saving and the capture.
  if (saved === undefined || saved.meta.version < meta.version) return revision;
  const isCurrent = number === view.get('stack', stack)?.revision;
  // The restore of a current revision leaves the services as they are.
  return isCurrent && hasVersionsOf(view, saved, deployedServices(objectsOf(view, stack))) ? revision : saved;
}

/** Whether {@link servedRevision} may still choose this revision of a backup. */
export function isOfSingleBackups(view: StateView, { stack, backup, meta }: StoredRevision): boolean {
  const id = backup?.id ?? '';
  const operation = view.get('volumeOperation', id);
  if (operation !== undefined && !hasEnded(operation)) return true;
  return (
    backupsOfCapture(view, id).length > 0 &&
    revisionsOf(view, stack).some((one) => one.meta.version < meta.version)
  );
}
