/** Reads and changes the records of cluster images. Invariant: a name belongs to one image at most. */
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { ImageLocation, ImageRegistration, ImageReport } from '../../../model/images/messages.ts';
import type { ClusterImage, ImageView } from '../../../model/images/objects.ts';
import { clusterDigest, clusterReference, hexOf, imageName } from '../../../model/images/reference.ts';
import { imageNamed } from '../../../model/images/resolve.ts';
import { NEW_META } from '../../../model/meta.ts';
import { isNodeUp } from '../../../model/objects.ts';
import type { Action } from '../../state/actions.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import { withReplaced } from './names.ts';
import { copyCandidates, copyTargets, IMAGES_MAX, imageUsers, nodesAmong, rankedHolders } from './plan.ts';
import { whyNotDialable } from '../../../model/network/overlay-report.ts';

function update(image: ClusterImage, change: Partial<ClusterImage>): Action {
  return { kind: 'update', table: 'image', object: { ...image, ...change }, expect: image.meta.version };
}

/** The image with this name, reference, digest or prefix of a digest; `name` is set if it was found by that. */
function findImage(view: StateView, ref: string): { readonly image: ClusterImage; readonly name?: string } {
  const byName = imageNamed(view.all('image'), ref);
  if (byName !== undefined) return { image: byName, name: imageName(ref) };
  // Shorter prefixes could be the names of other images.
  const prefix = /^(?:sha256:)?([0-9a-f]{12,64})$/.exec(clusterDigest(ref) ?? ref)?.[1];
  const [image, other] =
    prefix === undefined ? [] : [...view.all('image')].filter(({ id }) => hexOf(id).startsWith(prefix));
  if (image === undefined)
    throw new SwarmdError('NOT_FOUND', `the cluster has no image ${ref}; list them with "swarmd image ls"`);
  if (other !== undefined) throw invalidArgument(`${ref} matches several images`);
  return { image };
}

function viewsOf(view: StateView, images: readonly ClusterImage[], name?: string): ImageView[] {
  if (images.length === 0) return [];
  const users = imageUsers(view);
  const candidates = copyCandidates(view);
  return images.map(({ builds: _private, ...image }) => ({
    ...image,
    ...(image.builtFor && { builtFor: image.builtFor.map(({ inputs: _hidden, ...one }) => one) }),
    reference: clusterReference(name ?? image.pushedAs, image.id),
    nodes: nodesAmong(view, image.holders)
      .filter(isNodeUp)
      .map(({ description }) => description.hostname),
    missingCopies: copyTargets(view, image, candidates).length,
    usedBy: [...(users.get(image.id) ?? [])].sort(),
  }));
}

export function listImages(view: StateView): ImageView[] {
  return viewsOf(view, [...view.all('image')]);
}

export function inspectImage(view: StateView, ref: string): ImageView {
  const { image, name } = findImage(view, ref);
  return viewsOf(view, [image], name)[0] as ImageView;
}

/** Records a push by the node `holder`. It restarts the lifetime of an unused image. */
export function registration(
  view: StateView,
  holder: NodeId,
  { digest, name, platform, sizeBytes }: ImageRegistration,
  nowMs: number,
  takesName = true,
): Action[] {
  const names = takesName ? [name] : [];
  const before = takesName ? imageNamed(view.all('image'), name) : undefined;
  const renamed =
    before === undefined || before.id === digest
      ? []
      : [update(before, { names: before.names.filter((one) => one !== name) })];
  const known = view.get('image', digest);
  if (known === undefined) {
    if (view.count('image') >= IMAGES_MAX) {
      const message = `the cluster has ${IMAGES_MAX} images, which is the limit; remove some with "swarmd image rm"`;
      throw new SwarmdError('RESOURCE_EXHAUSTED', message);
    }
    const meta = NEW_META;
    const object = {
      id: digest,
      meta,
      names,
      pushedAs: name,
      platform,
      sizeBytes,
      holders: [holder],
    };
    return [{ kind: 'create', table: 'image', object }, ...renamed];
  }
  const change = {
    names: [...new Set([...known.names, ...names])],
    pushedAs: name,
    holders: rankedHolders(view, [...known.holders, holder]),
    ...(known.unusedSince === undefined ? {} : { unusedSince: nowMs }),
  };
  return [update(known, change), ...renamed];
}

/** Removes a name, or all names if `ref` is none; and the image, if that leaves it unnamed and unused. */
export function untagging(view: StateView, ref: string): { readonly id: string; readonly action: Action } {
  const { image, name } = findImage(view, ref);
  const { id, meta } = image;
  const names = name === undefined ? [] : image.names.filter((one) => one !== name);
  const renamed = withReplaced(image, (one) => (name ?? one.name) === one.name);
  if (names.length > 0 || imageUsers(view).has(id)) return { id, action: update(renamed, { names }) };
  return { id, action: { kind: 'delete', table: 'image', id, expect: meta.version } };
}

/** Makes the records agree with what a node reports. */
export function holderChanges(view: StateView, nodeId: NodeId, report: ImageReport): Action[] {
  const whole = new Set(report.whole);
  return [...view.all('image')].flatMap((image) => {
    const isListed = image.holders.includes(nodeId);
    if (isListed === whole.has(image.id)) return [];
    if (isListed) return [update(image, { holders: image.holders.filter((id) => id !== nodeId) })];
    const holders = rankedHolders(view, [...image.holders, nodeId]);
    return holders.includes(nodeId) ? [update(image, { holders })] : [];
  });
}

/** The reported images that the cluster has released. */
export function released(view: StateView, { whole, partial }: ImageReport): string[] {
  return [...whole, ...partial].filter((digest) => view.get('image', digest) === undefined);
}

export function locateImage(view: StateView, digest: string): ImageLocation {
  const image = view.get('image', digest);
  if (image === undefined) {
    const message =
      'the cluster no longer has this image; build it again, or push it with "swarmd image push"';
    throw new SwarmdError('NOT_FOUND', message);
  }
  const holders = nodesAmong(view, rankedHolders(view, image.holders));
  const obstacles = holders.filter(isNodeUp).flatMap(({ description }) => {
    const why = whyNotDialable(description);
    return why === null ? [] : `${description.hostname}: ${why}`;
  });
  return {
    sizeBytes: image.sizeBytes,
    ...(obstacles.length > 0 && { obstacles }),
    sources: holders.filter(isNodeUp).flatMap(({ id, description, manager, rpcAddress }) => {
      const address = manager?.address ?? rpcAddress;
      const isTrusted = manager !== undefined && clusterSupports(view, 'clusterBuilds');
      return address === undefined || whyNotDialable(description) !== null
        ? []
        : [{ nodeId: id, hostname: description.hostname, address, ...(isTrusted && { isTrusted }) }];
    }),
    down: holders.filter((node) => !isNodeUp(node)).map(({ description }) => description.hostname),
  };
}
