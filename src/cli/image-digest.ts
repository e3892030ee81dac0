/**
 * What an image's tag means now, so that every node runs the same and a rollback goes back to what ran before.
 *
 * The daemon's engine asks the registry, with its own mirrors and certificates, as it does for docker's client.
 */
import type { Service } from '../model/objects.ts';
import { mapContainers, podContainers } from '../model/pod.ts';
import type { ServiceSpec } from '../model/spec.ts';
import { STACK_IMAGE_LABEL } from '../stack/service.ts';
import type { SwarmdCommand } from './command.ts';
import type { Outside } from './context.ts';
import { endpointOf } from './host.ts';
import { printError } from './output.ts';

/** Longest wait for a registry. */
const RESOLVE_TIMEOUT_MS = 15_000;

/** `image` with its digest, or as it is, with a warning, where no registry answers for it. */
export async function pinned(
  outside: Outside,
  command: SwarmdCommand,
  image: string,
  registryAuth?: string,
): Promise<string> {
  const found = await askRegistry(outside, command, image, registryAuth);
  if (found !== null) return found;
  printError(
    outside,
    `warning: no registry answers for ${image}, so its digest is not known; nodes pull it by its tag and may get different versions`,
  );
  return image;
}

/** When a stack's images are looked up: at every deploy, when the file names another one, or not at all. */
export const resolveModes = ['always', 'changed', 'never'] as const;
export type ResolveMode = (typeof resolveModes)[number];

/**
 * The services of a stack with images pinned as `mode` says. A service whose image the file names as before keeps the
 * version it runs where that is not looked up, and where no registry answers.
 */
export async function pinStack(
  outside: Outside,
  command: SwarmdCommand,
  mode: ResolveMode,
  services: readonly ServiceSpec[],
  existing: readonly Service[],
  registryAuthOf: (image: string) => string | undefined,
): Promise<ServiceSpec[]> {
  const lookups = new Map<string, Promise<string>>();
  const ask = async (image: string): Promise<string> => {
    const found = await askRegistry(outside, command, image, registryAuthOf(image));
    if (found !== null) return found;
    const others = 'others pull it by its tag and may get different ones';
    printError(
      outside,
      `warning: no registry answers for ${image}: services that run it keep their version, ${others}`,
    );
    return image;
  };
  const lookUp = (image: string): Promise<string> => {
    const found = lookups.get(image) ?? ask(image);
    lookups.set(image, found);
    return found;
  };
  const pinImage = async (image: string, running: string | null): Promise<string> => {
    const isLookedUp = mode === 'always' || (mode === 'changed' && running === null);
    const named = isLookedUp ? await lookUp(image) : image;
    return named === image ? (running ?? image) : named;
  };
  const pin = async (spec: ServiceSpec): Promise<ServiceSpec> => {
    const { image } = spec.task.container;
    const before = existing.find(({ spec: { name } }) => name === spec.name)?.spec;
    const running = before?.labels[STACK_IMAGE_LABEL] === image ? before.task.container.image : null;
    const images = new Map([['', await pinImage(image, running)]]);
    for (const { name, container } of podContainers(spec.task)) {
      const was = before && podContainers(before.task).find((one) => one.name === name)?.container.image;
      images.set(name, await pinImage(container.image, was?.split('@')[0] === container.image ? was : null));
    }
    const task = mapContainers(spec.task, (one, name) => ({ ...one, image: images.get(name) ?? one.image }));
    return { ...spec, task };
  };
  return await Promise.all(services.map(pin));
}

/** `image` with its digest; as it is where that says nothing; null where no registry answers. */
async function askRegistry(
  outside: Outside,
  command: SwarmdCommand,
  image: string,
  registryAuth: string | undefined,
): Promise<string | null> {
  if (image === '' || image.includes('@')) return image;
  const timeout = new AbortController();
  const timer = outside.clock.setTimer(RESOLVE_TIMEOUT_MS, () => timeout.abort());
  const signal = AbortSignal.any([outside.interrupt, timeout.signal]);
  const ask = (path: string, headers: Readonly<Record<string, string>> = {}) =>
    outside.askEngine(endpointOf(command, outside), path, headers, signal);
  try {
    const local = await ask(`/images/${image}/json`);
    // Without an engine at hand nothing can be said; what was made here is in no registry.
    if (local.status !== 200 && local.status !== 404) return image;
    const { RepoDigests: digests } = (local.body ?? {}) as { RepoDigests?: readonly string[] };
    if (local.status === 200 && (digests ?? []).length === 0) return image;
    const headers = registryAuth === undefined ? {} : { 'X-Registry-Auth': registryAuth };
    const found = await ask(`/distribution/${image}/json`, headers);
    const { Descriptor: descriptor, message = '' } = (found.body ?? {}) as {
      Descriptor?: { digest?: string };
      message?: string;
    };
    if (message.includes('no container engine')) return image;
    if (found.status === 200 && descriptor?.digest !== undefined) return `${image}@${descriptor.digest}`;
  } catch {
    outside.interrupt.throwIfAborted();
  } finally {
    timer.cancel();
  }
  return null;
}
