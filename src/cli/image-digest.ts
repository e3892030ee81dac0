/**
 * Resolves image tags to digests and platforms, so that all nodes run the same image and a rollback restores the
 * previous one. The daemon's engine queries the registry, with its own mirrors and certificates, as it does for the
 * Docker CLI.
 */
import type { ResolveMode } from '../model/image-origin.ts';
import { exactImage, imagesOfServices } from '../model/images/resolve.ts';
import type { Service } from '../model/objects.ts';
import type { ServiceSpec } from '../model/spec.ts';
import { isOfProject } from '../model/stack/project.ts';
import { pinServices } from '../registry/pin-images.ts';
import {
  type QueryEngine,
  RESOLVE_TIMEOUT_MS,
  type ResolvedImage,
  resolveWith,
} from '../registry/resolve-image.ts';
import type { SwarmdCommand } from './command.ts';
import type { ApiConnection, CliEnv } from './context.ts';
import { listPushed } from '../builds/pushed.ts';
import { endpointOf } from './connection/host.ts';
import { mayCall } from './connection/permitted.ts';
import { printError } from './output/format.ts';

export type { ResolvedImage, ResolveMode };

/** Resolves `image`. If the registry lookup fails, prints a warning and returns it unchanged. */
export async function resolveImage(
  cli: CliEnv,
  command: SwarmdCommand,
  api: ApiConnection,
  image: string,
  registryAuth?: string,
): Promise<ResolvedImage> {
  const pushed = image === '' ? [] : await listPushed(api, [image]);
  const found = exactImage(pushed, image) ?? (await queryRegistry(cli, command, api, image, registryAuth));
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

/** {@link pinServices} through the daemon's engine, with a warning for each lookup that fails. */
export async function pinStack(
  cli: CliEnv,
  command: SwarmdCommand,
  api: ApiConnection,
  mode: ResolveMode,
  services: readonly ServiceSpec[],
  existing: readonly Service[],
  registryAuthOf: (image: string) => string | undefined,
): Promise<ServiceSpec[]> {
  const unresolved: string[] = [];
  const query = async (image: string): Promise<ResolvedImage> => {
    const found = await queryRegistry(cli, command, api, image, registryAuthOf(image));
    if (found !== null) return found;
    unresolved.push(image);
    const others = 'others pull it by its tag and may get different ones';
    printError(
      cli,
      `warning: cannot resolve the digest of ${image}: services that run it keep their version, ${others}`,
    );
    return { image };
  };
  const pushed = await listPushed(api, imagesOfServices(services));
  const pinned = await pinServices(mode, services, { existing, pushed }, query);
  // Only an admin may learn which nodes have an image.
  if (unresolved.length > 0 && services.some(isOfProject) && !(await mayCall(api, 'engine.read')))
    printError(
      cli,
      `warning: ${unresolved.sort().join(', ')}: an image that was built or loaded on a node reaches the others only when an admin runs "swarmd up" or "swarmd image push"`,
    );
  return pinned;
}

/** Resolves `image`. Returns it unchanged if no registry applies, and null if the lookup fails. */
async function queryRegistry(
  cli: CliEnv,
  command: SwarmdCommand,
  api: ApiConnection,
  image: string,
  registryAuth: string | undefined,
): Promise<ResolvedImage | null> {
  if (image === '') return { image };
  const seesLocalImages = await mayCall(api, 'engine.read');
  const timeout = new AbortController();
  const timer = cli.clock.setTimer(RESOLVE_TIMEOUT_MS, () => timeout.abort());
  const signal = AbortSignal.any([cli.interrupt, timeout.signal]);
  const headers = registryAuth === undefined ? {} : { 'X-Registry-Auth': registryAuth };
  const query: QueryEngine = async (path) => {
    const isLocal = path.startsWith('/images/');
    if (isLocal && !seesLocalImages) return { status: 404, body: null };
    return await cli.queryEngine(endpointOf(command, cli), path, isLocal ? {} : headers, signal);
  };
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
