/** A stack's files as the one file they amount to. */
import * as yaml from 'js-yaml';
import { readCollectingErrors } from './collect-errors.ts';
import { readTree, type LoadStackInput } from './load-stack.ts';
import type { Warnings } from './yaml/reader.ts';
import type { YamlNode } from './yaml/tree.ts';

/** Stands for `$` while variables are to be left alone; no file has this character of the private-use area. */
const DOLLAR = '\uE024';

/**
 * The files of a stack merged, with variables filled in unless `interpolate` is false, as compose text that means the
 * same: a `$` that is no variable is written `$$`.
 */
export function renderStack(input: LoadStackInput, interpolate: boolean, warnings: Warnings): string {
  const sources = interpolate
    ? input.sources
    : input.sources.map((source) => ({ ...source, text: source.text.replaceAll('$', DOLLAR) }));
  const tree = readCollectingErrors((faults) => readTree({ ...input, sources }, warnings, faults));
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
