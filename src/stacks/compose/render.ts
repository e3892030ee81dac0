/** Renders a stack's merged compose files as one file. */
import * as yaml from 'js-yaml';
import { readCollectingErrors } from './collect-errors.ts';
import { readTree, type LoadStackInput } from './load-stack.ts';
import type { Warnings } from './yaml/reader.ts';
import type { YamlNode } from './yaml/tree.ts';

/** Replaces `$` while interpolation is off. It is a private-use character, assumed not to occur in files. */
const DOLLAR = '\uE024';

/**
 * The merged files as equivalent compose text, interpolated unless `interpolate` is false. A literal `$` is written
 * `$$`.
 */
export function renderStack(input: LoadStackInput, interpolate: boolean, warnings: Warnings): string {
  const sources = interpolate
    ? input.sources
    : input.sources.map((source) => ({ ...source, text: source.text.replaceAll('$', DOLLAR) }));
  const tree = readCollectingErrors((errors) => readTree({ ...input, sources }, warnings, errors).root);
  const text = yaml.dump(plain(tree), { lineWidth: -1 });
  return text.replaceAll(DOLLAR, '$');
}

function plain(node: YamlNode): unknown {
  switch (node.kind) {
    case 'scalar':
      return typeof node.value === 'string' ? node.value.replaceAll('$', '$$$$') : node.value;
    case 'sequence':
      return node.items.map(plain);
    case 'mapping':
      return Object.fromEntries([...node.entries].map(([key, { value }]) => [key, plain(value)]));
  }
}
