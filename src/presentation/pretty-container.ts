/** Formats the settings of a task's main container for `service inspect --pretty`. */
import { maskUrl } from '../model/access/masks.ts';
import { hookKinds } from '../model/pod.ts';
import type { ContainerSpec, Mount, HealthCheck, HookAction, Probe } from '../model/spec.ts';
import { defaultContainerSpec } from '../model/defaults.ts';
import { formatBytes, formatDuration } from '../model/quantities.ts';
import { containerEntries } from '../model/settings/entries.ts';
import { containerSettings } from '../model/settings/container.ts';
import { type Line, line, pairsText, withPlainLines } from './setting-lines.ts';

/** `name (detail, detail)`, without the details that are absent. */
export function withDetails(name: string, details: readonly (string | false | undefined)[]): string {
  const given = details.filter(Boolean);
  return given.length === 0 ? name : `${name} (${given.join(', ')})`;
}

function duration(name: string, ms: number | undefined): string | undefined {
  return ms === undefined ? undefined : `${name} ${formatDuration(ms)}`;
}

function healthText(check: HealthCheck | undefined): string {
  if (check === undefined) return '';
  const [kind, ...words] = check.test;
  if (kind === 'NONE') return 'disabled';
  return withDetails(words.join(' ') || "the image's", [
    duration('interval', check.intervalMs),
    duration('timeout', check.timeoutMs),
    duration('start period', check.startPeriodMs),
    duration('start interval', check.startIntervalMs),
    check.retries !== undefined && `retries ${check.retries}`,
  ]);
}

function actionText(action: Probe['action'] | HookAction): string {
  if (action.kind === 'exec') return `exec:${action.command.join(' ')}`;
  if (action.kind === 'commands')
    return action.commands.map(({ command }) => actionText({ kind: 'exec', command })).join(', ');
  if (action.kind === 'sleep') return `sleep:${formatDuration(action.durationMs)}`;
  if (action.kind === 'http') return `http:${action.port}${action.path ?? '/'}`;
  return `${action.kind}:${action.port}${action.kind === 'grpc' && action.service ? `/${action.service}` : ''}`;
}

function probeText(probe: Probe | undefined): string {
  return probe === undefined
    ? ''
    : withDetails(actionText(probe.action), [duration('interval', probe.intervalMs)]);
}

function moreProbesText({ moreProbes = [] }: ContainerSpec): string {
  return moreProbes
    .flatMap((set) => Object.entries(set).map(([kind, probe]) => `${kind} ${probeText(probe as Probe)}`))
    .join(', ');
}

function filesText(files: ContainerSpec['secrets'] | ContainerSpec['configs']): string {
  return files
    .map(({ name, directory, file, variable }) =>
      withDetails(name, [
        variable === true ? `as variable ${file.name}` : file.name !== name && `as ${file.name}`,
        directory !== undefined && `in ${directory}`,
      ]),
    )
    .join(', ');
}

export function mountDetails({ readOnly, group, volume = {} }: Mount): (string | false)[] {
  const { scope, memory, subpath, uid, gid, mode } = volume;
  return [
    readOnly && 'read only',
    scope === 'task' && 'task volume',
    memory !== undefined && (memory.sizeBytes ? `${formatBytes(memory.sizeBytes)} of memory` : 'in memory'),
    subpath !== undefined && `subpath ${subpath}`,
    uid !== undefined && `uid ${uid}`,
    gid !== undefined && `gid ${gid}`,
    mode !== undefined && `mode 0${mode.toString(8)}`,
    group !== undefined && `content for group ${group.gid}`,
  ];
}

/** A service shows these two beside its runtime. */
const ownEntries = containerEntries.filter(
  ({ path }) => path[0] !== 'privileged' && path[0] !== 'pullPolicy',
);

export function containerLines(container: ContainerSpec): Line[] {
  const { mounts, probes, dns } = container;
  const lines = [
    line(containerSettings.env, container.env.join(' ')),
    line(containerSettings.nonRoot, container.nonRoot === true ? 'true' : ''),
    line(containerSettings.expandVariables, container.expandVariables === true ? 'true' : ''),
    line(containerSettings.user, container.user),
    line(containerSettings.groups, container.groups?.join(', ')),
    line(containerSettings.dir, container.dir),
    line(containerSettings.hostname, container.hostname),
    line(containerSettings.domainname, container.domainname),
    line(containerSettings.init, container.init?.toString()),
    line(containerSettings.readOnly, container.readOnly === true ? 'true' : ''),
    line(containerSettings.labels, pairsText(container.labels)),
    line(
      containerSettings.mounts,
      mounts.map((m) => withDetails(`${m.type} ${m.source ?? ''}:${m.target}`, mountDetails(m))).join(', '),
    ),
    line(containerSettings.secrets, filesText(container.secrets)),
    line(containerSettings.configs, filesText(container.configs)),
    line(containerSettings.artifacts, container.artifacts?.map(({ source }) => maskUrl(source)).join(', ')),
    line(containerSettings.artifactsDirectory, container.artifactsDirectory),
    line(containerSettings.capabilityAdd, container.capabilityAdd?.join(', ')),
    line(containerSettings.capabilityDrop, container.capabilityDrop?.join(', ')),
    line(containerSettings.sysctls, pairsText(container.sysctls)),
    line(
      containerSettings.ulimits,
      container.ulimits?.map(({ name, soft, hard }) => `${name}=${soft}:${hard}`).join(', '),
    ),
    line(containerSettings.hosts, container.hosts?.join(', ')),
    line(containerSettings.dns.parts.nameservers, dns?.nameservers.join(', ')),
    line(containerSettings.dns.parts.search, dns?.search.join(', ')),
    line(containerSettings.dns.parts.options, dns?.options.join(', ')),
    line(containerSettings.healthCheck, healthText(container.healthCheck)),
    ...hookKinds.map((kind) =>
      line(containerSettings.hooks.parts[kind], container.hooks?.[kind] && actionText(container.hooks[kind])),
    ),
    line(containerSettings.probes.parts.startup, probeText(probes?.startup)),
    line(containerSettings.probes.parts.readiness, probeText(probes?.readiness)),
    line(containerSettings.probes.parts.liveness, probeText(probes?.liveness)),
    line(containerSettings.moreProbes, moreProbesText(container)),
  ];
  return withPlainLines(ownEntries, container, lines, defaultContainerSpec);
}
