/** Finds out which of the images that a command names were pushed to the cluster. */
import type { ImageView } from '../model/images/objects.ts';
import { seenByDeployer, seenByStack } from '../model/images/stack-names.ts';
import { unsupportedPart } from '../model/unsupported.ts';
import { mayCall } from './permitted.ts';
import type { ApiCaller } from './ports.ts';

/**
 * The cluster's images that the caller sees or `include` names; none on a daemon that predates them.
 * With `stack`, they have the names that mean them in that stack, for this caller.
 */
export async function listPushed(
  api: ApiCaller,
  include: readonly string[],
  stack?: string,
): Promise<readonly ImageView[]> {
  try {
    const images = await api.call('image.list', { include });
    const hasConfined = images.some(({ builtFor = [] }) => builtFor.some((one) => one.isConfined === true));
    const isDeployer = hasConfined && !(await mayCall(api, 'image.push'));
    return seenByStack(isDeployer ? seenByDeployer(images) : images, stack);
  } catch (error) {
    if (unsupportedPart(error) === 'method') return [];
    if (unsupportedPart(error) === 'parameter') return await api.call('image.list', {});
    throw error;
  }
}
