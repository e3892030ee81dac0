/** Makes cluster images of those that were built or loaded on one node, which other nodes cannot pull (ADR 97). */
import { errorMessage, hasCode } from '../../../base/errors.ts';
import type { ImageView } from '../../../model/images/objects.ts';
import { clusterReference, engineImage, imageName } from '../../../model/images/reference.ts';
import { imageNamed, type NamedImage } from '../../../model/images/resolve.ts';
import { containersOf } from '../../../model/pod.ts';
import { type HeldImage, predatesProjects, type StackInventory } from '../../../model/stack/project.ts';
import { isLive } from '../../../model/task-state.ts';
import { onlyHoldersOf, type ProjectFacts } from '../../../stacks/plan/project/members.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError, printWarnings } from '../../output/format.ts';

interface Copy extends HeldImage {
  readonly nodeId: string;
  readonly hostname: string;
}

interface ImageFacts extends Pick<ProjectFacts, 'inventory' | 'here' | 'nodes' | 'deployed' | 'tasks'> {
  readonly pushed: readonly ImageView[];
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

/** The newest cluster image that has the name, or that the stack runs under it. */
function knownImage({ pushed, deployed }: ImageFacts, name: string): ImageView | undefined {
  const running = new Set(deployed.flatMap(({ spec }) => containersOf(spec.task).map(({ image }) => image)));
  return pushed
    .filter(({ id, names }) => names.includes(imageName(name)) || running.has(clusterReference(name, id)))
    .toSorted((a, b) => b.meta.createdAt - a.meta.createdAt)[0];
}

/** The copy that all nodes should run: this node's, or else the newest. Undefined if each can use its own, or pull. */
function sourceOf(facts: ImageFacts, name: string, copies: readonly Copy[]): Copy | undefined {
  // A new reference would replace the task, and an older node would delete its anonymous volumes.
  const older = new Set<string>(facts.nodes.filter(predatesProjects).map(({ id }) => id));
  if (
    facts.tasks.some((task) => isLive(task) && older.has(task.nodeId) && task.spec.container.image === name)
  )
    return undefined;
  const isLacking = onlyHoldersOf(facts.inventory, name).length > 0;
  const own = copies.find(({ nodeId }) => nodeId === facts.here);
  if (own === undefined)
    return isLacking && imageNamed(facts.pushed, name) === undefined
      ? copies.toSorted((a, b) => b.changedAt - a.changedAt)[0]
      : undefined;
  const differs = copies.some((one) => one.architecture === own.architecture && one.content !== own.content);
  return own.isLocal && (isLacking || differs || knownImage(facts, name) !== undefined) ? own : undefined;
}

/** Resolves to the cluster image for each name that needs one; null for those that a dry run would share. */
export async function shareImages(
  cli: CliEnv,
  api: ApiConnection,
  facts: ImageFacts,
  isDryRun: boolean,
): Promise<Map<string, NamedImage | null>> {
  const all = facts.inventory.nodes.flatMap(({ nodeId, hostname, images }) =>
    images.map((image): Copy => ({ ...image, nodeId, hostname })),
  );
  const shared = new Map<string, NamedImage | null>();
  for (const [name, copies] of Map.groupBy(all, (copy) => copy.name)) {
    const source = sourceOf(facts, name, copies);
    const image = source && (await share(cli, api, facts, source, isDryRun));
    if (image !== undefined) shared.set(name, image && { ...image, names: [imageName(name)] });
  }
  return shared;
}

/** Undefined if the copy stays on its node. */
async function share(
  cli: CliEnv,
  api: ApiConnection,
  facts: ImageFacts,
  { name, nodeId, hostname, clusterTags, changedAt }: Copy,
  isDryRun: boolean,
): Promise<ImageView | null | undefined> {
  const known = knownImage(facts, name);
  if (known !== undefined && known.nodes.length > 0) {
    if (clusterTags.includes(engineImage(clusterReference(name, known.id)))) return known;
    if (changedAt < known.meta.createdAt) {
      printWarnings(cli, [
        `${name} on ${hostname} is older than the cluster's, and is not used; to use it, run "docker tag ${name} ${name}" there`,
      ]);
      return known;
    }
  }
  // Another node must not pass off its own image as a registry's.
  if (nodeId !== facts.here && (await api.call('image.lookup', { image: name })).image !== name)
    return undefined;
  printError(cli, `note: ${isDryRun ? 'would share' : 'sharing'} the image ${name} of node ${hostname}`);
  try {
    return isDryRun ? null : await api.call('image.share', { image: name, node: nodeId });
  } catch (error) {
    // With a known image, the services would go on with that older one.
    if (known !== undefined || !hasCode(error, 'FAILED_PRECONDITION')) throw error;
    printWarnings(cli, [`cannot share ${name}, so each node has only its own: ${errorMessage(error)}`]);
    return undefined;
  }
}
