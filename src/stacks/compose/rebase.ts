/** Makes the relative paths in an included or extended compose file absolute, against that file's directory. */
import type { LoadContext } from './load-context.ts';
import { asMapping, longBuild } from './merge-files.ts';
import { absolutePath } from './paths.ts';
import { isRemoteContext } from './service/build.ts';
import type { MappingEntry, MappingNode, YamlNode } from './yaml/tree.ts';

type Base = Pick<LoadContext, 'directory' | 'home'>;
type Change = (node: YamlNode, base: Base) => YamlNode;

const file: Change = (node, base) => {
  if (node.kind !== 'scalar' || node.value === null) return node;
  const path = absolutePath(base, node.text);
  return { ...node, text: path, value: path, ...(path === node.text ? {} : { wasRelative: true }) };
};

/** The source of a short volume, when it is a relative path. */
const shortVolume: Change = (node, base) => {
  if (node.kind !== 'scalar' || !/^\.[^:]*:/.test(node.text)) return node;
  const [source = '', ...rest] = node.text.split(':');
  const value = [absolutePath(base, source), ...rest].join(':');
  return { ...node, text: value, value, wasRelative: true };
};

/** `change` for the source of a bind. 0.1.0 rebased only `.`, `..` and paths below them, and its reading is kept as `former`. */
function bindSource(change: Change): Change {
  return (node, base) => {
    const rebased = change(node, base);
    if (node.kind !== 'scalar' || rebased.kind !== 'scalar') return rebased;
    const written = node.former ?? node;
    const wasRebased = written.kind === 'scalar' && /^\.{1,2}([/:]|$)/.test(written.text);
    return { ...rebased, former: wasRebased ? change(written, base) : written };
  };
}

const profile: Change = (node, base) => {
  const match =
    node.kind === 'scalar' ? /^(seccomp[:=])(?!unconfined$|builtin$|\/)(.+)$/.exec(node.text) : null;
  if (match === null || node.kind !== 'scalar') return node;
  const value = `${match[1]}${absolutePath(base, match[2] ?? '')}`;
  return { ...node, text: value, value };
};

function each(change: Change): Change {
  return (node, base) =>
    node.kind === 'sequence'
      ? { ...node, items: node.items.map((item) => change(item, base)) }
      : change(node, base);
}

function members(changes: Readonly<Record<string, Change>>): Change {
  return (node, base) => {
    if (node.kind !== 'mapping') return node;
    const entries = new Map<string, MappingEntry>(node.entries);
    for (const [key, change] of Object.entries(changes)) {
      const entry = entries.get(key);
      if (entry !== undefined) entries.set(key, { ...entry, value: change(entry.value, base) });
    }
    return { ...node, entries };
  };
}

function values(change: Change): Change {
  return (node, base) =>
    node.kind === 'mapping'
      ? members(Object.fromEntries([...node.entries.keys()].map((key) => [key, change])))(node, base)
      : node;
}

const longVolume: Change = (node, base) => {
  const type = node.kind === 'mapping' ? node.entries.get('type')?.value : undefined;
  return type?.kind === 'scalar' && type.text === 'bind'
    ? members({ source: bindSource(file) })(node, base)
    : node;
};
const buildContext: Change = (node, base) =>
  node.kind === 'scalar' && !isRemoteContext(node.text) ? file(node, base) : node;
const build: Change = (node, base) =>
  members({
    context: buildContext,
    additional_contexts: (list) => values(buildContext)(asMapping(list), base),
    ssh: (list) => values(file)(asMapping(list), base),
  })(longBuild(node), base);
/** Without a context, a service is built in the directory of its project. */
const withContext: Change = (node) => {
  if (node.kind !== 'mapping' || node.entries.has('context')) return node;
  const { mark } = node;
  const value: YamlNode = { kind: 'scalar', value: '.', text: '.', mark, tag: '' };
  return { ...node, entries: new Map(node.entries).set('context', { mark, value }) };
};
const envFile: Change = (node, base) =>
  node.kind === 'mapping' ? members({ path: file })(node, base) : file(node, base);
const containerPaths = {
  env_file: each(envFile),
  label_file: each(file),
  security_opt: each(profile),
  volumes: each((node, base) =>
    node.kind === 'mapping' ? longVolume(node, base) : bindSource(shortVolume)(node, base),
  ),
};
const podContainers = values(members(containerPaths));
const service = members({
  ...containerPaths,
  build,
  'x-init-containers': podContainers,
  'x-sidecars': podContainers,
});
const payloads = values(members({ file }));
const root = members({
  services: values((node, base) => service(members({ build: withContext })(node, base), base)),
  secrets: payloads,
  configs: payloads,
});

/** Rebases the paths of one service. */
export function rebaseService(node: YamlNode, base: Base): YamlNode {
  return service(node, base);
}

/** Rebases the paths of a whole file. */
export function rebaseFile(node: MappingNode, base: Base): MappingNode {
  return root(node, base) as MappingNode;
}
