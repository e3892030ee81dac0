/** Reads the extensions `x-probes`, `x-hooks` and `x-artifacts` of a service. */
import { didYouMean } from '../../../base/nearest-name.ts';
import type { Artifact, HookAction, Hooks, Probe, ProbeAction, Probes } from '../../../model/spec.ts';
import { composeError } from '../compose-error.ts';
import type { Declared, LoadContext } from '../load-context.ts';
import { absolutePath } from '../paths.ts';
import {
  bool,
  checkKeys,
  choice,
  command,
  compact,
  durationMs,
  get,
  integer,
  mapping,
  optional,
  itemsOf,
  text,
  textMap,
} from '../yaml/reader.ts';
import {
  artifactKeys,
  grpcProbeKeys,
  hookKeys,
  hooksKeys,
  httpProbeKeys,
  probeKeys,
  probesKeys,
} from './keys.ts';
import type { MappingNode, Mark, YamlNode } from '../yaml/tree.ts';

/** The probes of a service; undefined where it has none. */
export function readProbes(service: MappingNode, path: string, context: LoadContext): Probes | undefined {
  const at = `${path}.x-probes`;
  const node = get(service, 'x-probes');
  if (node === undefined) return undefined;
  const probes = mapping(node, at);
  checkKeys(probes, at, probesKeys, context.warnings);
  const read = (kind: string): Probe | undefined =>
    optional(probes, at, kind, (probe, probePath) => readProbe(probe, probePath, context));
  return compact({ startup: read('startup'), readiness: read('readiness'), liveness: read('liveness') });
}

function readProbe(node: YamlNode, path: string, context: LoadContext): Probe {
  const probe = mapping(node, path);
  checkKeys(probe, path, probeKeys, context.warnings);
  const actions: readonly (ProbeAction | undefined)[] = [
    ...commonActions(probe, path, context),
    optional(probe, path, 'grpc', (value, at) => readGrpc(value, at, context)),
  ];
  const [action, ...others] = actions.filter((candidate) => candidate !== undefined);
  if (action === undefined || others.length > 0) {
    throw composeError(probe.mark, `${path} needs one of \`http\`, \`tcp\`, \`grpc\` and \`exec\``);
  }
  return {
    action,
    ...compact({
      initialDelayMs: optional(probe, path, 'initial_delay', durationMs),
      intervalMs: optional(probe, path, 'interval', durationMs),
      timeoutMs: optional(probe, path, 'timeout', durationMs),
      failureThreshold: optional(probe, path, 'failure_threshold', integer(1)),
      successThreshold: optional(probe, path, 'success_threshold', integer(1)),
    }),
  };
}

/** The hooks of a service; undefined where it has none. */
export function readHooks(service: MappingNode, path: string, context: LoadContext): Hooks | undefined {
  const readHook = (node: YamlNode, at: string): HookAction => {
    const hook = mapping(node, at);
    checkKeys(hook, at, hookKeys, context.warnings);
    const sleep = optional(
      hook,
      at,
      'sleep',
      (...value) => ({ kind: 'sleep', durationMs: durationMs(...value) }) as const,
    );
    const [action, ...others] = [...commonActions(hook, at, context), sleep].filter(
      (one) => one !== undefined,
    );
    if (action !== undefined && others.length === 0) return action;
    throw composeError(hook.mark, `${at} needs one of \`http\`, \`tcp\`, \`exec\` and \`sleep\``);
  };
  return optional(service, path, 'x-hooks', (node, at) => {
    const hooks = mapping(node, at);
    checkKeys(hooks, at, hooksKeys, context.warnings);
    return compact({
      postStart: optional(hooks, at, 'post_start', readHook),
      preStop: optional(hooks, at, 'pre_stop', readHook),
    });
  });
}

/** What both a probe and a hook can do. */
type CommonAction = ProbeAction & HookAction;

