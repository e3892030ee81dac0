/**
 * Merges compose files, and a service over the one it extends, as Compose does: later scalars win, mappings merge, and
 * lists append what they lack. {@link RULES} has the exceptions.
 *
 * `!reset` drops a key of the earlier file, and `!override` replaces its whole value.
 */
import { containsError } from './collect-errors.ts';
import { longDependsOn } from './service/depends-on.ts';
import { podKeys } from './service/keys.ts';
import { routeIdentity } from './service/routes.ts';
import {
  mapChildren,
  type MappingEntry,
  type MappingNode,
  type ScalarNode,
  type SequenceNode,
  type YamlNode,
} from './yaml/tree.ts';

type Rule = (base: YamlNode, override: YamlNode, path: readonly string[]) => YamlNode;

/** Merges two files' trees. */
export function mergeFiles(base: YamlNode, override: YamlNode): YamlNode {
  return mergeNodes(base, override, []);
}

/** Merges an object of a top-level section over another. */
export function mergeObject(base: YamlNode, override: YamlNode, section: string, name: string): YamlNode {
  return mergeNodes(base, override, [section, name]);
}

/** Keys of a service that Compose takes as unset when they are '', as in `platform: ${PLATFORM:-}`. */
const UNSET_WHEN_EMPTY = new Set(['platform', 'runtime', 'ipc', 'pid', 'network_mode', 'isolation']);

/** Removes the keys and items that are tagged `!reset` or unset; call it after all files are merged. */
export function dropUnset(node: YamlNode, path: readonly (string | number)[] = []): YamlNode {
  if (node.kind === 'scalar') return node;
  const isService = path.length === 2 && path[0] === 'services';
  return mapChildren(node, (value, key) => {
    if (value.tag === '!reset') return undefined;
    if (value.kind !== 'scalar') return dropUnset(value, [...path, key]);
    return isService && value.value === '' && UNSET_WHEN_EMPTY.has(String(key)) ? undefined : value;
  });
}

function mergeNodes(base: YamlNode, override: YamlNode, path: readonly string[]): YamlNode {
  if (override.tag === '!reset' || override.tag === '!override') return override;
  // The earlier value is gone for good, also from the files that this result is merged over later.
  if (base.tag === '!reset') return isEmpty(override) ? base : { ...override, tag: '!override' };
  const rule = RULES.get(patternOf(path)) ?? mergeAlike;
  if (isEmpty(override) && rule !== replace) return base;
  const merged = rule(base, override, path);
  return base.tag === '!override' ? { ...merged, tag: base.tag } : merged;
}

/** The path without the object's name. A container of a pod merges like a service. */
function patternOf([section = '', , ...rest]: readonly string[]): string {
  const isInPod = rest.length > 2 && Object.values<string>(podKeys).includes(rest[0] ?? '');
  return [section, ...(isInPod ? rest.slice(2) : rest)].join('.');
}

function isEmpty(node: YamlNode): node is ScalarNode & { readonly value: null } {
  return node.kind === 'scalar' && node.value === null;
}

const mergeAlike: Rule = (base, override, path) => {
  if (base.kind === 'mapping' && override.kind === 'mapping')
    return mergeMappings(base, override, path, mergeNodes);
  if (base.kind === 'sequence' && override.kind === 'sequence') return mergeSequences(base, override, textOf);
  return override;
};

/** Even an empty value replaces the earlier one, which 0.1.0 kept. */
const replace: Rule = (base, override) => (isEmpty(override) ? { ...override, former: base } : override);

/** A mapping, or a list of `name=value` or of names. `merge` decides between two values of one name. */
function byName(merge: Rule): Rule {
  return (base, override, path) => {
    const [earlier, later] = [asMapping(base), asMapping(override)];
    return earlier.kind === 'mapping' && later.kind === 'mapping'
      ? mergeMappings(earlier, later, path, merge)
      : override;
  };
}

