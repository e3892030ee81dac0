/** Decides when the images that a followed project has built take their names, and when they are built again. */
import type { StoredAttempt } from '../../../model/follow/attempt.ts';
import type { FollowedSource } from '../../../model/follow/source.ts';
import type { ClusterImage } from '../../../model/images/objects.ts';
import { clusterDigest, clusterReference, shownName } from '../../../model/images/reference.ts';
import { imagesOfServices } from '../../../model/images/resolve.ts';
import { newAttempt, putAttempt } from '../../records/stacks/attempts.ts';
import { revisionOf, revisionsOf, servicesOf } from '../../records/stacks/revisions.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { naming } from '../images/names.ts';
import { nodesAmong } from '../images/plan.ts';
import { appended } from './core/attempt-log.ts';
import { isPreparing } from './core/attempts.ts';

interface BuiltImage {
  readonly name: string;
  readonly image: ClusterImage;
}

/** The images that the applied commit built, except an image that a user has replaced since. */
function builtImages(view: StateView, { id, applied, failure }: FollowedSource): BuiltImage[] {
  const revision = revisionOf(view, id, applied.revision);
  const current = imagesOfServices(objectsOf(view, id).services.map(({ spec }) => spec));
  // The history may have dropped that revision.
  const references = revision === undefined ? current : imagesOfServices(servicesOf(view, revision));
  return references.flatMap((reference) => {
    const image = view.get('image', clusterDigest(reference) ?? '');
    if (image?.builds?.some(({ stack }) => stack === id) !== true) return [];
    if (failure === undefined && !current.includes(reference)) return [];
    // A reference does not keep the spelling of a registry's address.
    const isLastName = clusterReference(image.pushedAs, image.id) === reference;
    return { name: isLastName ? image.pushedAs : shownName(reference), image };
  });
}

/** Gives a commit's images their names in the stack, and an admin's in the cluster. Call it once the services are up. */
export function nameBuiltImages(view: StateView, source: FollowedSource): Action[] {
  const { id: stack, by, applied } = source;
  const isConfined = by !== undefined && by.role !== 'admin';
  // An admin's commit may have left a service on a deployer's build.
  const own = builtImages(view, source).filter(
    ({ image }) =>
      isConfined || image.builds?.some((one) => one.stack === stack && one.isConfined !== true) === true,
  );
  const images = new Map(own.map(({ name, image }) => [name, image.id]));
  return naming(view, { stack, images, takes: isConfined ? 'never' : 'unused', isConfined }, applied.at);
}

/** Whether a user has deployed, rolled back or restored since the commit, perhaps to undo a bad migration. */
function hasUserRevision(view: StateView, { id, applied, failure }: FollowedSource): boolean {
  const later = revisionsOf(view, id).filter(
    ({ number, cause }) => number > applied.revision && cause !== 'auto-update',
  );
  const wasRolledBack = failure !== undefined && view.get('stack', id)?.atomic?.state === 'rolled-back';
  return later.length > (wasRolledBack ? 1 : 0);
}

/**
 * Begins an attempt if every node that has a built image is down or removed, as after a restore on new machines.
 * The attempt records the lost images, so a build that fails is not begun again and again.
 */
export function rebuildLostImages(
  view: StateView,
  source: FollowedSource,
  latest: StoredAttempt,
  nowMs: number,
): Action[] {
  if (isPreparing(latest) || hasUserRevision(view, source)) return [];
  const lost = builtImages(view, source).filter(({ image }) =>
    nodesAmong(view, image.holders).every(({ status }) => status.state === 'down'),
  );
  const lostImages = lost.map(({ image }) => image.id);
  if (lostImages.every((id) => latest.lostImages?.includes(id))) return [];
  const attempt = newAttempt(view, source.id, latest.commit, nowMs);
  const log = appended(attempt.log, `No node that is up has ${lost.map(({ name }) => name).join(', ')}\n`);
  return putAttempt(view, { ...attempt, values: latest.values, lostImages, log });
}
