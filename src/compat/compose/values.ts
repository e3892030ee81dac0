/**
 * Finds the values of a service that 0.1.0 read differently from the same files, so that a deployed service can keep
 * them (compat/stacks/former-values.ts, ADR 49).
 */
import { Buffer } from 'node:buffer';
import { podContainers } from '../../model/pod.ts';
import type { ContainerSpec, ServiceSpec } from '../../model/spec.ts';
import type { FormerPayload, FormerValue } from '../../model/stack/definition.ts';
import type { Declared, LoadContext } from '../../stacks/compose/load-context.ts';
import { absolutePath } from '../../stacks/compose/paths.ts';
import { listedFiles } from '../../stacks/compose/service/environment.ts';
import { podKeys } from '../../stacks/compose/service/keys.ts';
import { splitShellWords } from '../../stacks/compose/service/shell-words.ts';
import { parseVolumeShort } from '../../stacks/compose/service/volume-syntax.ts';
import {
  get,
  isNull,
  itemsOf,
  nullableMap,
  optional,
  scalarText,
  text,
  textList,
} from '../../stacks/compose/yaml/reader.ts';
import { mapChildren, type MappingNode, type YamlNode } from '../../stacks/compose/yaml/tree.ts';
import { formerAssignments } from './variables.ts';

type Difference = Omit<FormerValue, 'service' | 'container'>;
type Reading = Pick<FormerValue, 'value' | 'origin'>;

/** `specs` are the services that `root` was converted to. */
export function formerValuesOf(
  root: MappingNode,
  specs: readonly ServiceSpec[],
  context: LoadContext,
): FormerValue[] {
  const volumes = formerVolumes(root);
  // The files are read a second time, and their warnings are already reported.
  const quiet = { ...context, warnings: [] };
  return specs.flatMap(({ name: service, task }) => {
    const node = child(child(root, 'services'), service.slice(context.stack.length + 1));
    const inPod = podContainers(task).flatMap(({ name, container }) => {
      const own =
        child(child(node, podKeys.initContainers), name) ?? child(child(node, podKeys.sidecars), name);
      return differencesOf(own, container, volumes, quiet).map((one) => ({ ...one, container: name }));
    });
    return [...differencesOf(node, task.container, volumes, quiet), ...inPod].map((one) => ({
      service,
      ...one,
    }));
  });
}

/** The secrets and configs whose content comes from a variable that 0.1.0 read differently. */
export function formerPayloadsOf(
  root: MappingNode,
  declared: Declared,
  context: LoadContext,
): FormerPayload[] {
  return (['secret', 'config'] as const).flatMap((kind) =>
    [...declared[`${kind}s`]].flatMap(([key, { name, external }]) => {
      const node = child(child(root, `${kind}s`), key);
      if (node === undefined || external || get(node, 'file') !== undefined) return [];
      const variable = optional(node, '', 'environment', text);
      const content = get(node, 'content') ?? node;
      // 0.1.0 had no `x-base64`.
      if (variable === undefined && content === node) return [];
      const [present, former] =
        variable === undefined
          ? [text(content, ''), text(asFormer(content), '')]
          : [context.environment(variable), context.formerEnvironment(variable)];
      if (former === undefined || former === present) return [];
      return [{ kind, name, data: Buffer.from(former).toString('base64'), origin: originOf(content) }];
    }),
  );
}

/** The former names of the top-level volumes whose `name` has changed, by their present name. */
function formerVolumes(root: MappingNode): ReadonlyMap<string, Reading> {
  const section = get(root, 'volumes');
  const volumes = new Map<string, Reading>();
  for (const { value } of section?.kind === 'mapping' ? section.entries.values() : []) {
    if (value.kind !== 'mapping') continue;
    const name = get(value, 'name') ?? get(child(value, 'external') ?? value, 'name');
    if (name?.kind === 'scalar' && name.former?.kind === 'scalar')
      volumes.set(scalarText(name), { value: scalarText(name.former), origin: originOf(name) });
  }
  return volumes;
}

function child(node: MappingNode | undefined, key: string): MappingNode | undefined {
  const value = node?.entries.get(key)?.value;
  return value?.kind === 'mapping' ? value : undefined;
}

