/** Makes the relative paths in an included or extended compose file absolute, against that file's directory. */
import type { LoadContext } from './load-context.ts';
import { absolutePath } from './paths.ts';
import type { MappingEntry, MappingNode, YamlNode } from './yaml/tree.ts';

type Base = Pick<LoadContext, 'directory' | 'home'>;
type Change = (node: YamlNode, base: Base) => YamlNode;

const file: Change = (node, base) => {
  if (node.kind !== 'scalar' || node.value === null) return node;
  const path = absolutePath(base, node.text);
  return { ...node, text: path, value: path, ...(path === node.text ? {} : { wasRelative: true }) };
};

const hostPath: Change = (node, base) =>
  node.kind === 'scalar' && /^\.{1,2}(\/|$)/.test(node.text) ? file(node, base) : node;

/** The source of a short volume, when it is a relative path. */
const shortVolume: Change = (node, base) => {
  if (node.kind !== 'scalar' || !/^\.{1,2}(\/|:)/.test(node.text)) return node;
  const [source = '', ...rest] = node.text.split(':');
  const value = [absolutePath(base, source), ...rest].join(':');
  return { ...node, text: value, value, wasRelative: true };
};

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

const longVolume = members({ source: hostPath });
const envFile: Change = (node, base) =>
  node.kind === 'mapping' ? members({ path: file })(node, base) : file(node, base);
const containerPaths = {
  env_file: each(envFile),
  label_file: each(file),
  security_opt: each(profile),
  volumes: each((node, base) => (node.kind === 'mapping' ? longVolume(node, base) : shortVolume(node, base))),
};
const podContainers = values(members(containerPaths));
const service = members({
  ...containerPaths,
  'x-init-containers': podContainers,
  'x-sidecars': podContainers,
});
const payloads = values(members({ file }));
const root = members({ services: values(service), secrets: payloads, configs: payloads });

/** Rebases the paths of one service. */
export function rebaseService(node: YamlNode, base: Base): YamlNode {
  return service(node, base);
}

/** Rebases the paths of a whole file. */
export function rebaseFile(node: MappingNode, base: Base): MappingNode {
  return root(node, base) as MappingNode;
}
