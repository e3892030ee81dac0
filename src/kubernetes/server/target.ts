/** What a request asks for, in the terms of Kubernetes' authorization. */
import { invalidArgument } from '../../base/errors.ts';

/** Absent parts are ''. */
export interface Target {
  readonly verb: string;
  readonly group: string;
  readonly version: string;
  /** The plural, as in paths. */
  readonly resource: string;
  readonly subresource: string;
  readonly namespace: string;
  readonly name: string;
}

const VERBS: Readonly<Record<string, readonly [ofCollection: string, ofObject: string]>> = {
  GET: ['list', 'get'],
  POST: ['create', 'create'],
  PUT: ['update', 'update'],
  PATCH: ['patch', 'patch'],
  DELETE: ['deletecollection', 'delete'],
};

/** Null for a path that names no resource, such as those of discovery. */
export function targetOf(method: string, path: string, query: URLSearchParams): Target | null {
  const [root, ...rest] = path.split('/').filter(Boolean).map(decoded);
  if (root !== 'api' && root !== 'apis') return null;
  const [group = '', version = '', ...parts] = root === 'api' ? ['', ...rest] : rest;
  if (parts.length === 0) return null;
  // A Namespace's own subresources look like resources in it.
  const isInNamespace =
    parts[0] === 'namespaces' && parts.length > 2 && !/^(?:status|finalize)$/.test(parts[2] ?? '');
  const namespace = isInNamespace ? (parts.splice(0, 2)[1] ?? '') : '';
  const [resource = '', name = '', subresource = ''] = parts;
  const plain = VERBS[method]?.[name === '' ? 0 : 1] ?? method.toLowerCase();
  const verb = plain === 'list' && isSet(query, 'watch') ? 'watch' : plain;
  return { verb, group, version, resource, subresource, namespace, name };
}

function decoded(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    throw invalidArgument('the path is not properly encoded');
  }
}

/** As in Kubernetes, a parameter is true unless it is absent, 0 or false. */
export function isSet(query: URLSearchParams, name: string): boolean {
  return !/^(?:0|false)$/i.test(query.get(name) ?? '0');
}

/** Null if the parameter is absent or empty. Throws INVALID_ARGUMENT unless it is a whole number, 0 or more. */
export function countOf(query: URLSearchParams, name: string): number | null {
  const text = query.get(name) ?? '';
  if (text === '') return null;
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw invalidArgument(
    `invalid ${name} ${JSON.stringify(text.slice(0, 40))}: must be a whole number, 0 or more`,
  );
}
