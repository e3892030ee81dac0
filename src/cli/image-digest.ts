/**
 * Resolves image tags to digests and platforms, so that all nodes run the same image and a rollback restores the
 * previous one. The daemon's engine queries the registry, with its own mirrors and certificates, as it does for the
 * Docker CLI.
 */
import { type DistributionInfo, type ImageInfo, imageOrigin } from '../model/image-origin.ts';
import { repositoryOf } from '../model/image-reference.ts';
import type { Service } from '../model/objects.ts';
import { platformMatches } from '../model/placement/platform.ts';
import { mapContainers, podContainers } from '../model/pod.ts';
import type { Placement, ServiceSpec } from '../model/spec.ts';
import { STACK_IMAGE_LABEL } from '../compose/service/service.ts';
import type { SwarmdCommand } from './command.ts';
import type { CliEnv } from './context.ts';
import { endpointOf } from './connection/host.ts';
import { printError } from './output/format.ts';

/** Timeout for resolving one image. */
const RESOLVE_TIMEOUT_MS = 15_000;

type Platforms = Placement['platforms'];

export interface ResolvedImage {
  /** The reference, with a digest if the registry returned one. */
  readonly image: string;
  /** Empty means any platform; absent means unknown. */
  readonly platforms?: Platforms;
}

/** Resolves `image`. If the registry lookup fails, prints a warning and returns it unchanged. */
export async function resolveImage(
  cli: CliEnv,
  command: SwarmdCommand,
  image: string,
  registryAuth?: string,
): Promise<ResolvedImage> {
  const found = await queryRegistry(cli, command, image, registryAuth);
  if (found !== null) return found;
  printError(
    cli,
    `warning: cannot resolve the digest of ${image}; nodes pull it by its tag and may get different versions`,
  );
  return { image };
}

/** `spec` with the image and its platforms. Platforms that came with the pinned image of `before` do not carry over to another. */
export function withImage(spec: ServiceSpec, resolved: ResolvedImage, before?: ServiceSpec): ServiceSpec {
  const { container, placement } = spec.task;
  const previous = before?.task.container.image ?? '';
  const isStale = previous.includes('@') && previous !== resolved.image;
  const platforms = resolved.platforms ?? (isStale ? [] : placement.platforms);
  const task = {
    ...spec.task,
    container: { ...container, image: resolved.image },
    placement: { ...placement, platforms },
  };
  return { ...spec, task };
}

/** When a stack's images are resolved: at every deployment, only if the file names another image, or never. */
export const resolveModes = ['always', 'changed', 'never'] as const;
export type ResolveMode = (typeof resolveModes)[number];

/**
 * Pins the images of a stack's services according to `mode`. A service whose image name is unchanged keeps its current
 * digest if the lookup is skipped or fails.
 */
export async function pinStack(
  cli: CliEnv,
  command: SwarmdCommand,
  mode: ResolveMode,
  services: readonly ServiceSpec[],
  existing: readonly Service[],
  registryAuthOf: (image: string) => string | undefined,
): Promise<ServiceSpec[]> {
  const lookups = new Map<string, Promise<ResolvedImage>>();
  const query = async (image: string): Promise<ResolvedImage> => {
    const found = await queryRegistry(cli, command, image, registryAuthOf(image));
    if (found !== null) return found;
    const others = 'others pull it by its tag and may get different ones';
    printError(
      cli,
      `warning: cannot resolve the digest of ${image}: services that run it keep their version, ${others}`,
    );
    return { image };
  };
  const lookUp = (image: string): Promise<ResolvedImage> => {
    const found = lookups.get(image) ?? query(image);
    lookups.set(image, found);
    return found;
  };
  const pinImage: PinImage = async (image, running) => {
    const isLookedUp = mode === 'always' || (mode === 'changed' && running === null);
    const found = isLookedUp ? await lookUp(image) : { image };
    return found.platforms === undefined ? (running ?? found) : found;
  };
  const before = new Map(existing.map(({ spec }) => [spec.name, spec]));
  return await Promise.all(services.map((spec) => pinService(spec, before.get(spec.name), pinImage)));
}

/** `running` is the service's current image, if it has the same name. */
type PinImage = (image: string, running: ResolvedImage | null) => Promise<ResolvedImage>;

