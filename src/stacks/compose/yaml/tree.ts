/**
 * Parses YAML into a tree whose nodes carry their file and line.
 *
 * - Keys are unique within a mapping, and `<<` merge keys are already resolved.
 * - Aliases share nodes, and the expanded size is limited to prevent a "billion laughs" attack.
 */
import * as yaml from 'js-yaml';
import { binarySearch } from '../../../base/order.ts';
import { withLineFeeds } from '../../../base/text-file.ts';
import { composeError } from '../compose-error.ts';
import { withStrictLayout } from './lenient.ts';
import { formerNumber, resolvePlainScalar, type ScalarValue } from './scalar.ts';

/** A source location. Lines and columns start at 1. */
export interface Mark {
  readonly file: string;
  readonly line: number;
  readonly column: number;
  /** Distinguishes the first key of a mapping from the mapping, which starts at the same position. */
  readonly isKey?: true;
}

export interface ScalarNode {
  readonly kind: 'scalar';
  readonly value: ScalarValue;
  /** The decoded text, before type resolution. */
  readonly text: string;
  readonly mark: Mark;
  readonly tag: string;
  /** The file has a relative path here, which was made absolute (rebase.ts). */
  readonly wasRelative?: true;
  /** It names a variable that only its included file has, with this value (includes.ts). */
  readonly included?: string;
  /** What 0.1.0 read here, if that was something else (compat/compose/values.ts). */
  readonly former?: YamlNode;
}

export interface SequenceNode {
  readonly kind: 'sequence';
  readonly items: readonly YamlNode[];
  readonly mark: Mark;
  readonly tag: string;
}

export interface MappingEntry {
  readonly mark: Mark;
  readonly value: YamlNode;
  /** The line of an earlier, different value of this key. */
  readonly replacesLine?: number;
}

export interface MappingNode {
  readonly kind: 'mapping';
  readonly entries: ReadonlyMap<string, MappingEntry>;
  readonly mark: Mark;
  readonly tag: string;
}

export type YamlNode = ScalarNode | SequenceNode | MappingNode;

/** The collection with `change` applied to its values; undefined removes one. It is copied only if one changes. */
export function mapChildren(
  node: SequenceNode | MappingNode,
  change: (value: YamlNode, key: string | number) => YamlNode | undefined,
): YamlNode {
  if (node.kind === 'sequence') {
    const items = node.items.map(change);
    if (items.every((item, i) => item === node.items[i])) return node;
    return { ...node, items: items.filter((item) => item !== undefined) };
  }
  let entries: Map<string, MappingEntry> | undefined;
  for (const [key, { mark, value }] of node.entries) {
    const changed = change(value, key);
    if (changed === value) continue;
    entries ??= new Map(node.entries);
    if (changed === undefined) entries.delete(key);
    else entries.set(key, { mark, value: changed });
  }
  return entries === undefined ? node : { ...node, entries };
}

export function isSameValue(a: YamlNode, b: YamlNode | undefined): boolean {
  if (a.kind === 'scalar') return b?.kind === 'scalar' && a.text === b.text;
  if (a.kind === 'sequence') {
    if (b?.kind !== 'sequence' || a.items.length !== b.items.length) return false;
    return a.items.every((item, index) => isSameValue(item, b.items[index]));
  }
  if (b?.kind !== 'mapping' || a.entries.size !== b.entries.size) return false;
  return a.entries.entries().every(([key, { value }]) => isSameValue(value, b.entries.get(key)?.value));
}

/** Maximum number of nodes in one file, with aliases expanded. */
export const YAML_NODES_MAX = 200_000;

/** Maximum length of one file, in UTF-16 code units. */
export const YAML_TEXT_MAX = 4 * 1024 * 1024;

/** Maximum nesting with aliases expanded, which readers follow by recursion. The parser allows 100 levels without them. */
export const YAML_DEPTH_MAX = 500;

/** Maximum length of the text that the aliases of one file stand for. */
export const YAML_EXPANDED_TEXT_MAX = 128 * 1024 * 1024;

/** The most that one file may hold. */
export interface YamlLimits {
  readonly characters: number;
  readonly nodes: number;
  /** Of the text that its aliases stand for. */
  readonly aliasedCharacters?: number;
}

