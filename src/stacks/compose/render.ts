/** Renders a stack's merged compose files as one file. */
import * as yaml from 'js-yaml';
import { readCollectingErrors } from './collect-errors.ts';
import { readTree, type LoadStackInput, type StackTree } from './load-stack.ts';
import { activeProfiles } from './profiles.ts';
import { bool, member, type Warnings } from './yaml/reader.ts';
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
  return toYaml(plain(treeOf({ ...input, sources }, warnings).root)).replaceAll(DOLLAR, '$');
}

export function toYaml(document: unknown): string {
  return yaml.dump(document, { lineWidth: -1 });
}

/** A file that swarmd has exported, as plain data. */
export function exportedDocument(name: string, text: string): Record<string, unknown> {
  return { name, ...(yaml.load(text) as object) };
}

function treeOf(input: LoadStackInput, warnings: Warnings = []): StackTree {
  return readCollectingErrors((errors) => readTree(input, warnings, errors));
}

/** The merged files as plain data, with the project's name and only the services `keys`. */
export function projectDocument(input: LoadStackInput, keys: readonly string[]): Record<string, unknown> {
  const { root, stack } = treeOf(input);
  const { name: _written, services, ...rest } = plain(root) as Record<string, object | undefined>;
  const selected = Object.entries(services ?? {}).filter(([key]) => keys.includes(key));
  return { name: stack, services: Object.fromEntries(selected), ...rest };
}

/** Those of the services `keys` that have `attach: false`. */
export function unattachedServices(input: LoadStackInput, keys: readonly string[]): string[] {
  const services = member(treeOf(input).root, 'services');
  return keys.filter((key) => {
    const attach = member(member(services, key), 'attach');
    return attach !== undefined && !bool(attach, `services.${key}.attach`);
  });
}

export function declaredProfiles(input: LoadStackInput): string[] {
  return [...treeOf({ ...input, profiles: [''] }).disabled.values()].flat().sort();
}

/** The active profiles, and those that enable the services `keys`. */
export function profilesFor(input: LoadStackInput, keys: readonly string[]): string[] {
  const { disabled, environment } = treeOf(input);
  return [...activeProfiles(input.profiles, environment), ...keys.flatMap((key) => disabled.get(key) ?? [])];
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
