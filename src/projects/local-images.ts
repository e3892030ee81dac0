/** Makes cluster images of those that were built or loaded, so that specs name their content (ADR 97). */
import { errorMessage, hasCode } from '../base/errors.ts';
import type { ImageView } from '../model/images/objects.ts';
import { imageName, UNKNOWN_DIGEST } from '../model/images/reference.ts';
import type { NamedImage } from '../model/images/resolve.ts';
import type { ServiceSpec } from '../model/spec.ts';
import type { HeldImage, StackInventory } from '../model/stack/project.ts';
import {
  type Copy,
  type ImageFacts,
  imagesUsedBy,
  isCopyOf,
  isSuperseded,
  keepsName,
  knownImage,
  mayBeLocal,
  rebuiltElsewhere,
  shareableNames,
  sourceOf,
  yieldsToRebuild,
  keepsSharedImage,
} from '../stacks/plan/project/local-images.ts';
import type { ApiCaller, Cluster } from './ports.ts';

type RegistryCheck = (image: string) => Promise<boolean>;

/** The inventory, with the registries' word on the images whose engines do not know where they came from. */
export async function withOrigins(facts: ImageFacts, isInRegistry: RegistryCheck): Promise<StackInventory> {
  const answers = new Map<string, Promise<boolean>>();
  const decided = async (one: HeldImage): Promise<HeldImage> =>
    one.isOriginUnknown === true && mayBeLocal(facts, one)
      ? {
          ...one,
          isLocal: !(await answers.getOrInsertComputed(`${one.name}@${one.digests?.[0]}`, isInRegistry)),
        }
      : one;
  const nodes = await Promise.all(
    facts.inventory.nodes.map(async (node) => ({
      ...node,
      images: await Promise.all(node.images.map(decided)),
    })),
  );
  return { ...facts.inventory, nodes };
}

interface ShareOptions {
  readonly isDryRun: boolean;
  /** Only images that are shared already are used. */
  readonly readOnly: boolean;
  readonly isInRegistry: RegistryCheck;
}

export interface SharedImages {
  /** The names that tie no service to a node. */
  readonly names: readonly string[];
  /** The cluster images of each service, by its name. */
  readonly byService: ReadonlyMap<string, readonly NamedImage[]>;
}

export async function shareImages(
  cluster: Cluster,
  services: readonly ServiceSpec[],
  facts: ImageFacts,
  options: ShareOptions,
): Promise<SharedImages> {
  const names: string[] = [];
  const byService = new Map<string, NamedImage[]>();
  for (const name of shareableNames(facts.inventory, services)) {
    const source = await chooseSource(cluster, facts, name, options.isInRegistry);
    const users = services.filter(
      (spec) =>
        imagesUsedBy(spec).includes(name) &&
        (source ? !keepsName(facts, spec, source) : keepsSharedImage(facts, spec, name)),
    );
    if (source === undefined && users.length === 0) continue;
    if (users.length > 0) {
      const image = source ? await share(cluster, facts, source, options) : knownImage(facts, name);
      if (image === undefined) continue;
      for (const spec of users)
        byService.getOrInsert(spec.name, []).push({ ...image, names: [imageName(name)] });
    }
    names.push(name);
  }
  return { names, byService };
}

async function resolves(api: ApiCaller, name: string): Promise<boolean> {
  return (await api.call('image.lookup', { image: name })).image !== name;
}

/** Prefers another node's later build, or warns that it is not used. */
async function chooseSource(
  cluster: Cluster,
  facts: ImageFacts,
  name: string,
  isInRegistry: RegistryCheck,
): Promise<Copy | undefined> {
  const [source, rebuilt] = [sourceOf(facts, name), rebuiltElsewhere(facts, name)];
  if (rebuilt === undefined) return source;
  const yields = source !== undefined && yieldsToRebuild(facts, source, rebuilt);
  if (yields && !(await isInRegistry(name)) && !(await resolves(cluster.api, name))) return rebuilt;
  const reason = yields ? 'a registry has that name' : 'this node has its own';
  cluster.report(
    'warning',
    `${name} on ${rebuilt.hostname} is newer, but is not shared because ${reason}; to run it, load it on this node`,
  );
  return source;
}

/** Undefined if the copy stays on its node. A dry run gets a placeholder for a new image. */
async function share(
  cluster: Cluster,
  facts: ImageFacts,
  copy: Copy,
  { isDryRun, readOnly }: ShareOptions,
): Promise<Pick<ImageView, 'id' | 'platform'> | undefined> {
  const { name, nodeId, hostname, architecture } = copy;
  const known = knownImage(facts, name);
  if (known !== undefined && known.nodes.length > 0) {
    if (isCopyOf(known, copy)) return known;
    if (isSuperseded(facts, copy, known)) {
      cluster.report(
        'warning',
        `${name} on ${hostname} is older than the cluster's, and is not used; to use it, run "docker tag ${name} ${name}" there`,
      );
      return known;
    }
  }
  if (readOnly) return known;
  // Another node must not pass off its own image as a registry's.
  if (nodeId !== facts.here && (await resolves(cluster.api, name))) return undefined;
  cluster.report('progress', `${isDryRun ? 'would share' : 'Sharing'} the image ${name} of node ${hostname}`);
  if (isDryRun) return { id: UNKNOWN_DIGEST, platform: { os: 'linux', architecture } };
  try {
    return await cluster.api.call('image.share', { image: name, node: nodeId });
  } catch (error) {
    // With a known image, the services would go on with that older one.
    if (known !== undefined || !hasCode(error, 'FAILED_PRECONDITION')) throw error;
    cluster.report(
      'warning',
      `cannot share ${name}, so other nodes may lack the image or run another version: ${errorMessage(error)}`,
    );
    return undefined;
  }
}
