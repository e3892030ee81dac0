/** Finds out which of the images that a command names were pushed to the cluster. */
import type { ImageView } from '../model/images/objects.ts';
import { seenByStack } from '../model/images/stack-names.ts';
import { unsupportedPart } from '../model/unsupported.ts';
import type { ApiCaller } from './ports.ts';

/**
 * The cluster's images that the caller sees or `include` names; none on a daemon that predates them.
 * With `stack`, they have the names that mean them in that stack.
 */
export async function listPushed(
  api: ApiCaller,
  include: readonly string[],
  stack?: string,
): Promise<readonly ImageView[]> {
  try {
    return seenByStack(await api.call('image.list', { include }), stack);
  } catch (error) {
    if (unsupportedPart(error) === 'method') return [];
    if (unsupportedPart(error) === 'parameter') return await api.call('image.list', {});
    throw error;
  }
}
