/**
 * Resolves `extends` and top-level `include`.
 *
 * - Relative paths in another file are resolved against that file's directory.
 * - A cycle of `extends` is an error.
 * - An included object never replaces an existing one.
 */
import { Buffer } from 'node:buffer';
import { dirname } from 'node:path/posix';
import { composeError, didYouMean } from './compose-error.ts';
import { isErrorSite, containsError, withoutErrorSites, type CollectedErrors } from './collect-errors.ts';
import { interpolateTree } from './interpolate.ts';
import type { ReadFile } from './load-context.ts';
import { mergeFiles, mergeService } from './merge-files.ts';
import { absolutePath } from './paths.ts';
import { rebaseFile, rebaseService } from './rebase.ts';
import { checkKeys, get, mapping, optional, parsed, text, textOrList, type Warnings } from './yaml/reader.ts';
import { extendsKeys, includeKeys } from './service/keys.ts';
import type { Lookup } from './substitute.ts';
import { parseVariables } from './variables-file.ts';
import { parseYaml, type MappingEntry, type MappingNode, type Mark, type YamlNode } from './yaml/tree.ts';

/** The dependencies for reading referenced files. */
export interface FileReader {
  readonly readFile: ReadFile;
  readonly environment: Lookup;
  readonly warnings: Warnings;
  /** Errors from earlier passes, whose nodes are skipped. */
  readonly errors: CollectedErrors;
  readonly directory: string;
  readonly home: string | undefined;
}

/** Maximum nesting of `include` and `extends`. */
const DEPTH_MAX = 20;

/** Parses a file into its documents; there is at least one. */
export function parseDocuments(file: string, content: string, errors: CollectedErrors): MappingNode[] {
  const tree = parseSkippingErrors(file, content, errors);
  if (tree === null)
    throw composeError({ file, line: 1, column: 1 }, 'the file is empty; it needs at least `services:`');
  if (tree.kind !== 'mapping') {
    throw composeError(tree.mark, 'the file must be a mapping with `services:` at its top level');
  }
  return [tree];
}

/** Interpolates a document's variables and resolves its `extends`. */
export function resolveDocument(tree: MappingNode, reader: FileReader): MappingNode {
  const filled = interpolateTree(tree, reader.environment, reader.warnings);
  return extended(filled as MappingNode, tree.mark.file, reader);
}

function parseSkippingErrors(file: string, content: string, errors: CollectedErrors): YamlNode | null {
  errors.charactersRead += content.length;
  const tree = parseYaml(file, content, (mark) => isErrorSite(errors, mark));
  return tree === null ? null : withoutErrorSites(tree, errors);
}

function loadOther(path: string, mark: Mark, at: string, reader: FileReader): YamlNode {
  const content = parsed(reader.readFile(path), mark, at);
  return parseDocuments(path, Buffer.from(content).toString('utf8'), reader.errors)
    .map((tree): YamlNode => resolveDocument(tree, { ...reader, directory: dirname(path) }))
    .reduce(mergeFiles);
}

function servicesOf(root: MappingNode): ReadonlyMap<string, MappingEntry> {
  const node = get(root, 'services');
  return node?.kind === 'mapping' ? node.entries : new Map<string, MappingEntry>();
}

function withEntries(node: MappingNode, changes: Iterable<readonly [string, MappingEntry]>): MappingNode {
  return { ...node, entries: new Map([...node.entries, ...changes]) };
}

function extended(root: MappingNode, file: string, reader: FileReader): MappingNode {
  const services = get(root, 'services');
  if (services?.kind !== 'mapping') return root;
  const done = [...services.entries].map(([name, entry]) => {
    const value = extendedService(name, entry.value, root, [`${file} ${name}`], reader);
    return [name, { ...entry, value }] as const;
  });
  const node = withEntries(services, done);
  return withEntries(root, [['services', { mark: services.mark, value: node }]]);
}

