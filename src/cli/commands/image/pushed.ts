/** Finds out which of the images that a command names were pushed to the cluster. */
import type { ImageView } from '../../../model/images/objects.ts';
import { unsupportedPart } from '../../../model/unsupported.ts';
import type { ApiConnection } from '../../context.ts';

/** The cluster's images; none on a daemon that predates them. */
export async function listPushed(api: ApiConnection): Promise<readonly ImageView[]> {
  try {
    return await api.call('image.list', {});
  } catch (error) {
    if (unsupportedPart(error) === 'method') return [];
    throw error;
  }
}
