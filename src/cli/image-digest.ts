/**
 * Resolves image tags to digests and platforms, so that all nodes run the same image and a rollback restores the
 * previous one. The daemon's engine queries the registry, with its own mirrors and certificates, as it does for the
 * Docker CLI.
 */
import type { ResolveMode } from '../model/image-origin.ts';
import { registryFailure } from '../model/images/registry-failure.ts';
import { exactImage } from '../model/images/resolve.ts';
import { foreignPlatforms } from '../model/placement/platform.ts';
import {
  type Platforms,
  type QueryEngine,
  RESOLVE_TIMEOUT_MS,
  type ResolvedImage,
  resolveWith,
} from '../registry/resolve-image.ts';
import type { SwarmdCommand } from './command.ts';
import type { CliEnv } from './context.ts';
import { listPushed } from '../projects/pushed.ts';
import { endpointOf } from './connection/host.ts';
import { mayCall } from '../projects/permitted.ts';
import { printError, reporterOf } from './output/format.ts';
import type { ApiCaller, Registries } from '../projects/ports.ts';
import { registryAuthFor } from './registry-auth.ts';
import { timeLimit } from '../base/abort.ts';
import { compact } from '../base/compact.ts';
import { resolveForStack, type StackLookup } from '../projects/stack-lookup.ts';

export type { ResolvedImage, ResolveMode };

/** Resolves `image`. If the registry lookup fails, prints a warning and returns it unchanged. */
export async function resolveImage(
  cli: CliEnv,
  command: SwarmdCommand,
  api: ApiCaller,
  image: string,
  registryAuth?: string,
  stack?: string,
): Promise<ResolvedImage> {
  const pushed = image === '' ? [] : await listPushed(api, [image], stack);
  const found = exactImage(pushed, image) ?? (await queryRegistry(cli, command, api, image, registryAuth));
  if (found !== null) return found;
  printError(
    cli,
    `warning: cannot resolve the digest of ${image}; nodes pull it by its tag and may get different versions. Check the image's name and your access to its registry`,
  );
  return { image };
}

/** Resolves `image`. Returns it unchanged if no registry applies, and null if the lookup fails. */
async function queryRegistry(
  cli: CliEnv,
  command: SwarmdCommand,
  api: ApiCaller,
  image: string,
  registryAuth: string | undefined,
  onRefusal?: () => Promise<ResolvedImage | null>,
): Promise<ResolvedImage | null> {
  if (image === '') return { image };
  const seesLocalImages = await mayCall(api, 'engine.read');
  const timeout = new AbortController();
  const timer = cli.clock.setTimer(RESOLVE_TIMEOUT_MS, () => timeout.abort());
  const signal = AbortSignal.any([cli.interrupt, timeout.signal]);
  const headers = registryAuth === undefined ? {} : { 'X-Registry-Auth': registryAuth };
  let isRefused = false;
  const query: QueryEngine = async (path) => {
    const isLocal = path.startsWith('/images/');
    if (isLocal && !seesLocalImages) return { status: 404, body: null };
    const response = await cli.queryEngine(endpointOf(command, cli), path, isLocal ? {} : headers, signal);
    const { message = '' } = (response.body ?? {}) as { readonly message?: string };
    isRefused = !isLocal && ['denied', 'missing'].includes(registryFailure(image, message));
    return response;
  };
  const foreign = async (): Promise<Platforms> =>
    foreignPlatforms((await api.call('node.list', {})).map(({ description }) => description));
  let found: ResolvedImage | null = null;
  try {
    found = await resolveWith(query, image, (text) => printError(cli, `warning: ${text}`), foreign);
  } catch {
    cli.interrupt.throwIfAborted();
  } finally {
    timer.cancel();
  }
  if (found === null && isRefused) found = (await onRefusal?.()) ?? null;
  // A reference with a digest means the same on every node without a registry's help.
  return found ?? (image.includes('@') ? { image } : null);
}

/**
 * Asks through the daemon's engine, with the user's credentials if the command has `--with-registry-auth`.
 * @param stack if given, the managers ask again for an image that its registry has refused.
 */
export function registriesOf(
  cli: CliEnv,
  command: SwarmdCommand,
  api: ApiCaller,
  stack?: StackLookup,
): Registries {
  const { withRegistryAuth } = command.opts<{ withRegistryAuth?: boolean }>();
  const authOf = (image: string): string | undefined =>
    withRegistryAuth === true ? registryAuthFor(cli, image).registryAuth : undefined;
  return {
    resolve: (image) => {
      const registryAuth = authOf(image);
      const cluster = { api, ...reporterOf(cli) };
      const askAgain = stack && (() => resolveForStack(cluster, stack, image, compact({ registryAuth })));
      return queryRegistry(cli, command, api, image, registryAuth, askAgain);
    },
    has: async (image) => {
      const auth = authOf(image);
      const headers = auth === undefined ? {} : { 'X-Registry-Auth': auth };
      using limit = timeLimit(cli.clock, RESOLVE_TIMEOUT_MS, undefined, cli.interrupt);
      const response = await cli
        .queryEngine(endpointOf(command, cli), `/distribution/${image}/json`, headers, limit.signal)
        .catch(() => cli.interrupt.throwIfAborted());
      return response?.status === 200;
    },
  };
}
