/**
 * Resolves top-level `include`, and then `extends`, in each document.
 *
 * - Relative paths in another file are resolved against that file's directory.
 * - A cycle of `extends` or of `include` is an error.
 * - An object that is declared here, or was included earlier, is merged over an included one of the same name.
 */
import { dirname, join } from 'node:path/posix';
import { didYouMean } from '../../base/nearest-name.ts';
import { decodeText } from '../../base/text-file.ts';
import { composeError } from './compose-error.ts';
import { isErrorSite, containsError, withoutErrorSites, type CollectedErrors } from './collect-errors.ts';
import { interpolateTree, type Interpolation } from './interpolate.ts';
import type { ReadFile } from './load-context.ts';
import { asMapping, mergeFiles, mergeObject } from './merge-files.ts';
import { absolutePath } from './paths.ts';
import { rebaseFile, rebaseService } from './rebase.ts';
import {
  checkKeys,
  get,
  isNull,
  mapping,
  optional,
  parsed,
  text,
  textOrList,
  warn,
  type Warnings,
} from './yaml/reader.ts';
import { extendsKeys, includeKeys, rootKeys } from './service/keys.ts';
import type { Lookup } from './substitute.ts';
import { withVariableFiles, type Variables } from './variables.ts';
import {
  mapChildren,
  parseYamlDocuments,
  type MappingEntry,
  type MappingNode,
  type Mark,
  type YamlNode,
} from './yaml/tree.ts';

/** The dependencies for reading referenced files. */
export interface FileReader extends Interpolation {
  readonly readFile: ReadFile;
  readonly warnings: Warnings;
  /** Errors from earlier passes, whose nodes are skipped. */
  readonly errors: CollectedErrors;
  readonly directory: string;
  readonly home: string | undefined;
  /** Whether the `.env` of an included project is read. Otherwise a variable that is missed there is a warning. */
  readonly isProject: boolean;
  /** The files that include the one being read. */
  readonly includers: readonly string[];
}

/** Maximum nesting of `include` and `extends`. */
const DEPTH_MAX = 20;

/** Parses a file into its documents; there is at least one. */
export function parseDocuments(file: string, content: string, errors: CollectedErrors): MappingNode[] {
  errors.charactersRead += content.length;
  const documents = parseYamlDocuments(file, content, { isKnown: (mark) => isErrorSite(errors, mark) });
  if (documents.length === 0)
    throw composeError({ file, line: 1, column: 1 }, 'the file is empty; it needs at least `services:`');
  return documents.map((document) => {
    const tree = withoutErrorSites(document, errors);
    if (tree.kind === 'mapping') return tree;
    throw composeError(tree.mark, 'the file must be a mapping with `services:` at its top level');
  });
}

/** Interpolates the documents, resolves their `include` and `extends`, and merges them. */
export function resolveDocuments(documents: readonly MappingNode[], reader: FileReader): MappingNode {
  const resolved = documents.map((tree): YamlNode => {
    const filled = interpolateTree(tree, reader, reader.warnings) as MappingNode;
    return extended(withIncluded(filled, reader), tree.mark.file, reader);
  });
  return mapping(resolved.reduce(mergeFiles), '');
}

function parseOther(path: string, mark: Mark, at: string, reader: FileReader): MappingNode[] {
  return parseDocuments(path, decodeText(parsed(reader.readFile(path), mark, at)), reader.errors);
}

function entriesOf(root: MappingNode, section: string): ReadonlyMap<string, MappingEntry> {
  const node = get(root, section);
  return node?.kind === 'mapping' ? node.entries : new Map<string, MappingEntry>();
}

function withEntries(node: MappingNode, changes: Iterable<readonly [string, MappingEntry]>): MappingNode {
  return { ...node, entries: new Map([...node.entries, ...changes]) };
}

function withServices(root: MappingNode, change: (service: YamlNode, name: string) => YamlNode): MappingNode {
  return mapChildren(root, (node, key) =>
    key === 'services' && node.kind === 'mapping'
      ? mapChildren(node, (one, name) => change(one, String(name)))
      : node,
  ) as MappingNode;
}