/** Merges a service over the one that it extends. `chain` lists the services being resolved, to detect cycles. */
function extendedService(
  name: string,
  service: YamlNode,
  root: MappingNode,
  chain: readonly string[],
  reader: FileReader,
): YamlNode {
  const from = service.kind === 'mapping' ? get(service, 'extends') : undefined;
  if (service.kind !== 'mapping' || from === undefined) return service;
  const at = `services.${name}.extends`;
  const long = from.kind === 'mapping' ? from : null;
  if (long !== null) checkKeys(long, at, extendsKeys, reader.warnings);
  const base = long === null ? text(from, at) : optional(long, at, 'service', text);
  const file = long === null ? undefined : optional(long, at, 'file', text);
  if (base === undefined) throw composeError(from.mark, `${at} needs a \`service\``);
  const path = file === undefined ? undefined : absolutePath(reader, file);
  const other = path === undefined ? root : parseOther(path, from.mark, at, reader);
  const key = `${path ?? from.mark.file} ${base}`;
  if (chain.includes(key) || chain.length > DEPTH_MAX) {
    throw composeError(
      from.mark,
      `${at}: the service extends itself, through ${[...chain, key].join(' -> ')}`,
    );
  }
  const found = servicesOf(other).get(base);
  if (found === undefined) {
    const where = path === undefined ? '' : ` in ${path}`;
    const near = didYouMean(base, servicesOf(other).keys());
    throw composeError(from.mark, `${at}: no such service "${base}"${where}.${near}`);
  }
  const inner = path === undefined ? reader : { ...reader, directory: dirname(path) };
  const whole = extendedService(base, found.value, other, [...chain, key], inner);
  const rebased = path === undefined ? whole : rebaseService(whole, { ...reader, directory: dirname(path) });
  const entries = new Map(service.entries);
  entries.delete('extends');
  return mergeService(rebased, { ...service, entries }, name);
}

/** Parses and interpolates another file without resolving its `extends`. */
function parseOther(path: string, mark: Mark, at: string, reader: FileReader): MappingNode {
  const content = parsed(reader.readFile(path), mark, at);
  const tree = parseSkippingErrors(path, Buffer.from(content).toString('utf8'), reader.errors);
  if (tree?.kind !== 'mapping') throw composeError(mark, `${at}: ${path} contains no services`);
  return interpolateTree(tree, reader.environment, reader.warnings) as MappingNode;
}

/** Merges the included files into `root`. */
export function withIncluded(root: MappingNode, reader: FileReader, depth = 0): MappingNode {
  const node = get(root, 'include');
  if (node === undefined) return root;
  const entries = new Map(root.entries);
  entries.delete('include');
  let result: MappingNode = { ...root, entries };
  if (node.kind !== 'sequence') throw composeError(node.mark, '`include` must be a list of files');
  if (depth > DEPTH_MAX) throw composeError(node.mark, '`include`: the files include one another');
  node.items.forEach((item, i) => {
    // Already reported. Stop here: without the file's declarations, every use of them would be an error too.
    if (containsError(item)) throw composeError(item.mark, `include[${i}] is invalid`);
    result = joined(result, readIncluded(item, `include[${i}]`, reader, depth));
  });
  return result;
}

function readIncluded(item: YamlNode, at: string, reader: FileReader, depth: number): MappingNode {
  const long = item.kind === 'mapping' ? item : null;
  if (long !== null) checkKeys(long, at, includeKeys, reader.warnings);
  const files = long === null ? [text(item, at)] : (optional(long, at, 'path', textOrList) ?? []);
  const paths = files.map((file) => absolutePath(reader, file));
  const [first] = paths;
  if (first === undefined) throw composeError(item.mark, `${at} needs a \`path\``);
  const own = long === null ? undefined : optional(long, at, 'project_directory', text);
  const directory = own === undefined ? dirname(first) : absolutePath(reader, own);
  const variables = new Map<string, string>();
  for (const file of (long === null ? undefined : optional(long, at, 'env_file', textOrList)) ?? []) {
    const content = parsed(reader.readFile(absolutePath(reader, file)), item.mark, at);
    for (const [name, value] of parsed(parseVariables(content, reader.environment), item.mark, file)) {
      variables.set(name, value);
    }
  }
  // The caller's environment takes precedence over the include's `env_file`.
  const environment: Lookup = (name) => reader.environment(name) ?? variables.get(name);
  const inner = { ...reader, environment, directory };
  const merged = paths
    .map((path) => loadOther(path, item.mark, at, inner))
    .reduce((base, next) => mergeFiles(base, next));
  return rebaseFile(withIncluded(mapping(merged, at), inner, depth + 1), inner);
}

const SECTIONS = ['services', 'networks', 'volumes', 'secrets', 'configs'];

/** Adds the included file's objects to `root`; a duplicate name is an error. */
function joined(root: MappingNode, included: MappingNode): MappingNode {
  const changes: [string, MappingEntry][] = [];
  for (const section of SECTIONS) {
    const theirs = get(included, section);
    if (theirs?.kind !== 'mapping') continue;
    const ours = get(root, section) ?? { ...theirs, entries: new Map<string, MappingEntry>() };
    if (ours.kind !== 'mapping') continue;
    for (const [name, entry] of theirs.entries) {
      const clash = ours.entries.get(name);
      if (clash === undefined || clash.value === entry.value) continue;
      const where = `${entry.mark.file}:${entry.mark.line}`;
      throw composeError(
        clash.mark,
        `${section}.${name} is also in the included ${where}; rename one of them`,
      );
    }
    changes.push([section, { mark: ours.mark, value: withEntries(ours, theirs.entries) }]);
  }
  return withEntries(root, changes);
}