async function pinService(
  spec: ServiceSpec,
  before: ServiceSpec | undefined,
  pinImage: PinImage,
): Promise<ServiceSpec> {
  const running = (image: string): ResolvedImage =>
    image.includes('@') ? { image, platforms: before?.task.placement.platforms ?? [] } : { image };
  const { image } = spec.task.container;
  const isSame = before?.labels[STACK_IMAGE_LABEL] === image;
  const images = new Map([['', await pinImage(image, isSame ? running(before.task.container.image) : null)]]);
  for (const { name, container } of podContainers(spec.task)) {
    const was = before && podContainers(before.task).find((one) => one.name === name)?.container.image;
    const isKept = was !== undefined && was.split('@')[0] === container.image;
    images.set(name, await pinImage(container.image, isKept ? running(was) : null));
  }
  const task = mapContainers(spec.task, (one, name) => ({
    ...one,
    image: images.get(name)?.image ?? one.image,
  }));
  if (task.placement.platforms.length > 0) return { ...spec, task };
  const platforms = commonPlatforms([...images.values()].map((one) => one.platforms ?? []));
  return { ...spec, task: { ...task, placement: { ...task.placement, platforms } } };
}

/** The platforms that all images of a pod run on; an empty list allows any. Without a common one, the first image decides. */
function commonPlatforms(lists: readonly Platforms[]): Platforms {
  const [first = [], ...others] = lists.filter((list) => list.length > 0);
  const common = first.filter((one) =>
    others.every((list) => list.some((other) => platformMatches(other, one))),
  );
  return common.length > 0 ? common : first;
}

/** Resolves `image`. Returns it unchanged if no registry applies, and null if the lookup fails. */
async function queryRegistry(
  cli: CliEnv,
  command: SwarmdCommand,
  image: string,
  registryAuth: string | undefined,
): Promise<ResolvedImage | null> {
  if (image === '') return { image };
  const timeout = new AbortController();
  const timer = cli.clock.setTimer(RESOLVE_TIMEOUT_MS, () => timeout.abort());
  const signal = AbortSignal.any([cli.interrupt, timeout.signal]);
  const headers = registryAuth === undefined ? {} : { 'X-Registry-Auth': registryAuth };
  const query: QueryEngine = (path) =>
    cli.queryEngine(endpointOf(command, cli), path, path.startsWith('/images/') ? {} : headers, signal);
  let found: ResolvedImage | null = null;
  try {
    found = await resolveWith(query, image, (text) => printError(cli, `warning: ${text}`));
  } catch {
    cli.interrupt.throwIfAborted();
  } finally {
    timer.cancel();
  }
  // A reference with a digest means the same on every node without a registry's help.
  return found ?? (image.includes('@') ? { image } : null);
}

type QueryEngine = (path: string) => Promise<{ readonly status: number; readonly body: unknown }>;

async function resolveWith(
  query: QueryEngine,
  image: string,
  warn: (text: string) => void,
): Promise<ResolvedImage | null> {
  const isPinned = image.includes('@');
  const local = await query(`/images/${image}/json`);
  // The daemon has no working engine, so nothing can be resolved.
  if (local.status !== 200 && local.status !== 404) return { image };
  const info = (local.body ?? {}) as ImageInfo;
  const origin = local.status === 404 || isPinned ? 'registry' : imageOrigin(image, info);
  const own = { image, platforms: [] };
  if (origin === 'local') return own;
  const { status, body } = await query(`/distribution/${image}/json`);
  const found = (body ?? {}) as DistributionInfo & { readonly message?: string; readonly reason?: string };
  // A daemon of version 0.1.0 sends only the text.
  if (found.reason === 'no-engine' || found.message?.includes('no container engine') === true)
    return { image };
  const digest = found.Descriptor?.digest;
  if (status !== 200 || digest === undefined) return null;
  if (origin === 'unknown' && digest !== info.Id) {
    const pushed = await query(`/distribution/${repositoryOf(image)}@${info.Id}/json`);
    if ((pushed.body as DistributionInfo | null)?.Descriptor?.digest !== info.Id) {
      warn(
        `${image} is not pinned: this node has a build that is not in the registry; push it, or pull the registry's`,
      );
      return own;
    }
  }
  return { image: isPinned ? image : `${image}@${digest}`, platforms: platformsOf(found) };
}

/** Without variants, which nodes do not report, and without attestations, which are listed as `unknown/unknown`. */
function platformsOf({ Platforms: listed }: DistributionInfo): Platforms {
  const platforms = (listed ?? [])
    .map(({ os = '', architecture = '' }) => ({ os, architecture }))
    .filter(({ os, architecture }) => os !== 'unknown' && architecture !== 'unknown');
  return [...new Map(platforms.map((one) => [`${one.os}/${one.architecture}`, one])).values()];
}