/** `others` caches the files that `extends` names, by path: many services extend those of one file. */
type ExtendsReader = FileReader & { readonly others: Map<string, MappingNode> };

function extended(root: MappingNode, file: string, reader: FileReader): MappingNode {
  const own = { ...reader, others: new Map<string, MappingNode>() };
  return withServices(root, (service, name) =>
    extendedService(name, service, root, [`${file} ${name}`], own),
  );
}

/** Merges a service over the one that it extends. `chain` lists the services being resolved, to detect cycles. */
function extendedService(
  name: string,
  service: YamlNode,
  root: MappingNode,
  chain: readonly string[],
  reader: ExtendsReader,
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
  const other = path === undefined ? root : extendedFile(path, from.mark, at, reader);
  const key = `${path ?? from.mark.file} ${base}`;
  if (chain.includes(key) || chain.length > DEPTH_MAX) {
    throw composeError(
      from.mark,
      `${at}: the service extends itself, through ${[...chain, key].join(' -> ')}`,
    );
  }
  const services = entriesOf(other, 'services');
  const found = services.get(base);
  if (found === undefined) {
    const where = path === undefined ? '' : ` in ${path}`;
    throw composeError(
      from.mark,
      `${at}: no such service "${base}"${where}.${didYouMean(base, services.keys())}`,
    );
  }
  const inner = path === undefined ? reader : { ...reader, directory: dirname(path) };
  const whole = extendedService(base, found.value, other, [...chain, key], inner);
  const entries = new Map(service.entries);
  entries.delete('extends');
  const inherited = withoutOverrides(path === undefined ? whole : rebaseService(whole, inner));
  return mergeObject(inherited, { ...service, entries }, 'services', name);
}

/** The tags of a service apply to that service alone, not to those that extend it. */
function withoutOverrides(node: YamlNode): YamlNode {
  const tag = node.tag === '!override' ? '' : node.tag;
  if (node.kind !== 'mapping') return { ...node, tag };
  return mapChildren({ ...node, tag }, (value) =>
    value.tag === '!reset' ? undefined : withoutOverrides(value),
  );
}

/** Another file, interpolated, without resolving its `extends`. */
function extendedFile(path: string, mark: Mark, at: string, reader: ExtendsReader): MappingNode {
  return reader.others.getOrInsertComputed(path, () => {
    const documents = parseOther(path, mark, at, reader).map((tree) =>
      interpolateTree(tree, reader, reader.warnings),
    );
    return mapping(documents.reduce(mergeFiles), at);
  });
}

const SECTIONS = ['services', 'networks', 'volumes', 'secrets', 'configs'];

/** Adds the objects of the included files to `root`. */
function withIncluded(root: MappingNode, reader: FileReader): MappingNode {
  const node = get(root, 'include');
  const entries = new Map(root.entries);
  entries.delete('include');
  if (node === undefined) return { ...root, entries };
  if (node.kind !== 'sequence') throw composeError(node.mark, '`include` must be a list of files');
  const files = node.items.map((item, i) => {
    // Already reported. Stop here: without the file's declarations, every use of them would be an error too.
    if (containsError(item)) throw composeError(item.mark, `include[${i}] is invalid`);
    return readIncluded(item, `include[${i}]`, reader);
  });
  for (const section of SECTIONS) {
    const nodes = [root, ...files].flatMap((file) => optional(file, '', section, mapping) ?? []);
    const [first] = nodes;
    if (first === undefined) continue;
    const objects = new Map<string, MappingEntry>();
    for (const [name, entry] of nodes.flatMap((one) => [...one.entries])) {
      const earlier = objects.get(name);
      if (earlier === undefined) objects.set(name, entry);
      else objects.set(name, { ...earlier, value: mergeObject(entry.value, earlier.value, section, name) });
    }
    entries.set(section, { mark: first.mark, value: { ...first, entries: objects } });
  }
  return { ...root, entries };
}

