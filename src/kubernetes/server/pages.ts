/** The parameters `limit` and `continue` of a list. A token gives no rights: it names a place in the list. */
import type { ObjectList, Page } from '../../model/kubernetes/api.ts';
import { badRequest } from '../../manager/controllers/kubernetes/schema/status.ts';
import { countOf } from './target.ts';

export function pageOf(query: URLSearchParams): Page {
  const [version, token] = [countOf(query, 'resourceVersion'), query.get('continue')];
  const limit = countOf(query, 'limit') || Infinity;
  if (token) {
    const [, at, offset] = /^(\d{1,15})-(\d{1,15})$/.exec(token) ?? [];
    if (at === undefined)
      throw badRequest('invalid continue token: must be one that this server has returned');
    if (version) throw badRequest('specifying resource version is not allowed when using continue');
    return { limit, offset: Number(offset), version: Number(at) };
  }
  // As in Kubernetes, the first list of an informer comes whole.
  if (version === 0) return { limit: Infinity, offset: 0, version: null };
  return { limit, offset: 0, version: query.get('resourceVersionMatch') === 'Exact' ? version : null };
}

/** The `metadata` of the list. */
export function listMetadata(
  { offset }: Page,
  { items, resourceVersion, remaining = 0 }: ObjectList,
): object {
  const next = { continue: `${resourceVersion}-${offset + items.length}`, remainingItemCount: remaining };
  return { resourceVersion: String(resourceVersion), ...(remaining > 0 && next) };
}
