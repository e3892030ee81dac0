/** Requests and responses of the Docker API, independent of the HTTP framework. */
import { type FeatureName, supports } from '../../base/feature-level.ts';
import type { Caller } from '../../model/access/caller.ts';
import type { ApiMethod, ApiParams, ApiResult, InfoView } from '../../model/api.ts';
import type { Decoder } from './go-json.ts';
import { decodeBody } from './go-json.ts';
import { DockerError } from './errors.ts';

/** Minor versions of the API: 1.24 .. 1.55. */
export const VERSION_MIN = 24;
export const VERSION_MAX = 55;
/** Offered whatever the engine's version, and meant by a path without one. Later versions remove fields. */
export const VERSION_DEFAULT = 50;

export type Query = Readonly<Record<string, string | readonly string[] | undefined>>;

export interface DockerRequest {
  readonly caller: Caller;
  readonly params: Readonly<Record<string, string>>;
  readonly query: Query;
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly body: Buffer;
  /** The client's minor API version. */
  readonly version: number;
  /** The same object for all requests of one connection. */
  readonly connection: object;
  /** Aborts when the client goes away or the server stops. */
  readonly signal: AbortSignal;
}

/** swarmd's own API, as the Docker routes call it for one caller. */
export interface SwarmCalls {
  call<M extends ApiMethod>(method: M, params: ApiParams<M>, signal: AbortSignal): Promise<ApiResult<M>>;
  /** The status of this daemon, manager or worker. */
  info(signal: AbortSignal): Promise<InfoView>;
}

/** A status with a JSON body, or none. */
export interface DockerResponse {
  readonly status: number;
  readonly body?: unknown;
  /** For the daemon's log, where Docker's format has no place for them. */
  readonly warnings?: readonly string[];
}

/** A parameter's first value. */
export function param(query: Query, name: string): string | undefined {
  const value = query[name];
  return typeof value === 'string' ? value : value?.[0];
}

const falseTexts: readonly string[] = ['', '0', 'no', 'false', 'none'];

/** Parses a boolean parameter as Docker does: anything but empty, 0, no, false and none is true. */
export function flag(query: Query, name: string): boolean {
  return !falseTexts.includes((param(query, name) ?? '').toLowerCase().trim());
}

/** The object version that an update is based on. `kind` names the object in the error. */
export function objectVersion(query: Query, kind: string): number {
  const text = param(query, 'version') ?? '';
  if (/^\d{1,20}$/.test(text)) return Number(text);
  throw new DockerError(
    400,
    `invalid ${kind} version '${text}': strconv.ParseUint: parsing ${JSON.stringify(text)}: invalid syntax`,
  );
}

/** Decodes the JSON body. Other content types are rejected, as in Docker. */
export function readBody<T extends object>(request: DockerRequest, decoder: Decoder<T>): T {
  const header = request.headers['content-type'];
  const type = typeof header === 'string' ? header : '';
  if (request.body.length === 0) return decodeBody(decoder, request.body);
  if (type.split(';')[0]?.trim().toLowerCase() !== 'application/json') {
    throw new DockerError(400, `unsupported Content-Type header (${type}): must be 'application/json'`);
  }
  return decodeBody(decoder, request.body);
}

/** Whether all managers know what came with this feature level. A worker cannot tell. */
export async function hasFeature(
  swarm: SwarmCalls,
  feature: FeatureName,
  signal: AbortSignal,
): Promise<boolean> {
  const { role, featureLevel } = await swarm.info(signal);
  // A new cluster starts at the level of its first manager.
  return role === 'none' || supports(featureLevel?.cluster ?? 0, feature);
}
