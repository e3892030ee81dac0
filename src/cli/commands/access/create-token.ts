/** Creates an API token. */
import { SwarmdError } from '../../../base/errors.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import type { ApiConnection } from '../../context.ts';

/** If a retry finds that the response with the token was lost, replaces that token. */
export async function createToken(
  api: ApiConnection,
  params: ApiParams<'identity.create'>,
): Promise<ApiResult<'identity.create'>> {
  try {
    return await api.call('identity.create', params);
  } catch (error) {
    const ref = error instanceof SwarmdError ? error.details['lostIdentity'] : undefined;
    if (typeof ref !== 'string') throw error;
    await api.call('identity.remove', { ref, force: true });
    return await api.call('identity.create', params);
  }
}