/** A list, or its only item. An item replaces the earlier one with the same identity. */
function byIdentity(identity: (item: YamlNode) => string | undefined): Rule {
  return (base, override) => mergeSequences(asSequence(base), asSequence(override), identity);
}

/** Compose adds the addresses of a host to its earlier ones. */
const mergeHosts: Rule = (base, override) => mergeSequences(hostList(base), hostList(override), textOf);

/** The options of one driver mean nothing to another. */
const mergeLogging: Rule = (base, override, path) => {
  const [before, after] = [member(base, 'driver'), member(override, 'driver')];
  return before !== undefined && after !== undefined && before !== after
    ? override
    : mergeAlike(base, override, path);
};

const mergeDependencies: Rule = (base, override, path) =>
  mergeAlike(longDependsOn(base), longDependsOn(override), path);

const mergeBuild: Rule = (base, override, path) => mergeAlike(longBuild(base), longBuild(override), path);

/** Only the later file's subnets remain, each merged over the earlier entry for the same subnet. */
const mergeSubnets: Rule = (base, override, path) => {
  if (base.kind !== 'sequence' || override.kind !== 'sequence') return override;
  const items = override.items.map((item) => {
    const earlier = base.items.find((other) => member(other, 'subnet') === member(item, 'subnet'));
    return earlier === undefined ? item : mergeAlike(earlier, item, [...path, '']);
  });
  return { ...override, items };
};

const inService = (rule: Rule, ...keys: readonly string[]): [string, Rule][] =>
  keys.map((key) => [`services.${key}`, rule]);

const RULES: ReadonlyMap<string, Rule> = new Map([
  ...inService(replace, 'command', 'entrypoint', 'healthcheck.test'),
  ...inService(byName(replace), 'environment', 'labels', 'annotations', 'sysctls', 'deploy.labels'),
  ...inService(byName(replace), 'build.args', 'build.labels', 'build.additional_contexts', 'build.ssh'),
  ...inService(byName(mergeNodes), 'networks', 'logging.options'),
  ...inService(mergeDependencies, 'depends_on'),
  ...inService(byIdentity(textOf), 'dns', 'dns_search', 'dns_opt', 'label_file'),
  ...inService(
    byIdentity((item) => member(item, 'path') ?? textOf(item)),
    'env_file',
  ),
  ...inService(
    byIdentity((item) => textOf(item)?.split(':')[0]),
    'tmpfs',
  ),
  ...inService(byIdentity(mountTarget), 'volumes', 'devices'),
  ...inService(
    byIdentity((item) => fileTarget(item, '/run/secrets/')),
    'secrets',
    'build.secrets',
  ),
  ...inService(
    byIdentity((item) => fileTarget(item, '/')),
    'configs',
  ),
  ...inService(byIdentity(portIdentity), 'ports'),
  ...inService(byIdentity(routeIdentity), 'x-routes'),
  ...inService(mergeHosts, 'extra_hosts', 'build.extra_hosts'),
  ...inService(mergeLogging, 'logging'),
  ...inService(mergeBuild, 'build'),
  ...['networks', 'volumes', 'secrets', 'configs'].map(
    (section) => [`${section}.labels`, byName(replace)] as const,
  ),
  ['networks.ipam.config', mergeSubnets],
]);

function mergeMappings(
  base: MappingNode,
  override: MappingNode,
  path: readonly string[],
  merge: Rule,
): MappingNode {
  const entries = new Map(base.entries);
  for (const [key, entry] of override.entries) {
    const earlier = entries.get(key);
    const value = earlier === undefined ? entry.value : merge(earlier.value, entry.value, [...path, key]);
    entries.set(key, { mark: entry.mark, value });
  }
  return { ...override, entries };
}

