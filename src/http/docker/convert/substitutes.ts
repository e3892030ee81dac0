/**
 * Accepts settings that Docker takes and swarmd has no use for. The spec gets a substitute, the client gets a warning,
 * and the echo keeps what was sent, so that the client reads it back (ADR 155).
 *
 * Invariant: a sent value is shown only while the spec has its substitute. So an echo never hides a later change, and
 * a forged one changes nothing when an admin's client sends it back.
 */
import { isDeepStrictEqual } from 'node:util';
import { compact } from '../../../base/compact.ts';
import { isObject } from '../../../base/is-object.ts';
import { decode, type Decoder, struct } from '../go-json.ts';

/** The values that were replaced, by their paths, such as `TaskTemplate.ContainerSpec.Mounts.0.Source`. */
export type Sent = Readonly<Record<string, unknown>>;

interface Substitute {
  /** As a response shows it. */
  readonly value: unknown;
  /** Absent if it means the same. */
  readonly warning?: string;
}

export interface Rule<Root> {
  /** `*` stands for each item of a list. */
  readonly path: readonly string[];
  /** Null for a value that swarmd takes as it is, or that has the wrong type. */
  apply(value: unknown, root: Root, parent: Sent): { sent: unknown; substitute: Substitute } | null;
}

export function rule<Root, T>(
  path: string,
  decoder: Decoder<T>,
  substituteOf: (sent: T, root: Root, parent: Sent) => Substitute | false,
): Rule<Root> {
  const field = struct('echo', { value: decoder });
  const read = (value: unknown): T | undefined => {
    try {
      return decode(field, { value }).value;
    } catch {
      return undefined;
    }
  };
  return {
    path: path.split('.'),
    apply(value, root, parent) {
      const sent = read(value);
      const substitute = sent !== undefined && substituteOf(sent, root, parent);
      return substitute === false || isDeepStrictEqual(substitute.value, sent) ? null : { sent, substitute };
    },
  };
}

type Change = (value: unknown, path: string, parent: Sent) => unknown;

/** Changes the values at a path. A missing struct is added only for a value. */
function changed(node: unknown, [name = '', ...rest]: readonly string[], change: Change, at = ''): unknown {
  if (name === '*')
    return Array.isArray(node)
      ? node.map((item, index) => changed(item, rest, change, `${at}${index}.`))
      : node;
  const parent = isObject(node) ? node : {};
  const before = parent[name];
  const after =
    rest.length === 0 ? change(before, at + name, parent) : changed(before, rest, change, `${at}${name}.`);
  return after === before ? node : compact({ ...parent, [name]: after });
}

export interface Substituted<Root> {
  readonly body: Root;
  readonly sent: Sent;
  readonly warnings: readonly string[];
}

/** @param earlier what was sent before; it stays for the fields that the request omits. */
export function substituted<Root>(
  rules: readonly Rule<Root>[],
  request: Root,
  earlier?: unknown,
): Substituted<Root> {
  const sent: Record<string, unknown> = {};
  const warnings: string[] = [];
  let body: unknown = request;
  for (const one of rules) {
    body = changed(body, one.path, (value, path, parent) => {
      if (value === undefined && isObject(earlier) && path in earlier) sent[path] = earlier[path];
      const { substitute } = one.apply(value, request, parent) ?? {};
      if (substitute === undefined) return value;
      sent[path] = value;
      if (substitute.warning !== undefined) warnings.push(substitute.warning);
      return substitute.value;
    });
  }
  return { body: body as Root, sent, warnings };
}

/** The response with the values that were sent in place of their substitutes. */
export function asSent<Root>(rules: readonly Rule<Root>[], response: Root, sent: unknown): Root {
  if (!isObject(sent)) return response;
  let shown: unknown = response;
  for (const one of rules) {
    shown = changed(shown, one.path, (value, path, parent) => {
      const found = one.apply(sent[path], response, parent);
      return found !== null && isDeepStrictEqual(found.substitute.value, value) ? found.sent : value;
    });
  }
  return shown as Root;
}
