/**
 * Error recovery: reports all errors in compose files at once. The readers throw at the first error, so the invalid
 * node is removed from the tree, or replaced with a placeholder, and the files are read again.
 *
 * Invariant: an error that only the recovery caused is never reported, even if that hides a real one until the next
 * run.
 */
import { SwarmdError } from '../base/errors.ts';
import type { MappingEntry, MappingNode, Mark, ScalarNode, YamlNode } from './yaml/tree.ts';

/** Maximum number of distinct errors reported at once. */
export const ERRORS_MAX = 20;
/** Budget for reading the files again, in characters: 20 passes over 50 kB. */
export const REREADS_MAX = 1_000_000;
/** Recovery attempts per location. Each removes more of the node; the last removes all of it. */
const TRIES_MAX = 3;

/** The errors found so far, keyed by source location. */
export interface CollectedErrors {
  /** Number of errors at each location. */
  readonly times: Map<string, number>;
  /** The correction of each mistyped key. */
  readonly meant: Map<string, string>;
  /** Mappings from which the recovery removed a key; errors about them are suppressed. */
  readonly holes: Set<string>;
  /** Characters read so far. */
  charactersRead: number;
}

function placeOf({ file, line, column, isKey }: Partial<Mark>): string {
  return `${file}:${line}:${column}${isKey === true ? ' key' : ''}`;
}

/** Returns the result of `read`, or throws one error that lists all errors found. */
export function readCollectingErrors<T>(read: (faults: CollectedErrors) => T): T {
  const faults: CollectedErrors = { times: new Map(), meant: new Map(), holes: new Set(), charactersRead: 0 };
  const mistakes: SwarmdError[] = [];
  for (;;) {
    const result = attempt(read, faults);
    if (!(result instanceof SwarmdError)) {
      if (mistakes.length === 0) return result.value;
      throw allOf(mistakes);
    }
    const place = placeOf(result.details);
    const times = faults.times.get(place) ?? 0;
    if (times === 0 && !faults.holes.has(place)) mistakes.push(result);
    // An error without a location has no node to remove.
    if (!('line' in result.details) || times === TRIES_MAX) throw allOf(mistakes);
    const reasons = new Set(mistakes.map(reasonOf));
    if (reasons.size === ERRORS_MAX || faults.charactersRead > REREADS_MAX)
      throw allOf(mistakes, 'there may be more');
    faults.times.set(place, times + 1);
    const { meant } = result.details;
    if (typeof meant === 'string') faults.meant.set(place, meant);
  }
}

function attempt<T>(
  read: (faults: CollectedErrors) => T,
  faults: CollectedErrors,
): { readonly value: T } | SwarmdError {
  try {
    return { value: read(faults) };
  } catch (error) {
    if (error instanceof SwarmdError) return error;
    throw error;
  }
}

/** Combines errors in file and line order. A reason that repeats within a file is listed once, with its other lines. */
function allOf(mistakes: readonly SwarmdError[], ...notes: readonly string[]): SwarmdError {
  const [first] = mistakes as readonly [SwarmdError, ...SwarmdError[]];
  if (mistakes.length === 1 && notes.length === 0) return first;
  const files = mistakes.map(({ details }) => details['file']);
  const inOrder = mistakes.toSorted(
    ({ details: a }, { details: b }) =>
      files.indexOf(a['file']) - files.indexOf(b['file']) || Number(a['line']) - Number(b['line']),
  );
  const lines = [...Map.groupBy(inOrder, reasonOf).values()].map(([one, ...others]) => {
    const also = new Set(others.map(({ details }) => details['line']));
    also.delete(one?.details['line']);
    const [first3, rest] = [[...also].slice(0, 3), also.size - 3];
    const places = `${first3.join(', ')}${rest > 0 ? ` and ${rest} more` : ''}`;
    return `${one?.message}${also.size === 0 ? '' : ` (also in line ${places})`}`;
  });
  const message =
    lines.length === 1
      ? [...lines, ...notes].join('\n')
      : `${lines.length} errors in the files:\n  ${[...lines, ...notes].join('\n  ')}`;
  return new SwarmdError(first.code, message, { details: first.details });
}

/** Deduplication key of an error: its file and its message without line and key. */
function reasonOf({ message, details }: SwarmdError): string {
  return `${String(details['file'])} ${/^[^\n]*?:\d+: [^\s:]+: (.*)$/s.exec(message)?.[1] ?? message}`;
}

/** Whether an error was found at this location. */
export function isErrorSite(faults: CollectedErrors, mark: Mark): boolean {
  return faults.times.has(placeOf(mark));
}