/** An item without an identity is known by its location, so that a file which is read twice adds it once. */
function mergeSequences(
  base: SequenceNode,
  override: SequenceNode,
  identity: (item: YamlNode) => string | undefined,
): SequenceNode {
  const keyOf = (item: YamlNode): string =>
    identity(item) ?? `${item.mark.file}:${item.mark.line}:${item.mark.column}`;
  const items = [...base.items];
  const indexes = new Map(items.map((item, i) => [keyOf(item), i]));
  for (const item of override.items) {
    if (item.tag === '!reset') continue;
    const index = indexes.get(keyOf(item)) ?? items.length;
    indexes.set(keyOf(item), index);
    items[index] = item;
  }
  return { ...override, items };
}

function textOf(node: YamlNode | undefined): string | undefined {
  return node?.kind === 'scalar' && node.value !== null ? node.text : undefined;
}

function member(node: YamlNode, key: string): string | undefined {
  return node.kind === 'mapping' ? textOf(node.entries.get(key)?.value) : undefined;
}

function mountTarget(item: YamlNode): string | undefined {
  const [first, second] =
    textOf(item)
      ?.replace(/^[A-Za-z]:(?=\\)/, '')
      .split(':') ?? [];
  return (member(item, 'target') ?? second ?? first)?.replace(/(.)\/+$/, '$1');
}

function fileTarget(item: YamlNode, directory: string): string | undefined {
  const target = member(item, 'target') ?? member(item, 'source') ?? textOf(item);
  const base = member(item, 'x-directory')?.replace(/\/?$/, '/') ?? directory;
  return target === undefined || target.startsWith('/') ? target : base + target;
}

/** `address:published:target/protocol`, in either syntax. */
function portIdentity(item: YamlNode): string | undefined {
  const parts = ['host_ip', 'published', 'target'].flatMap((key) => member(item, key) ?? []);
  const short = textOf(item) ?? `${parts.join(':')}/${member(item, 'protocol') ?? 'tcp'}`;
  return short.toLowerCase().replace(/\/tcp$/, '');
}

function asSequence(node: YamlNode): SequenceNode {
  if (node.kind === 'sequence') return node;
  return { kind: 'sequence', items: isEmpty(node) ? [] : [node], mark: node.mark, tag: '' };
}

/** `[A=b, C]` as `{A: b, C: null}`; any other node as it is. */
export function asMapping(node: YamlNode): YamlNode {
  if (node.kind !== 'sequence') return node;
  const entries = new Map<string, MappingEntry>();
  for (const item of node.items) {
    if (item.kind !== 'scalar') return node;
    if (containsError(item) || item.tag === '!reset') continue;
    const equals = item.text.indexOf('=', 1);
    entries.set(equals < 0 ? item.text : item.text.slice(0, equals), {
      mark: item.mark,
      value: valuePart(item),
    });
  }
  return { kind: 'mapping', entries, mark: node.mark, tag: node.tag };
}

function valuePart({ former, ...item }: ScalarNode): ScalarNode {
  const equals = item.text.indexOf('=', 1);
  const value = equals < 0 ? null : item.text.slice(equals + 1);
  return {
    ...item,
    value,
    text: value ?? '',
    ...(former?.kind === 'scalar' ? { former: valuePart(former) } : {}),
  };
}

/** `extra_hosts` as a list of `host=address`. */
function hostList(node: YamlNode): SequenceNode {
  const written = (item: YamlNode, change: (text: string) => string): YamlNode =>
    item.kind === 'scalar' ? { ...item, value: change(item.text), text: change(item.text) } : item;
  const items =
    node.kind === 'mapping'
      ? [...node.entries].flatMap(([host, { value }]) =>
          asSequence(value).items.map((item) => written(item, (address) => `${host}=${address}`)),
        )
      : asSequence(node).items.map((item) => written(item, (text) => text.replace(/[:=]/, '=')));
  return { kind: 'sequence', items, mark: node.mark, tag: '' };
}

/** `build: dir` as `build: {context: dir}`. */
export function longBuild(node: YamlNode): YamlNode {
  if (node.kind !== 'scalar' || node.value === null) return node;
  const { mark, tag } = node;
  return {
    kind: 'mapping',
    entries: new Map([['context', { mark, value: { ...node, tag: '' } }]]),
    mark,
    tag,
  };
}
