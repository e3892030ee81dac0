/**
 * Decides which content a project's image names stand for, where no registry does (ADR 97).
 * Invariant: a service that runs an image by its name is not restarted only to get an exact reference.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { ImageView } from '../../../model/images/objects.ts';
import { clusterReference, engineImage, imageName } from '../../../model/images/reference.ts';
import { imageNamed, imagesOfServices, mountedImages } from '../../../model/images/resolve.ts';
import { isBuildOfOthers, isDeployersBuild, latestBuilds } from '../../../model/images/stack-names.ts';
import { byCreation, replicaKey } from '../../../model/slots/slot.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { type HeldImage, predatesProjects, type StackInventory } from '../../../model/stack/project.ts';
import { isLive } from '../../../model/task-state.ts';
import { onlyHoldersOf, type ProjectFacts } from './members.ts';

/** An image on one node. */
export interface Copy extends HeldImage {
  readonly nodeId: string;
  readonly hostname: string;
}

export interface ImageFacts extends Omit<ProjectFacts, 'bound'> {
  readonly pushed: readonly ImageView[];
}

export function copiesIn({ nodes }: StackInventory): Copy[] {
  return nodes.flatMap(({ nodeId, hostname, images }) => images.map((one) => ({ ...one, nodeId, hostname })));
}

function copiesOf({ inventory }: ImageFacts, name: string): Copy[] {
  return copiesIn(inventory).filter((one) => one.name === name);
}

/** The inventory without the images of these names, which tie no service to a node. */
export function withoutImages(inventory: StackInventory, images: readonly string[]): StackInventory {
  const names = new Set(images.map(imageName));
  const nodes = inventory.nodes.map((node) => ({
    ...node,
    images: node.images.filter(({ name }) => !names.has(imageName(name))),
  }));
  return { ...inventory, nodes };
}

/**
 * The inventory without the copies that do not tell what a name means in the stack. All stacks share an engine's tags,
 * so a copy may be another stack's build, or older than this stack's.
 */
export function withoutBuilds(
  inventory: StackInventory,
  pushed: readonly ImageView[],
  stack: string,
): StackInventory {
  const isIgnored = (copy: HeldImage): boolean => {
    const name = imageName(copy.name);
    return pushed.some((image) =>
      isCopyOf(image, copy)
        ? isBuildOfOthers(image, name, stack)
        : latestBuilds(image, stack).some((one) => one.name === name && one.builtAt > copy.changedAt),
    );
  };
  const nodes = inventory.nodes.map((node) => ({
    ...node,
    images: node.images.filter((copy) => !isIgnored(copy)),
  }));
  return { ...inventory, nodes };
}

/** The images that the service runs or mounts. */
export function imagesUsedBy(spec: ServiceSpec): string[] {
  return [...imagesOfServices([spec]), ...mountedImages(spec.task)];
}

const SHARE_IMAGE_LABEL = 'swarmd.share-image';

/** The images that nodes hold, except those that a service keeps out of the cluster's store. */
export function shareableNames(inventory: StackInventory, services: readonly ServiceSpec[]): Set<string> {
  const keptOut = services
    .filter(({ labels }) => labels[SHARE_IMAGE_LABEL] === 'false')
    .flatMap(imagesUsedBy);
  return new Set(copiesIn(inventory).map(({ name }) => name)).difference(new Set(keptOut));
}

/** The newest cluster image that has the name, or that the stack runs under it. */
export function knownImage({ pushed, deployed }: ImageFacts, name: string): ImageView | undefined {
  const running = new Set(deployed.flatMap(({ spec }) => imagesUsedBy(spec)));
  return pushed
    .filter((image) => !isDeployersBuild(image) || image.names.length > 0)
    .filter(({ id, names }) => names.includes(imageName(name)) || running.has(clusterReference(name, id)))
    .toSorted((a, b) => b.meta.createdAt - a.meta.createdAt)[0];
}

export function isCopyOf({ id }: ImageView, { name, clusterTags }: HeldImage): boolean {
  return clusterTags.includes(engineImage(clusterReference(name, id)));
}

/**
 * Whether `copy` is a leftover, because another node has since given the name to `known`. The age of the copy
 * alone does not tell: `docker load` keeps the date of the build.
 */
export function isSuperseded(facts: ImageFacts, copy: Copy, known: ImageView): boolean {
  if (copy.changedAt >= known.meta.createdAt) return false;
  return (
    copiesOf(facts, copy.name).some((one) => isCopyOf(known, one) && one.changedAt > copy.changedAt) ||
    facts.inventory.nodes.some(
      ({ nodeId, isCurrent }) => !isCurrent && known.holders.some((id) => id === nodeId),
    )
  );
}

function differsElsewhere(facts: ImageFacts, { name, architecture, content }: Copy): boolean {
  return copiesOf(facts, name).some((one) => one.architecture === architecture && one.content !== content);
}

