/**
 * Parsed manifests as JSON, with their lines beside them, and the reverse.
 * Invariant: the translator reads the same from both, although YAML has spellings that JSON lacks: `1.10`, `0755`.
 */
import type { GivenDocument, Lines, StackManifests } from '../../../model/stack/manifests.ts';
import type { StackSource } from '../../compose/load-stack.ts';
import type { MappingEntry, ScalarNode, YamlNode } from '../../compose/yaml/tree.ts';

/** What `helm template` prints above each object. */
const CHART_SOURCE = /^# Source: \S+\/templates\//m;

/** The keys whose value, or whose members, are text. Under any other, `0755` is an octal number. */
const TEXT_KEYS: ReadonlySet<string | undefined> = new Set([
  ...['data', 'stringData', 'annotations', 'labels', 'matchLabels', 'selector', 'nodeSelector'],
  ...['limits', 'requests', 'capacity', 'values', 'args', 'command'],
  ...['value', 'name', 'namespace', 'key', 'path', 'subPath', 'hostname', 'subdomain'],
]);

export function givenManifests(
  documents: readonly YamlNode[],
  sources: readonly StackSource[],
): StackManifests {
  const charts = new Set(sources.flatMap(({ file, text }) => (CHART_SOURCE.test(text) ? file : [])));
  return {
    documents: documents.map((node) => ({
      ...givenOf(node),
      ...(charts.has(node.mark.file) && { isFromChart: true }),
    })),
  };
}

export function givenOf(node: YamlNode): GivenDocument {
  return {
    document: jsonOf(node, []),
    file: node.mark.file,
    lines: linesOf({ mark: node.mark, value: node }),
  };
}

/** @param keys its own key, and that of its mapping. */
function jsonOf(node: YamlNode, [key, outer]: readonly (string | undefined)[]): unknown {
  if (node.kind === 'sequence') return node.items.map((item) => jsonOf(item, [key]));
  if (node.kind === 'scalar') return scalarOf(node, TEXT_KEYS.has(key) || TEXT_KEYS.has(outer));
  return Object.fromEntries(
    Array.from(node.entries, ([name, { value }]) => [name, jsonOf(value, [name, key])]),
  );
}

/** Where a number or a boolean is wanted, the translator also takes its text, unless that is octal or has separators. */
function scalarOf({ value, text }: ScalarNode, isText: boolean): unknown {
  if (value === null || String(value) === text) return value;
  const needsValue = typeof value === 'number' && Number.isFinite(value) && Number(text) !== value;
  return needsValue && !isText ? value : text;
}

function linesOf({ mark: { line }, value, replacesLine }: MappingEntry): Lines {
  const rare = {
    ...(value.mark.line !== line && { valueLine: value.mark.line }),
    ...(replacesLine !== undefined && { replacesLine }),
    ...(value.tag !== '' && { tag: value.tag }),
  };
  if (value.kind === 'scalar') return Object.keys(rare).length === 0 ? line : { line, ...rare };
  const members =
    value.kind === 'mapping'
      ? Array.from(value.entries, ([key, entry]) => [key, linesOf(entry)])
      : value.items.map((item, index) => [index, linesOf({ mark: item.mark, value: item })]);
  return { line, members: Object.fromEntries(members) as Record<string, Lines>, ...rare };
}

/** A value that the lines do not have gets the line of what contains it. */
export function nodeOf({ document, file, lines }: GivenDocument): YamlNode {
  const entryOf = (value: unknown, given: Lines): MappingEntry => {
    const {
      line,
      valueLine = line,
      members = {},
      replacesLine,
      tag = '',
    } = typeof given === 'number' ? { line: given } : given;
    const member = (key: string, inner: unknown): MappingEntry =>
      entryOf(inner, (Object.hasOwn(members, key) ? members[key] : undefined) ?? line);
    const common = { tag, mark: { file, line: valueLine, column: 1 } };
    const entry = (node: YamlNode): MappingEntry => ({
      mark: { file, line, column: 1 },
      value: node,
      ...(replacesLine !== undefined && { replacesLine }),
    });
    if (Array.isArray(value))
      return entry({
        ...common,
        kind: 'sequence',
        items: value.map((item, i) => member(String(i), item).value),
      });
    if (typeof value === 'object' && value !== null) {
      const entries = new Map(Object.entries(value).map(([key, inner]) => [key, member(key, inner)]));
      return entry({ ...common, kind: 'mapping', entries });
    }
    const scalar = (value ?? null) as ScalarNode['value'];
    return entry({ ...common, kind: 'scalar', value: scalar, text: String(scalar ?? '') });
  };
  return entryOf(document, lines).value;
}