/** Tag of an invalid list item. Readers skip it, and the other items keep their indexes. */
const FAULTY = '!faulty';

/** Whether readers must skip this list item. */
export function containsError(item: YamlNode): boolean {
  return item.tag === FAULTY;
}

/** The file's tree with its invalid nodes removed or replaced. */
export function withoutErrorSites(root: YamlNode, faults: CollectedErrors): YamlNode {
  return faults.times.size === 0 ? root : pruned(root, [], null, faults);
}

/** `path` holds the keys that lead to `node`, and `holder` is the location of the last one. */
function pruned(
  node: YamlNode,
  path: readonly string[],
  holder: Mark | null,
  faults: CollectedErrors,
): YamlNode {
  if (node.kind === 'scalar') return node;
  if (node.kind === 'sequence') {
    const items = node.items.map((item, i) =>
      isErrorSite(faults, item.mark)
        ? { ...plain(placeOf(item.mark), item.mark), tag: FAULTY }
        : pruned(item, [...path, String(i)], null, faults),
    );
    return { ...node, items };
  }
  const entries = new Map<string, MappingEntry>();
  let isUnclear = false;
  for (const [key, entry] of node.entries) {
    const place = placeOf(entry.mark);
    const times = faults.times.get(place) ?? faults.times.get(placeOf(entry.value.mark)) ?? 0;
    const meant = times === 1 ? faults.meant.get(place) : undefined;
    const name = meant === undefined || node.entries.has(meant) ? key : meant;
    const whole = pruned(entry.value, [...path, name], entry.mark, faults);
    const value = times === 0 || name !== key ? whole : instead(whole, [...path, key], times);
    if (value !== null) entries.set(name, { mark: entry.mark, value });
    else if (path.length > 0 && !isService(path)) {
      faults.holes.add(placeOf(node.mark));
      if (holder !== null) faults.holes.add(placeOf(holder));
    } else isUnclear ||= key === 'extends' || key === 'runtime';
  }
  const left = { ...node, entries };
  return isUnclear ? completed(left) : left;
}

function isService(path: readonly string[]): boolean {
  return path.length === 2 && path[0] === 'services';
}

/** A valid placeholder for an invalid value that is required or referenced elsewhere; null to remove the value. */
function instead(value: YamlNode, path: readonly string[], times: number): YamlNode | null {
  const { mark } = value;
  const [section = '', , key = ''] = path;
  const isOfService = section === 'services';
  if (times === TRIES_MAX) return null;
  switch (path.length) {
    case 1:
      if (section === 'name') return plain('x', mark);
      if (isOfService) return mappingOf({ x: completed(value) }, mark);
      return SECTIONS.has(section) ? mappingOf(Object.fromEntries(namesIn(value)), mark) : null;
    case 2:
      if (isOfService) return completed(times === 1 ? value : plain('', mark));
      return SECTIONS.has(section) ? mappingOf({ external: plain('true', mark) }, mark) : null;
    case 3:
      return isOfService && times === 1 && ESSENTIAL.includes(key) ? plain('x', mark) : null;
    default:
      return null;
  }
}

/** Top-level sections whose entries services refer to. */
const SECTIONS: ReadonlySet<string> = new Set(['networks', 'volumes', 'secrets', 'configs']);
/** A service needs one of these keys, depending on its runtime. */
const ESSENTIAL: readonly string[] = ['image', 'command', 'entrypoint'];

/** The service with placeholders for the keys that it may require. */
function completed(service: YamlNode): MappingNode {
  const { mark } = service;
  const whole = mappingOf({ image: plain('x', mark), command: plain('x', mark) }, mark);
  return service.kind === 'mapping'
    ? { ...service, entries: new Map([...whole.entries, ...service.entries]) }
    : whole;
}

/** Placeholder declarations for a section that was written as `[a, b]` or `a` instead of a mapping. */
function namesIn(node: YamlNode): [string, YamlNode][] {
  const names = node.kind === 'sequence' ? node.items : [node];
  return names.flatMap((name) =>
    name.kind === 'scalar' ? [[name.text, mappingOf({ external: plain('true', name.mark) }, name.mark)]] : [],
  );
}

function plain(text: string, mark: Mark): ScalarNode {
  return { kind: 'scalar', value: text, text, mark, tag: '' };
}

function mappingOf(values: Readonly<Record<string, YamlNode>>, mark: Mark): MappingNode {
  const entries = Object.entries(values).map(([key, value]) => [key, { mark, value }] as const);
  return { kind: 'mapping', entries: new Map(entries), mark, tag: '' };
}
