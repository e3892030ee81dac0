/** Presents a stored document to the readers of files. */
import type { Mark, YamlNode } from '../../compose/yaml/tree.ts';

/** All nodes have the same mark, so a message about one begins with `FILE:1:`. */
export function documentNode(document: unknown, file: string): YamlNode {
  const mark: Mark = { file, line: 1, column: 1 };
  const nodeOf = (value: unknown): YamlNode => {
    if (Array.isArray(value)) return { kind: 'sequence', items: value.map(nodeOf), mark, tag: '' };
    if (typeof value === 'object' && value !== null) {
      const entries = Object.entries(value).map(([key, one]) => [key, { mark, value: nodeOf(one) }] as const);
      return { kind: 'mapping', entries: new Map(entries), mark, tag: '' };
    }
    const scalar = (value ?? null) as string | number | boolean | null;
    return { kind: 'scalar', value: scalar, text: String(scalar), mark, tag: '' };
  };
  return nodeOf(document);
}
