/** Serves the leader's image lookups through this node's engine, which has the mirrors and certificates of its pulls. */
import { invalidArgument, SwarmdError } from '../base/errors.ts';
import { askEngine } from '../http/client.ts';
import { type ImageQuery, RESOLVE_IMAGE_METHOD } from '../manager/controllers/follow/image-lookup.ts';
import type { DistributionInfo } from '../model/image-origin.ts';
import { imageReferenceProblem } from '../model/image-reference.ts';
import { imageOfLookup, LookupCache } from '../registry/lookup-cache.ts';
import {
  type Platforms,
  platformsOf,
  type QueryEngine,
  type ResolvedImage,
  resolveWith,
} from '../registry/resolve-image.ts';
import type { RpcHandlers } from '../rpc/types.ts';
import { askHelper } from '../registry/credential-helpers.ts';

/** Adds the method to the handlers of a node's connection to the leader. */
export function withImageLookup(handlers: RpcHandlers, engineHost: string | null): RpcHandlers {
  const cache = new LookupCache(async (signal) =>
    engineHost === null ? null : (await askEngine(engineHost, '/info', {}, signal)).body,
  );
  const lookUp: RpcHandlers['calls'][string] = (params, { signal }) =>
    resolve(engineHost, cache, params as ImageQuery, signal);
  return { ...handlers, calls: { ...handlers.calls, [RESOLVE_IMAGE_METHOD]: lookUp } };
}

async function resolve(
  engineHost: string | null,
  cache: LookupCache,
  { image, registryAuth, keepsLocal, foreign = [] }: ImageQuery,
  signal: AbortSignal,
): Promise<ResolvedImage> {
  if (engineHost === null) throw new SwarmdError('UNAVAILABLE', 'the node has no container engine');
  const problem = imageReferenceProblem(image);
  if (problem !== null) throw invalidArgument(problem);
  let failure = 'the registry returned no digest';
  const query: QueryEngine = async (path) => {
    const remote = imageOfLookup(path);
    const send = (auth: string | null): ReturnType<QueryEngine> =>
      askEngine(engineHost, path, auth === null ? {} : { 'X-Registry-Auth': auth }, signal);
    if (remote === null) return await send(null);
    const ask = (auth: string | null): ReturnType<QueryEngine> =>
      cache.lookUp(remote, auth, () => send(auth), signal);
    let response = await ask(registryAuth);
    const login = response.status === 200 ? null : await askHelper(image, signal);
    if (login !== null) response = await ask(login.registryAuth);
    failure = (response.body as { readonly message?: string } | null)?.message ?? failure;
    return response;
  };
  const executed = (): Promise<Platforms> => Promise.resolve(foreign);
  const found = keepsLocal
    ? await resolveWith(query, image, () => {}, executed)
    : await inRegistry(query, image, executed);
  if (found === null) throw new SwarmdError('UNAVAILABLE', failure);
  return found;
}

async function inRegistry(
  query: QueryEngine,
  image: string,
  foreign: () => Promise<Platforms>,
): Promise<ResolvedImage | null> {
  const { status, body } = await query(`/distribution/${image}/json`);
  const info = (body ?? {}) as DistributionInfo;
  const digest = info.Descriptor?.digest;
  return status !== 200 || digest === undefined
    ? null
    : { image: `${image}@${digest}`, platforms: await platformsOf(info, foreign) };
}