function differencesOf(
  node: MappingNode | undefined,
  container: ContainerSpec,
  volumes: ReadonlyMap<string, Reading>,
  context: LoadContext,
): Difference[] {
  if (node === undefined) return [];
  const found: Difference[] = [];
  for (const field of ['env', 'labels'] as const) {
    const former = formerPairs(node, field, context);
    if (former.size === 0) continue;
    const present = new Map(
      field === 'env' ? container.env.map(splitVariable) : Object.entries(container.labels),
    );
    for (const [variable, reading] of former) {
      // The last line of a multi-line key in base64 was taken for a name and its padding; a warning must not print it.
      if (
        present.get(variable) === reading.value ||
        (!present.has(variable) && /^=?["']?\s*$/.test(reading.value))
      )
        continue;
      found.push({ field, variable, ...reading });
    }
  }
  for (const [field, variable] of COMMAND_KEYS) {
    const written = node.entries.get(variable)?.value;
    const value = written === undefined ? undefined : formerWords(asFormer(written));
    if (written !== undefined && value !== undefined && value !== JSON.stringify(container[field] ?? []))
      found.push({ field, variable, value, origin: originOf(written) });
  }
  const binds = formerBinds(node, context);
  for (const { type, source = '', target } of container.mounts) {
    const reading = type === 'volume' ? volumes.get(source) : type === 'bind' ? binds.get(target) : undefined;
    if (reading !== undefined && reading.value !== source)
      found.push({ field: 'mounts', variable: target, ...reading });
  }
  return found;
}

/** The former sources of the mounts that may have been read differently, as host paths, by target. */
function formerBinds(service: MappingNode, context: LoadContext): ReadonlyMap<string, Reading> {
  const binds = new Map<string, Reading>();
  for (const [item] of optional(service, '', 'volumes', itemsOf) ?? []) {
    const former = asFormer(item);
    if (former === item) continue;
    const { source, target } = endsOf(former);
    if (source !== undefined && target !== undefined)
      binds.set(target, { value: absolutePath(context, source), origin: originOf(item) });
  }
  return binds;
}

function endsOf(mount: YamlNode): {
  readonly source?: string | undefined;
  readonly target?: string | undefined;
} {
  if (mount.kind === 'mapping')
    return { source: optional(mount, '', 'source', text), target: optional(mount, '', 'target', text) };
  const short = parseVolumeShort(text(mount, ''));
  return short.ok ? short.value : {};
}

const COMMAND_KEYS = [
  ['command', 'entrypoint'],
  ['args', 'command'],
] as const;

function splitVariable(line: string): [string, string | undefined] {
  const equals = line.indexOf('=', 1);
  return equals < 0 ? [line, undefined] : [line.slice(0, equals), line.slice(equals + 1)];
}

/** The variables or labels as 0.1.0 read them; empty if they cannot differ. */
function formerPairs(node: MappingNode, field: 'env' | 'labels', context: LoadContext): Map<string, Reading> {
  const pairs = new Map<string, Reading>();
  const known = context.formerEnvironment;
  for (const { file, content } of listedFiles(node, '', field === 'env' ? 'env_file' : 'label_file', context))
    for (const { name, value, line } of formerAssignments(content, known))
      pairs.set(name, { value, origin: `${file}:${line}` });
  const written = get(node, field === 'env' ? 'environment' : 'labels');
  if (written === undefined) return pairs;
  const former = asFormer(written);
  for (const [name, given] of nullableMap(former, '')) {
    const value = given ?? (field === 'env' ? known(name) : '');
    const isSame = former === written && (given !== null || value === context.environment(name));
    const entry = written.kind === 'mapping' ? written.entries.get(name) : undefined;
    if (value === undefined || isSame) pairs.delete(name);
    else pairs.set(name, { value, origin: originOf(entry ?? written) });
  }
  return pairs;
}

function formerWords(node: YamlNode): string | undefined {
  if (isNull(node) || node.kind === 'mapping') return undefined;
  if (node.kind === 'sequence') return JSON.stringify(textList(node, ''));
  const words = splitShellWords(scalarText(node));
  return words.ok ? JSON.stringify(words.value) : undefined;
}

/** The node as 0.1.0 read it; the same object if nothing in it differs. */
function asFormer(node: YamlNode): YamlNode {
  return node.kind === 'scalar' ? (node.former ?? node) : mapChildren(node, asFormer);
}

function originOf({ mark }: Pick<YamlNode, 'mark'>): string {
  return `${mark.file}:${mark.line}`;
}
