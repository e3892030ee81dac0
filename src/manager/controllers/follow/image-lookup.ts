/** Resolves an image for the leader, through the engine of a node: a manager need not have one. */
import { errorMessage, invalidArgument } from '../../../base/errors.ts';
import { ok, refuse, type Result } from '../../../base/result.ts';
import { isPermitted } from '../../../model/access/permissions.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import type { FollowedSource } from '../../../model/follow/source.ts';
import type { ServiceId } from '../../../model/ids.ts';
import { imageReferenceProblem, registryOf, withoutDigest } from '../../../model/image-reference.ts';
import { CLUSTER_IMAGE_PREFIX } from '../../../model/images/reference.ts';
import { RESOLVE_TIMEOUT_MS, type ResolvedImage } from '../../../registry/resolve-image.ts';
import type { FollowContext } from '../../calls/context.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import { lookupNodes, pushedImage, storedAuth } from './core/auto-update.ts';

export const RESOLVE_IMAGE_METHOD = 'image.resolve';

export interface ImageQuery {
  readonly image: string;
  readonly registryAuth: string | null;
  /** As in a deployment, an image that was built on the node stays unpinned. */
  readonly keepsLocal: boolean;
}

const MESSAGE_LENGTH_MAX = 400;

/** @param services those that use the image; their nodes already hold its credentials. */
export async function lookUpImage(
  { view, connectionOf }: FollowContext,
  query: ImageQuery,
  services: readonly ServiceId[],
  signal: AbortSignal,
): Promise<Result<ResolvedImage>> {
  if (query.image.startsWith(CLUSTER_IMAGE_PREFIX)) return pushedImage(view, query.image);
  const nodeId = lookupNodes(view, services, query.registryAuth !== null).find(
    (id) => connectionOf(id) !== null,
  );
  const connection = nodeId === undefined ? null : connectionOf(nodeId);
  if (connection === null) return refuse('no node with a container engine is available to ask the registry');
  try {
    const options = { signal, timeoutMs: RESOLVE_TIMEOUT_MS };
    const found = (await connection.call(RESOLVE_IMAGE_METHOD, query, options)) as ResolvedImage;
    // A worker may choose the digest, but never another repository.
    const isSame =
      withoutDigest(found.image) === withoutDigest(query.image) &&
      imageReferenceProblem(found.image) === null;
    return isSame ? ok(found) : refuse(`node ${nodeId} returned another image`);
  } catch (error) {
    signal.throwIfAborted();
    const reason = errorMessage(error).replace(/\s+/g, ' ').trim().slice(0, MESSAGE_LENGTH_MAX);
    return refuse(`${reason} (node ${view.get('node', nodeId ?? '')?.description.hostname})`);
  }
}

/**
 * Resolves the images of a commit with the source's credentials, or else with those of the stack's services.
 */
export function sourceLookup(
  context: FollowContext,
  source: Pick<FollowedSource, 'id' | 'registryAuth'>,
): (image: string, signal: AbortSignal) => Promise<Result<ResolvedImage>> {
  const { view } = context;
  const auths = new Map(Object.entries(source.registryAuth));
  const holdersByRegistry = new Map<string, ServiceId[]>();
  for (const { id } of objectsOf(view, source.id).services)
    for (const registry of Object.keys(view.get('credential', id)?.auths ?? {}))
      holdersByRegistry.getOrInsert(registry, []).push(id);
  return async (image, signal) => {
    if (image === '') return ok({ image });
    const holders = holdersByRegistry.get(registryOf(image)) ?? [];
    const registryAuth =
      auths.get(registryOf(image)) ?? (holders[0] === undefined ? null : storedAuth(view, holders[0], image));
    const found = await lookUpImage(context, { image, registryAuth, keepsLocal: true }, holders, signal);
    return found.ok || !image.includes('@') ? found : ok({ image });
  };
}

/** `image.lookup`: what a client with Docker's API would ask the engine. No service's credentials are used. */
export async function lookUpForCaller(
  context: FollowContext,
  { image }: ApiParams<'image.lookup'>,
  signal: AbortSignal,
): Promise<ApiResult<'image.lookup'>> {
  const problem = imageReferenceProblem(image);
  if (problem !== null) throw invalidArgument(`invalid image: ${problem}`);
  // No registry has these, and `image.list` shows the caller those that it may see.
  if (image.startsWith(CLUSTER_IMAGE_PREFIX)) return { image };
  const query = { image, registryAuth: null, keepsLocal: isPermitted(context.caller, 'engine.read') };
  const found = await lookUpImage(context, query, [], signal);
  return found.ok ? found.value : { image, problem: found.reason };
}
