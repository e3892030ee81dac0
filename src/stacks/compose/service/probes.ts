/** Reads the extensions `x-probes`, `x-hooks` and `x-artifacts` of a service. */
import type { Artifact, HookAction, Hooks, Probe, ProbeAction, Probes } from '../../../model/spec.ts';
import { composeError } from '../compose-error.ts';
import { type Declared, declaredName, type LoadContext } from '../load-context.ts';
import { absolutePath } from '../paths.ts';
import { readHookCommands, withHookCommands } from './hook-commands.ts';
import {
  bool,
  choice,
  command,
  durationMs,
  fields,
  integer,
  itemsOf,
  optional,
  type Reader,
  text,
  textMap,
  type Warnings,
} from '../yaml/reader.ts';
import type { MappingNode, Mark, YamlNode } from '../yaml/tree.ts';
import { compact } from '../../../base/compact.ts';

/** The probes of a service; undefined where it has none. */
export function readProbes(service: MappingNode, path: string, context: LoadContext): Probes | undefined {
  return optional(service, path, 'x-probes', probesReader(context));
}

export function readMoreProbes(
  service: MappingNode,
  path: string,
  context: LoadContext,
): Probes[] | undefined {
  const read = probesReader(context);
  return optional(service, path, 'x-more-probes', (node, at) =>
    itemsOf(node, at).map((item) => read(...item)),
  );
}

function probesReader({ warnings }: LoadContext): Reader<Probes> {
  const probe: Reader<Probe> = (node, at) => readProbe(node, at, warnings);
  return fields(warnings, { startup: probe, readiness: probe, liveness: probe });
}

function readProbe(node: YamlNode, path: string, warnings: Warnings): Probe {
  const { http, tcp, grpc, exec, initialDelay, interval, timeout, stopGracePeriod, ...thresholds } = fields(
    warnings,
    {
      http: httpAction(warnings),
      tcp: tcpAction,
      grpc: grpcAction(warnings),
      exec: execAction,
      initialDelay: durationMs,
      interval: durationMs,
      timeout: durationMs,
      stopGracePeriod: durationMs,
      failureThreshold: integer(1),
      successThreshold: integer(1),
    },
  )(node, path);
  const [action, ...others] = [http, tcp, grpc, exec].filter((one) => one !== undefined);
  if (action === undefined || others.length > 0)
    throw composeError(node.mark, `${path} needs one of \`http\`, \`tcp\`, \`grpc\` and \`exec\``);
  const times = compact({
    initialDelayMs: initialDelay,
    intervalMs: interval,
    timeoutMs: timeout,
    stopGraceMs: stopGracePeriod,
  });
  return { action, ...times, ...thresholds };
}

/** The hooks of a service; undefined where it has none. */
export function readHooks(service: MappingNode, path: string, context: LoadContext): Hooks | undefined {
  const { warnings } = context;
  const commands: Reader<HookAction> = (node, at) => readHookCommands(node, at, context);
  const actions = {
    http: httpAction(warnings),
    tcp: tcpAction,
    exec: execAction,
    sleep: sleepAction,
    commands,
  };
  const hook: Reader<HookAction> = (node, at) => {
    const [action, ...others] = Object.values(fields(warnings, actions)(node, at));
    if (action !== undefined && others.length === 0) return action;
    throw composeError(node.mark, `${at} needs one of \`http\`, \`tcp\`, \`exec\` and \`sleep\``);
  };
  const own = optional(
    service,
    path,
    'x-hooks',
    fields(warnings, { postStart: hook, preStop: hook, preBackup: hook, postBackup: hook }),
  );
  return withHookCommands(own, service, path, context);
}

/** What both a probe and a hook can do. */
type CommonAction = ProbeAction & HookAction;

const tcpAction: Reader<CommonAction> = (node, at) => ({ kind: 'tcp', port: integer(1)(node, at) });
const execAction: Reader<CommonAction> = (node, at) => ({ kind: 'exec', command: command(node, at) });
const sleepAction: Reader<HookAction> = (node, at) => ({ kind: 'sleep', durationMs: durationMs(node, at) });

/** A port alone, or a mapping. */
function grpcAction(warnings: Warnings): Reader<ProbeAction> {
  return (node, path) => {
    if (node.kind === 'scalar') return { kind: 'grpc', port: integer(1)(node, path) };
    const { port, ...rest } = fields(warnings, { port: integer(1), service: text })(node, path);
    if (port === undefined) throw composeError(node.mark, `${path} needs a \`port\``);
    return { kind: 'grpc', port, ...rest };
  };
}

/** A port alone, or a mapping. */
function httpAction(warnings: Warnings): Reader<CommonAction> {
  const scheme = choice(['http', 'https']);
  const read = fields(warnings, {
    port: integer(1),
    path: text,
    scheme,
    headers: textMap,
    status: readStatus,
  });
  return (node, path) => {
    if (node.kind === 'scalar') return { kind: 'http', port: integer(1)(node, path) };
    const { port, status, ...rest } = read(node, path);
    if (port === undefined) throw composeError(node.mark, `${path} needs a \`port\``);
    return { kind: 'http', port, ...rest, ...status };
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
  const readers = { source: text, target: text, sha256: text, unpack: bool, executable: bool };
  return optional(service, path, 'x-artifacts', itemsOf)?.map(([item, at]) => {
    const { source, ...rest } =
      item.kind === 'scalar' ? { source: text(item, at) } : fields(context.warnings, readers)(item, at);
    if (source === undefined) throw composeError(item.mark, `${at} needs a \`source\``);
    return { source: sourceOf(source, item.mark, at, context, declared), ...rest };
  });
}

function sourceOf(
  source: string,
  mark: Mark,
  path: string,
  context: LoadContext,
  declared: Declared,
): string {
  if (source.startsWith('config:'))
    return `config:${declaredName(declared, 'configs', source.slice('config:'.length), mark, path)}`;
  if (/^(?:https?:|file:)/.test(source)) return source;
  // As a path, it would show its password to viewers.
  if (/^\w+:\/\//.test(source))
    throw composeError(mark, `${path}: a URL must start with http://, https:// or file://`);
  return absolutePath(context, source);
}
