/** Makes cluster images of those that were built or loaded on the daemon's node, which other nodes cannot pull. */
import { imageName } from '../../../model/images/reference.ts';
import { imageNamed, type NamedImage, withExactImages } from '../../../model/images/resolve.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { StackInventory } from '../../../model/stack/project.ts';
import { onlyHoldersOf } from '../../../stacks/plan/project/members.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';

function isAmong(images: readonly string[], image: string): boolean {
  return images.some((one) => imageName(one) === imageName(image));
}

/** One that was pushed before may have been rebuilt since. Those in `built` are pushed after their builds. */
export function imagesToShare(
  inventory: StackInventory,
  here: string,
  pushed: readonly NamedImage[],
  built: readonly string[],
): string[] {
  return (inventory.nodes.find(({ nodeId }) => nodeId === here)?.images ?? [])
    .flatMap(({ name, isLocal }) => (isLocal && !isAmong(built, name) ? name : []))
    .filter((name) => onlyHoldersOf(inventory, name).length > 0 || imageNamed(pushed, name) !== undefined);
}

/** The inventory without the images that any node can get from the cluster, once `upcoming` are pushed. */
export function withoutClusterImages(
  inventory: StackInventory,
  pushed: readonly NamedImage[],
  upcoming: readonly string[],
): StackInventory {
  const nodes = inventory.nodes.map((node) => ({
    ...node,
    images: node.images.filter(
      ({ name }) => !isAmong(upcoming, name) && imageNamed(pushed, name) === undefined,
    ),
  }));
  return { ...inventory, nodes };
}

/** Pushes the images, and returns the services with their exact references. */
export async function shareImages(
  cli: CliEnv,
  api: ApiConnection,
  services: readonly ServiceSpec[],
  images: readonly string[],
  isDryRun: boolean,
): Promise<readonly ServiceSpec[]> {
  if (images.length === 0) return services;
  printError(
    cli,
    `note: ${isDryRun ? 'would push' : 'pushing'} this node's ${images.join(', ')} to the cluster`,
  );
  const pushed: NamedImage[] = [];
  for (const image of isDryRun ? [] : images) pushed.push(await api.call('image.push', { image }));
  return services.map((spec) => withExactImages(spec, pushed));
}