function readIncluded(item: YamlNode, at: string, reader: FileReader): MappingNode {
  const long = item.kind === 'mapping' ? item : null;
  if (long !== null) checkKeys(long, at, includeKeys, reader.warnings);
  const files = long === null ? [text(item, at)] : (optional(long, at, 'path', textOrList) ?? []);
  const paths = files.map((file) => absolutePath(reader, file));
  const [first] = paths;
  if (first === undefined) throw composeError(item.mark, `${at} needs a \`path\``);
  if (reader.includers.includes(first) || reader.includers.length > DEPTH_MAX)
    throw composeError(item.mark, '`include`: the files include one another');
  const own = long === null ? undefined : optional(long, at, 'project_directory', text);
  const directory = own === undefined ? dirname(first) : absolutePath(reader, own);
  const named = long === null ? undefined : optional(long, at, 'env_file', textOrList);
  const variables =
    named === undefined
      ? withDotEnv(directory, item.mark, at, reader)
      : withFiles(named, item.mark, at, reader);
  const inner = { ...reader, ...variables, directory, includers: [...reader.includers, first] };
  const tree = resolveDocuments(
    paths.flatMap((path) => parseOther(path, item.mark, at, inner)),
    inner,
  );
  checkKeys(tree, '', rootKeys, reader.warnings);
  const inherits: Lookup = (name) =>
    reader.environment(name) === undefined ? inner.environment(name) : undefined;
  return withServices(withIncludedPayloads(rebaseFile(tree, inner), inherits), (service) =>
    withInherited(service, inherits),
  );
}

/** Notes the value of each secret's and config's `environment`, outside the text that `config` prints. */
function withIncludedPayloads(root: MappingNode, lookup: Lookup): MappingNode {
  const noted = (payload: YamlNode): YamlNode => {
    const name = payload.kind === 'mapping' ? get(payload, 'environment') : undefined;
    if (payload.kind !== 'mapping' || name?.kind !== 'scalar') return payload;
    const included = lookup(name.text);
    if (included === undefined) return payload;
    return withEntries(payload, [['environment', { mark: name.mark, value: { ...name, included } }]]);
  };
  return mapChildren(root, (node, key) =>
    (key === 'secrets' || key === 'configs') && node.kind === 'mapping' ? mapChildren(node, noted) : node,
  ) as MappingNode;
}

/** The caller's variables, and below them those of the files. */
function withFiles(paths: readonly string[], mark: Mark, at: string, reader: FileReader): Variables {
  const files = paths.map((file) => ({
    file,
    content: parsed(reader.readFile(absolutePath(reader, file)), mark, at),
  }));
  const { notes, ...variables } = parsed(withVariableFiles(reader, files), mark, at);
  for (const note of notes) warn(reader.warnings, mark, at, note);
  return variables;
}

function withDotEnv(directory: string, mark: Mark, at: string, reader: FileReader): Variables {
  const { environment, formerEnvironment } = reader;
  const file = join(directory, '.env');
  const content = reader.readFile(file);
  if (!content.ok) return { environment, formerEnvironment };
  if (reader.isProject) return withFiles([file], mark, at, reader);
  const unread = withVariableFiles(reader, [{ file, content: content.value }]);
  const warned = new Set<string>();
  const warning: Lookup = (name) => {
    const value = environment(name);
    if (value !== undefined || !unread.ok || unread.value.environment(name) === undefined) return value;
    if (!warned.has(name))
      warn(reader.warnings, mark, at, `${file} defines ${name} but is not read; name it in \`env_file\``);
    warned.add(name);
    return undefined;
  };
  return { environment: warning, formerEnvironment };
}

/** Fills the names without a value in `environment`, since the include's variables are unknown after this file. */
function withInherited(service: YamlNode, lookup: Lookup): YamlNode {
  const entry = service.kind === 'mapping' ? service.entries.get('environment') : undefined;
  const variables = entry === undefined ? undefined : asMapping(entry.value);
  if (service.kind !== 'mapping' || entry === undefined || variables?.kind !== 'mapping') return service;
  const filled = [...variables.entries].flatMap(([name, { mark, value: node }]): [string, MappingEntry][] => {
    const value = isNull(node) && node.tag === '' ? lookup(name) : undefined;
    return value === undefined
      ? []
      : [[name, { mark, value: { kind: 'scalar', value, text: value, mark, tag: '' } }]];
  });
  if (filled.length === 0) return service;
  return withEntries(service, [['environment', { ...entry, value: withEntries(variables, filled) }]]);
}
