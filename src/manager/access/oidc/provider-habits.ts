/** Adapts requests and responses to providers that differ from what their metadata or the standards say. */
import { isObject } from '../../../base/is-object.ts';
import type { ProviderFetch, ProviderRequest } from './provider-fetch.ts';

export function withProviderHabits(fetch: ProviderFetch): ProviderFetch {
  // A provider lists the methods of all its clients, and may hold this one to the header.
  let needsHeader = false;
  return async (url, request) => {
    const withHeader = withSecretInHeader(request);
    if (needsHeader && withHeader !== null) return await standardized(await fetch(url, withHeader));
    let response = await fetch(url, request);
    if (withHeader !== null && (await membersOf(response))['error'] === 'invalid_client') {
      response = await fetch(url, withHeader);
      needsHeader = response.ok;
    }
    return await standardized(response);
  };
}

/** Null unless the request has a secret in its body. @see RFC 6749 §2.3.1 */
function withSecretInHeader(request: ProviderRequest): ProviderRequest | null {
  if (!(request.body instanceof URLSearchParams) || !request.body.has('client_secret')) return null;
  const body = new URLSearchParams(request.body);
  const login = ['client_id', 'client_secret'].map((name) => encodeURIComponent(body.get(name) ?? ''));
  body.delete('client_secret');
  return {
    ...request,
    body,
    headers: { ...request.headers, authorization: `Basic ${btoa(login.join(':'))}` },
  };
}

/** Google's device flow has `verification_url`. */
async function standardized(response: Response): Promise<Response> {
  const members = await membersOf(response);
  if (!response.ok || members['verification_url'] === undefined) return response;
  return Response.json({ verification_uri: members['verification_url'], ...members });
}

async function membersOf(response: Response): Promise<Readonly<Record<string, unknown>>> {
  const value: unknown = await response
    .clone()
    .json()
    .catch(() => null);
  return isObject(value) ? value : {};
}
