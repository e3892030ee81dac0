/** Resolves an image for the leader, through the engine of a node: a manager need not have one. */
import { errorMessage } from '../../../base/errors.ts';
import { ok, refuse, type Result } from '../../../base/result.ts';
import type { NodeId, ServiceId } from '../../../model/ids.ts';
import { imageReferenceProblem, withoutDigest } from '../../../model/image-reference.ts';
import { CLUSTER_IMAGE_PREFIX } from '../../../model/images/reference.ts';
import { type RegistryFailure, registryFailure } from '../../../model/images/registry-failure.ts';
import { foreignPlatforms } from '../../../model/placement/platform.ts';
import { type Platforms, RESOLVE_TIMEOUT_MS, type ResolvedImage } from '../../../registry/resolve-image.ts';
import type { FollowContext } from '../../calls/context.ts';
import { lookupNodes, pushedImage } from './core/auto-update.ts';

export const RESOLVE_IMAGE_METHOD = 'image.resolve';

export interface ImageQuery {
  readonly image: string;
  readonly registryAuth: string | null;
  /** As in a deployment, an image that was built on the node stays unpinned. */
  readonly keepsLocal: boolean;
  /** The platforms that the cluster's nodes execute besides their own. */
  readonly foreign?: Platforms;
}

export interface LookupFailure {
  /** `unasked`: nothing is known of the registry. */
  readonly kind: RegistryFailure | 'unasked';
  readonly text: string;
}

const MESSAGE_LENGTH_MAX = 400;

const unasked = (text: string): Result<never, LookupFailure> => refuse({ kind: 'unasked', text });

/** @param services those that use the image; their nodes already hold its credentials. */
export async function askRegistry(
  context: FollowContext,
  query: ImageQuery,
  services: readonly ServiceId[],
  signal: AbortSignal,
): Promise<Result<ResolvedImage, LookupFailure>> {
  const { view, connectionOf } = context;
  if (query.image.startsWith(CLUSTER_IMAGE_PREFIX)) {
    const pushed = pushedImage(view, query.image);
    return pushed.ok ? pushed : unasked(pushed.reason);
  }
  const nodeId = lookupNodes(view, services, query.registryAuth !== null).find(
    (id) => connectionOf(id) !== null,
  );
  return await askNode(context, nodeId, query, signal);
}

/** What the registry tells one node. */
export async function askNode(
  { view, connectionOf }: FollowContext,
  nodeId: NodeId | undefined,
  query: ImageQuery,
  signal: AbortSignal,
): Promise<Result<ResolvedImage, LookupFailure>> {
  const connection = nodeId === undefined ? null : connectionOf(nodeId);
  if (connection === null) return unasked('no node with a container engine is available to ask the registry');
  try {
    const foreign = foreignPlatforms(Array.from(view.all('node'), ({ description }) => description));
    const options = { signal, timeoutMs: RESOLVE_TIMEOUT_MS };
    const found = (await connection.call(
      RESOLVE_IMAGE_METHOD,
      { ...query, foreign },
      options,
    )) as ResolvedImage;
    // A worker may choose the digest, but never another repository.
    const isSame =
      withoutDigest(found.image) === withoutDigest(query.image) &&
      imageReferenceProblem(found.image) === null;
    return isSame ? ok(found) : unasked(`node ${nodeId} returned another image`);
  } catch (error) {
    signal.throwIfAborted();
    const reason = errorMessage(error).replace(/\s+/g, ' ').trim().slice(0, MESSAGE_LENGTH_MAX);
    const text = `${reason} (node ${view.get('node', nodeId ?? '')?.description.hostname})`;
    return refuse({ kind: registryFailure(query.image, reason), text });
  }
}

/** {@link askRegistry}, with only the text of a failure. */
export async function lookUpImage(...args: Parameters<typeof askRegistry>): Promise<Result<ResolvedImage>> {
  const found = await askRegistry(...args);
  return found.ok ? found : refuse(found.reason.text);
}