interface ParseOptions {
  /** A duplicate key is skipped if this returns true for it, which error recovery uses. */
  readonly isKnown?: (mark: Mark) => boolean;
  /** Of the values of a duplicate key for which this returns true, the last counts. */
  readonly mayRepeat?: (key: string) => boolean;
  readonly limits?: YamlLimits;
}

/** The levels of a value, and the length of its keys and scalars. */
interface Extent {
  readonly depth: number;
  readonly length: number;
}

interface Composer {
  readonly file: string;
  readonly nodesMax: number;
  readonly aliasedLengthMax: number;
  readonly text: string;
  readonly isKnown: (mark: Mark) => boolean;
  readonly mayRepeat: (key: string) => boolean;
  readonly events: readonly yaml.Event[];
  readonly lineStarts: readonly number[];
  readonly anchors: Map<string, { readonly node: YamlNode; readonly size: number }>;
  readonly extents: Map<YamlNode, Extent>;
  aliasedLength: number;
  index: number;
  /** End offset of the last value; it locates an empty value, which has no offset. */
  end: number;
  /** Nodes read so far, with aliases expanded. */
  size: number;
}

/** Parses a file of one YAML document; null if it is empty. Throws COMPOSE with file and line. */
export function parseYaml(file: string, text: string): YamlNode | null {
  const [first = null, second] = parseYamlDocuments(file, text);
  if (second === undefined) return first;
  throw composeError(second.mark, 'the file contains more than one YAML document (`---`); split it');
}

/** Parses the documents of a file, except empty ones. Throws COMPOSE with file and line. */
export function parseYamlDocuments(
  file: string,
  text: string,
  {
    isKnown = () => false,
    mayRepeat = () => false,
    limits = { characters: YAML_TEXT_MAX, nodes: YAML_NODES_MAX },
  }: ParseOptions = {},
): YamlNode[] {
  if (text.length > limits.characters) {
    throw composeError(
      { file, line: 1, column: 1 },
      `the file is larger than ${limits.characters} characters`,
    );
  }
  const { source, events } = parseEvents(file, withLineFeeds(text.replace(/^\uFEFF/, '')));
  const composer: Composer = {
    file,
    text: source,
    isKnown,
    mayRepeat,
    nodesMax: limits.nodes,
    aliasedLengthMax: limits.aliasedCharacters ?? YAML_EXPANDED_TEXT_MAX,
    events,
    lineStarts: lineStartsOf(source),
    anchors: new Map(),
    extents: new Map(),
    aliasedLength: 0,
    index: 0,
    end: 0,
    size: 0,
  };
  const documents: YamlNode[] = [];
  while (composer.index < events.length) {
    if (events[composer.index++]?.type !== yaml.EVENT_ID.DOCUMENT) continue;
    if (events[composer.index]?.type === yaml.EVENT_ID.POP) continue;
    const node = composeNode(composer);
    if (node.kind !== 'scalar' || node.value !== null) documents.push(node);
  }
  return documents;
}

/** The events, and the text that their offsets refer to. Valid YAML is never rewritten. */
function parseEvents(
  file: string,
  source: string,
  isRewritten = false,
): { source: string; events: yaml.Event[] } {
  try {
    return { source, events: yaml.parseEvents(source, { filename: file }) };
  } catch (error) {
    if (!(error instanceof yaml.YAMLException)) throw error;
    const strict = isRewritten ? source : withStrictLayout(source);
    if (strict !== source) return parseEvents(file, strict, true);
    const mark = { file, line: (error.mark?.line ?? 0) + 1, column: (error.mark?.column ?? 0) + 1 };
    throw composeError(mark, `not valid YAML: ${error.reason}${likelyCause(source)}`, { cause: error });
  }
}