function commonActions(node: MappingNode, path: string, context: LoadContext): (CommonAction | undefined)[] {
  return [
    optional(node, path, 'http', (value, at) => readHttp(value, at, context)),
    optional(node, path, 'tcp', (value, at) => ({ kind: 'tcp', port: integer(1)(value, at) }) as const),
    optional(node, path, 'exec', (value, at) => ({ kind: 'exec', command: command(value, at) }) as const),
  ];
}

/** A port alone, or a mapping. */
function readGrpc(node: YamlNode, path: string, context: LoadContext): ProbeAction {
  if (node.kind === 'scalar') return { kind: 'grpc', port: integer(1)(node, path) };
  const grpc = mapping(node, path);
  checkKeys(grpc, path, grpcProbeKeys, context.warnings);
  const port = optional(grpc, path, 'port', integer(1));
  if (port === undefined) throw composeError(grpc.mark, `${path} needs a \`port\``);
  return { kind: 'grpc', port, ...compact({ service: optional(grpc, path, 'service', text) }) };
}

/** A port alone, or a mapping. */
function readHttp(node: YamlNode, path: string, context: LoadContext): CommonAction {
  if (node.kind === 'scalar') return { kind: 'http', port: integer(1)(node, path) };
  const http = mapping(node, path);
  checkKeys(http, path, httpProbeKeys, context.warnings);
  const port = optional(http, path, 'port', integer(1));
  if (port === undefined) throw composeError(http.mark, `${path} needs a \`port\``);
  const status = optional(http, path, 'status', readStatus);
  return {
    kind: 'http',
    port,
    ...compact({
      path: optional(http, path, 'path', text),
      scheme: optional(http, path, 'scheme', choice(['http', 'https'])),
      headers: optional(http, path, 'headers', textMap),
    }),
    ...status,
  };
}

/** `200` or `200-299`. */
function readStatus(
  node: YamlNode,
  path: string,
): { readonly statusMin: number; readonly statusMax: number } {
  const match = /^(\d{3})(?:-(\d{3}))?$/.exec(text(node, path));
  if (match === null) throw composeError(node.mark, `${path} must be a status or a range such as 200-299`);
  return { statusMin: Number(match[1]), statusMax: Number(match[2] ?? match[1]) };
}

/** The files that a task needs, each a source or a mapping. Relative paths start at the compose file. */
export function readArtifacts(
  service: MappingNode,
  path: string,
  context: LoadContext,
  declared: Declared,
): readonly Artifact[] | undefined {
  const at = `${path}.x-artifacts`;
  const node = get(service, 'x-artifacts');
  if (node === undefined) return undefined;
  return itemsOf(node, at).map(([item, itemPath]) => {
    if (item.kind === 'scalar')
      return { source: sourceOf(text(item, itemPath), item.mark, itemPath, context, declared) };
    const artifact = mapping(item, itemPath);
    checkKeys(artifact, itemPath, artifactKeys, context.warnings);
    const source = optional(artifact, itemPath, 'source', text);
    if (source === undefined) throw composeError(artifact.mark, `${itemPath} needs a \`source\``);
    return {
      source: sourceOf(source, artifact.mark, itemPath, context, declared),
      ...compact({
        target: optional(artifact, itemPath, 'target', text),
        sha256: optional(artifact, itemPath, 'sha256', text),
        unpack: optional(artifact, itemPath, 'unpack', bool),
        executable: optional(artifact, itemPath, 'executable', bool),
      }),
    };
  });
}

function sourceOf(
  source: string,
  mark: Mark,
  path: string,
  context: LoadContext,
  { configs }: Declared,
): string {
  if (source.startsWith('config:')) {
    const key = source.slice('config:'.length);
    const config = configs.get(key);
    if (config !== undefined) return `config:${config.name}`;
    const near = didYouMean(key, configs.keys());
    throw composeError(mark, `${path}: "${key}" is not declared under top-level \`configs\`.${near}`);
  }
  if (/^(?:https?:|file:)/.test(source)) return source;
  // As a path, it would show its password to viewers.
  if (/^\w+:\/\//.test(source))
    throw composeError(mark, `${path}: a URL must start with http://, https:// or file://`);
  return absolutePath(context, source);
}
