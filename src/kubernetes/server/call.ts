/** A request for a resource that has passed the gate, and what its route may use. */
import type { IncomingMessage } from 'node:http';
import { readBounded } from '../../base/read-bounded.ts';
import type { ApiEndpoint } from '../../http/api-routes.ts';
import type { Caller } from '../../model/access/caller.ts';
import type { ApiMethod, ApiParams, ApiResult } from '../../model/api.ts';
import type { ObjectList, ObjectQuery } from '../../model/kubernetes/api.ts';
import type { KubernetesDocument } from '../../model/kubernetes/document.ts';
import { KUBERNETES_OBJECT_BYTES_MAX } from '../../model/kubernetes/objects.ts';
import { groupedEvents, type Resource } from '../../manager/controllers/kubernetes/schema/resources.ts';
import { notFound, tooLarge } from '../../manager/controllers/kubernetes/schema/status.ts';
import type { Upgrade } from '../streams/upgrade.ts';
import { ungroupedSelector } from '../../manager/controllers/kubernetes/views/events.ts';
import type { Reader } from '../../manager/controllers/kubernetes/views/reader.ts';
import type { Target } from './target.ts';

export interface Call {
  readonly request: IncomingMessage;
  /** Null unless the client asked to upgrade the connection. */
  readonly upgrade: Upgrade | null;
  readonly query: URLSearchParams;
  readonly target: Target;
  readonly resource: Resource;
  readonly caller: Caller;
  /** Aborts when the client leaves or loses access, and when the server stops. */
  readonly signal: AbortSignal;
  readonly reader: Pick<Reader, keyof Reader>;
  /** Each of its calls passes the gate. */
  readonly endpoint: ApiEndpoint;
}

/** Calls a method of swarmd's API with the caller's rights. */
export async function callMethod<M extends ApiMethod>(
  { endpoint, signal, caller }: Call,
  method: M,
  params: ApiParams<M>,
): Promise<ApiResult<M>> {
  return (await endpoint.call(method, params, signal, caller)) as ApiResult<M>;
}

/** As in Kubernetes: YAML and escapes make a text longer than the object. */
const BODY_BYTES_MAX = 2 * KUBERNETES_OBJECT_BYTES_MAX;

/** For the options of a deletion, and for reviews, which any caller may send. */
export const QUESTION_BYTES_MAX = 16 * 1024;

export async function readBody({ request }: Call, bytesMax = BODY_BYTES_MAX): Promise<Buffer> {
  const body = await readBounded(request.iterator({ destroyOnReturn: false }), bytesMax);
  if (body !== null) return body;
  // A client that is still sending would get a reset instead of the response.
  request.resume();
  throw tooLarge(`limit is ${bytesMax}`);
}

export function contentTypeOf({ request }: Call): string {
  return request.headers['content-type'] ?? 'application/json';
}

/** The objects that the path and the selectors name. */
export function objectQueryOf({ resource, target, query }: Call): ObjectQuery {
  const [labelSelector, fields] = [query.get('labelSelector'), query.get('fieldSelector') ?? ''];
  const fieldSelector = resource === groupedEvents ? ungroupedSelector(fields) : fields;
  return {
    kind: resource.kind,
    namespace: target.namespace === '' ? null : target.namespace,
    ...(target.name !== '' && { name: target.name }),
    ...(labelSelector ? { labelSelector } : {}),
    ...(fieldSelector ? { fieldSelector } : {}),
  };
}

export interface Found extends Pick<ObjectList, 'owner'> {
  /** As a get returns it. */
  readonly object: KubernetesDocument;
  /** Undefined if it is not stored, but follows from the state. */
  readonly given: KubernetesDocument | undefined;
  readonly isPrivate: boolean;
}

/** Null if the caller sees no object of this name. */
export async function findObject(call: Call, name = call.target.name): Promise<Found | null> {
  const { kind, namespace } = objectQueryOf(call);
  const {
    items,
    given,
    owner,
    isPrivate = false,
  } = await call.reader.list({ kind, namespace, name }, call.signal, call.caller);
  return items[0] === undefined ? null : { object: items[0], given, owner, isPrivate };
}

export async function requireObject(call: Call): Promise<Found> {
  const found = await findObject(call);
  if (found === null) throw notFound(call.resource, call.target.name);
  return found;
}