/** What text that was copied from a web page or a chat brings along; '' if there is no sign of that. */
function likelyCause(source: string): string {
  if (/^\s*```/.test(source)) return '; remove the ``` lines around the text';
  const at = source.search(/:\u00A0|^[- ]*\u00A0/m);
  if (at < 0) return '';
  return `; line ${source.slice(0, at).split('\n').length} has a no-break space where YAML needs a plain one`;
}

function lineStartsOf(text: string): number[] {
  const starts = [0];
  for (let i = text.indexOf('\n'); i >= 0; i = text.indexOf('\n', i + 1)) starts.push(i + 1);
  return starts;
}

function markAt(composer: Composer, offset: number): Mark {
  const line = binarySearch(composer.lineStarts, (start) => start > offset, 1);
  return { file: composer.file, line, column: offset - (composer.lineStarts[line - 1] as number) + 1 };
}

function composeNode(composer: Composer): YamlNode {
  const event = composer.events[composer.index++];
  if (event === undefined)
    throw composeError(markAt(composer, composer.text.length), 'the document ends early');
  const sizeBefore = composer.size;
  countNodes(composer, 1, event);
  composer.end = Math.max(composer.end, endOf(event));
  switch (event.type) {
    case yaml.EVENT_ID.ALIAS:
      return composeAlias(composer, event);
    case yaml.EVENT_ID.SCALAR:
      return registered(composer, event, sizeBefore, composeScalar(composer, event));
    case yaml.EVENT_ID.SEQUENCE:
      return registered(composer, event, sizeBefore, composeSequence(composer, event));
    case yaml.EVENT_ID.MAPPING:
      return registered(composer, event, sizeBefore, composeMapping(composer, event));
    default:
      throw composeError(markAt(composer, 0), 'the document has no content');
  }
}

function countNodes(composer: Composer, count: number, event: yaml.Event): void {
  composer.size += count;
  if (composer.size <= composer.nodesMax) return;
  throw composeError(
    markAt(composer, offsetOf(event)),
    `aliases expand to more than ${composer.nodesMax} values`,
  );
}

function endOf(event: yaml.Event): number {
  return event.type === yaml.EVENT_ID.SCALAR ? event.valueEnd : offsetOf(event);
}

/** Advances to the dash of the next list item if that is empty, so that it gets a location. */
function skipToItem(composer: Composer): void {
  const next = composer.events[composer.index];
  if (next?.type !== yaml.EVENT_ID.SCALAR || next.valueStart >= 0) return;
  const dashOrComment = /#[^\n]*|-(?=\s|$)/g;
  dashOrComment.lastIndex = composer.end;
  let found = dashOrComment.exec(composer.text);
  while (found !== null && found[0] !== '-') found = dashOrComment.exec(composer.text);
  if (found !== null) composer.end = found.index + 1;
}

function offsetOf(event: yaml.Event): number {
  switch (event.type) {
    case yaml.EVENT_ID.SCALAR:
      return Math.max(0, event.valueStart);
    case yaml.EVENT_ID.SEQUENCE:
    case yaml.EVENT_ID.MAPPING:
      return Math.max(0, event.start);
    case yaml.EVENT_ID.ALIAS:
      return Math.max(0, event.anchorStart);
    default:
      return 0;
  }
}

type NodeEvent = yaml.ScalarEvent | yaml.SequenceEvent | yaml.MappingEvent;

function registered(composer: Composer, event: NodeEvent, sizeBefore: number, node: YamlNode): YamlNode {
  if (event.anchorStart >= 0 && event.anchorEnd > event.anchorStart) {
    const name = composer.text.slice(event.anchorStart, event.anchorEnd);
    composer.anchors.set(name, { node, size: composer.size - sizeBefore });
  }
  return node;
}

function composeAlias(composer: Composer, event: yaml.AliasEvent): YamlNode {
  const name = composer.text.slice(event.anchorStart, event.anchorEnd);
  const target = composer.anchors.get(name);
  if (target === undefined) {
    throw composeError(
      markAt(composer, event.anchorStart),
      `the alias *${name} has no anchor &${name} before it`,
    );
  }
  countNodes(composer, target.size, event);
  const { depth, length } = extentOf(target.node, composer.extents);
  composer.aliasedLength += length;
  const refuse = (what: string): Error => composeError(markAt(composer, event.anchorStart), what);
  if (depth > YAML_DEPTH_MAX) throw refuse(`aliases nest more than ${YAML_DEPTH_MAX} levels deep`);
  if (composer.aliasedLength > composer.aliasedLengthMax)
    throw refuse(`aliases expand to more than ${composer.aliasedLengthMax} characters`);
  return target.node;
}

function extentOf(node: YamlNode, known: Map<YamlNode, Extent>): Extent {
  if (node.kind === 'scalar') return { depth: 0, length: node.text.length };
  return known.getOrInsertComputed(node, () => {
    let [depth, length] = [0, 0];
    for (const [key, child] of node.kind === 'sequence' ? node.items.entries() : node.entries) {
      const inner = extentOf('kind' in child ? child : child.value, known);
      depth = Math.max(depth, inner.depth);
      length += inner.length + (typeof key === 'string' ? key.length : 0);
    }
    return { depth: depth + 1, length };
  });
}

function tagOf(composer: Composer, event: NodeEvent): string {
  return event.tagStart >= 0 ? composer.text.slice(event.tagStart, event.tagEnd) : '';
}

function composeScalar(composer: Composer, event: yaml.ScalarEvent): ScalarNode {
  const text = yaml.getScalarValue(composer.text, event);
  const tag = tagOf(composer, event);
  const plain = event.style === yaml.SCALAR_STYLE.PLAIN && tag !== '!!str' && tag !== '!';
  const value = plain ? resolvePlainScalar(text) : text;
  const start = event.valueStart < 0 ? Math.max(0, composer.end - 1) : event.valueStart;
  const node: ScalarNode = { kind: 'scalar', value, text, tag, mark: markAt(composer, start) };
  const rounded = plain && typeof value === 'string' ? formerNumber(value) : null;
  return rounded === null ? node : { ...node, former: { ...node, value: rounded } };
}

function composeSequence(composer: Composer, event: yaml.SequenceEvent): SequenceNode {
  const items: YamlNode[] = [];
  while (composer.events[composer.index]?.type !== yaml.EVENT_ID.POP) {
    skipToItem(composer);
    items.push(composeNode(composer));
  }
  composer.index++;
  return { kind: 'sequence', items, tag: tagOf(composer, event), mark: markAt(composer, offsetOf(event)) };
}

function composeMapping(composer: Composer, event: yaml.MappingEvent): MappingNode {
  const entries = new Map<string, MappingEntry>();
  const merges: YamlNode[] = [];
  while (composer.events[composer.index]?.type !== yaml.EVENT_ID.POP) {
    const keyEvent = composer.events[composer.index];
    const key = composeNode(composer);
    const start = keyEvent === undefined ? key.mark : markAt(composer, offsetOf(keyEvent));
    const mark: Mark = { ...start, isKey: true };
    if (key.kind !== 'scalar') throw composeError(mark, 'a key must be a string, not a list or mapping');
    const value = composeNode(composer);
    if (isMergeKey(keyEvent, key)) {
      merges.push(value);
      continue;
    }
    const previous = entries.get(key.text);
    if (previous !== undefined && composer.isKnown(mark)) continue;
    if (previous !== undefined && !composer.mayRepeat(key.text)) {
      throw composeError(
        mark,
        `the key "${key.text}" is given twice; it is already on line ${previous.mark.line}`,
      );
    }
    const isText = TEXT_KEYS.has(key.text) && value.kind !== 'scalar';
    const entry = { mark, value: isText ? mapChildren(value, asWritten) : value };
    if (previous === undefined) entries.set(key.text, entry);
    else if (!isSameValue(previous.value, value))
      entries.set(key.text, { ...entry, replacesLine: previous.mark.line });
  }
  composer.index++;
  for (const merged of merges) mergeInto(entries, merged);
  return { kind: 'mapping', entries, tag: tagOf(composer, event), mark: markAt(composer, offsetOf(event)) };
}

/** Keys whose entries are passed on as text, so that `1.10` and `0123` must not be read as numbers. */
const TEXT_KEYS: ReadonlySet<string> = new Set(['environment', 'labels', 'args', 'command', 'entrypoint']);

function asWritten(node: YamlNode): YamlNode {
  if (node.kind !== 'scalar' || node.value === null || typeof node.value === 'boolean') return node;
  return String(node.value) === node.text ? node : { ...node, value: node.text, former: node.former ?? node };
}

function isMergeKey(event: yaml.Event | undefined, key: ScalarNode): boolean {
  return event?.type === yaml.EVENT_ID.SCALAR && event.style === yaml.SCALAR_STYLE.PLAIN && key.text === '<<';
}

/** Adds the entries of a `<<` value that the mapping lacks; of several sources, the first wins. */
function mergeInto(entries: Map<string, MappingEntry>, merged: YamlNode): void {
  if (merged.kind === 'scalar') {
    if (merged.value === null) return;
    throw composeError(merged.mark, '`<<` takes a mapping or a list of mappings');
  }
  if (merged.kind === 'sequence') {
    for (const item of merged.items) mergeInto(entries, item);
    return;
  }
  for (const [key, entry] of merged.entries) {
    if (!entries.has(key)) entries.set(key, entry);
  }
}
