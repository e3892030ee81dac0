/**
 * The API method that makes a cluster image of any node's image.
 * Invariant: the image takes no name, so a worker never decides what other stacks run.
 */
import { errorMessage, failedPrecondition } from '../../../base/errors.ts';
import type { ApiParams } from '../../../model/api.ts';
import { OFFER_METHOD, SYNC_METHOD } from '../../../model/images/messages.ts';
import type { ImageView } from '../../../model/images/objects.ts';
import { imageName } from '../../../model/images/reference.ts';
import type { ClusterNode } from '../../../model/objects.ts';
import { parseRegistration } from '../../../model/validation/images.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { FollowContext } from '../../calls/context.ts';
import { findNode } from '../../calls/lookup.ts';
import { inspectImage, registration } from './records.ts';

export async function shareImage(
  context: FollowContext,
  { image, node: ref }: ApiParams<'image.share'>,
  signal: AbortSignal,
): Promise<ImageView> {
  const { view, connectionOf } = context;
  const ask = async ({ id, description }: ClusterNode, method: string, params: object): Promise<unknown> => {
    const connection = connectionOf(id);
    if (connection === null) throw failedPrecondition(`node ${description.hostname} is not connected`);
    return await connection.call(method, params, { signal }).catch((error: unknown) => {
      signal.throwIfAborted();
      throw failedPrecondition(`${errorMessage(error)} (node ${description.hostname})`);
    });
  };
  const node = findNode(view, ref);
  const offered = { ...parseRegistration(await ask(node, OFFER_METHOD, { image })), name: imageName(image) };
  await commitLatest(context, () => registration(view, node.id, offered, context.nowMs(), false), signal);
  // A worker's port may be closed. Every node can reach a manager's copy.
  const keeper = [node, ...view.all('node')].find(
    ({ id, manager }) => manager !== undefined && connectionOf(id) !== null,
  );
  if (keeper !== undefined && keeper !== node) await ask(keeper, SYNC_METHOD, { digest: offered.digest });
  return inspectImage(view, offered.digest);
}