/** The copy that all nodes should run: this node's, or else the newest. Undefined if each uses its own. */
export function sourceOf(facts: ImageFacts, name: string): Copy | undefined {
  const { inventory, nodes, tasks, here, pushed } = facts;
  // A new reference would replace the task, and an older node would delete its anonymous volumes.
  const older = new Set<string>(nodes.filter(predatesProjects).map(({ id }) => id));
  if (tasks.some((task) => isLive(task) && older.has(task.nodeId) && task.spec.container.image === name))
    return undefined;
  const copies = copiesOf(facts, name);
  const isLacking = onlyHoldersOf(inventory, name).length > 0;
  const own = copies.find(({ nodeId }) => nodeId === here);
  if (own === undefined)
    return isLacking && imageNamed(pushed, name) === undefined
      ? copies.toSorted((a, b) => b.changedAt - a.changedAt)[0]
      : undefined;
  if (!own.isLocal) return undefined;
  if (isLacking || differsElsewhere(facts, own) || knownImage(facts, name) !== undefined) return own;
  const isUpgraded = inventory.nodes.some(
    (one) => one.nodeId === here && one.outdatedContainers !== undefined,
  );
  // A cluster image has one platform, and would keep the service off the nodes that have another's build.
  return isUpgraded && copies.every(({ architecture }) => architecture === own.architecture)
    ? own
    : undefined;
}

/** Another node's build that got the name after this node's copy did, and after the stack's image was stored. */
export function rebuiltElsewhere(facts: ImageFacts, name: string): Copy | undefined {
  const copies = copiesOf(facts, name);
  const own = copies.find(({ nodeId }) => nodeId === facts.here);
  if (own === undefined) return undefined;
  const known = knownImage(facts, name);
  const sinceMs = Math.max(own.changedAt, known?.meta.createdAt ?? 0);
  return copies
    .filter((one) => one.isLocal && one.architecture === own.architecture && one.content !== own.content)
    .filter((one) => one.changedAt > sinceMs && (known === undefined || !isCopyOf(known, one)))
    .toSorted((a, b) => b.changedAt - a.changedAt)[0];
}

/**
 * Whether this node's copy gives way to a later build of another node. A copy that was never shared may have
 * just been loaded, whatever its date. A name that was pushed is not for another node to change. A worker
 * must not be able to replace the code that a manager has, and runs.
 */
export function yieldsToRebuild(
  { pushed, nodes }: ImageFacts,
  { name, clusterTags }: Copy,
  rebuilt: Copy,
): boolean {
  const isTrusted = nodes.some(({ id, spec }) => id === rebuilt.nodeId && spec.role === 'manager');
  return isTrusted && clusterTags.length > 0 && imageNamed(pushed, name) === undefined;
}

/** The names of the services that have a replica whose image or bound files have been replaced. */
export function outdatedServices({ inventory, tasks }: Pick<ImageFacts, 'inventory' | 'tasks'>): Set<string> {
  const outdated = new Set(inventory.nodes.flatMap(({ outdatedContainers = [] }) => outdatedContainers));
  const latest = new Map(tasks.toSorted(byCreation).map((task) => [replicaKey(task), task]));
  return new Set(
    latest
      .values()
      .filter(({ status }) => outdated.has(status.container?.containerId ?? ''))
      .map(({ serviceAnnotations }) => serviceAnnotations.name),
  );
}

/** Whether the service is deployed with the bare name of `source`, and that still gives it the same content. */
export function keepsName(facts: ImageFacts, spec: ServiceSpec, source: Copy): boolean {
  const before = facts.deployed.find((one) => one.spec.name === spec.name);
  if (before === undefined || !imagesUsedBy(before.spec).includes(source.name)) return false;
  if (outdatedServices(facts).has(spec.name) || imageNamed(facts.pushed, source.name)) return false;
  if (source.isOriginUnknown !== true)
    return !differsElsewhere(facts, source) && onlyHoldersOf(facts.inventory, source.name).length === 0;
  // Earlier releases shared no such image, so other nodes may have lacked it all along.
  const holders = copiesOf(facts, source.name).filter(({ content }) => content === source.content);
  return (
    deepEqual(before.spec.mode, spec.mode) &&
    facts.tasks
      .filter((task) => task.serviceId === before.id && isLive(task))
      .every((task) => holders.some(({ nodeId }) => nodeId === task.nodeId))
  );
}

/** Whether a copy of unknown origin counts as built or loaded, unless its registry turns out to have it. */
export function mayBeLocal(
  { deployed, inventory }: ImageFacts,
  { name, digests = [], changedAt }: HeldImage,
): boolean {
  const exact = `${name}@${digests[0]}`;
  const pulls = [
    ...deployed.flatMap(({ spec, meta }) =>
      imagesUsedBy(spec).map((image) => ({ image, usedAt: meta.updatedAt })),
    ),
    ...inventory.nodes.flatMap(({ usedImages = [] }) => usedImages),
  ].filter(({ image }) => image.startsWith(`${name}@`));
  // While the registry is down, an old pull must not replace the version that the project has run since.
  return pulls.every(({ image, usedAt }) => image !== exact && usedAt < changedAt);
}

/** Whether the service runs a shared image of this name, while this node cannot tell what the name means now. */
export function keepsSharedImage(facts: ImageFacts, spec: ServiceSpec, name: string): boolean {
  const known = knownImage(facts, name);
  const before = facts.deployed.find((one) => one.spec.name === spec.name);
  if (known === undefined || before === undefined) return false;
  const isSilent = facts.inventory.nodes.some(({ nodeId, isCurrent }) => nodeId === facts.here && !isCurrent);
  return isSilent && imagesUsedBy(before.spec).includes(clusterReference(name, known.id));
}
