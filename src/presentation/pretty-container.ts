/** Formats the settings of a task's main container for `service inspect --pretty`. */
import { maskUrl } from '../model/access/masks.ts';
import type { ContainerSpec, Mount, HealthCheck, HookAction, Labels, Probe } from '../model/spec.ts';
import { formatBytes, formatDuration } from '../model/quantities.ts';

/** A label and its value; one that is absent or empty is not shown. */
export type Line = readonly [label: string, value: string | number | undefined];

/** `a=b, c=d` */
export function pairsText(pairs: Labels = {}): string {
  return Object.entries(pairs)
    .map(([key, value]) => `${key}=${value}`)
    .join(', ');
}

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
  if (action.kind === 'sleep') return `sleep:${formatDuration(action.durationMs)}`;
  if (action.kind === 'http') return `http:${action.port}${action.path ?? '/'}`;
  return `${action.kind}:${action.port}${action.kind === 'grpc' && action.service ? `/${action.service}` : ''}`;
}

function probeText(probe: Probe | undefined): string {
  return probe === undefined
    ? ''
    : withDetails(actionText(probe.action), [duration('interval', probe.intervalMs)]);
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

export function mountDetails({ readOnly, volume = {} }: Mount): (string | false)[] {
  const { scope, memory, subpath, uid, gid, mode } = volume;
  return [
    readOnly && 'read only',
    scope === 'task' && 'task volume',
    memory !== undefined && (memory.sizeBytes ? `${formatBytes(memory.sizeBytes)} of memory` : 'in memory'),
    subpath !== undefined && `subpath ${subpath}`,
    uid !== undefined && `uid ${uid}`,
    gid !== undefined && `gid ${gid}`,
    mode !== undefined && `mode 0${mode.toString(8)}`,
  ];
}

export function containerLines(container: ContainerSpec): Line[] {
  const { mounts, probes, dns } = container;
  return [
    ['Environment:', container.env.join(' ')],
    ['Expand variables:', container.expandVariables === true ? 'true' : ''],
    ['User:', container.user],
    ['Groups:', container.groups?.join(', ')],
    ['Directory:', container.dir],
    ['Hostname:', container.hostname],
    ['Domain name:', container.domainname],
    ['Init:', container.init?.toString()],
    ['Read-only root:', container.readOnly === true ? 'true' : ''],
    ['Container labels:', pairsText(container.labels)],
    [
      'Mounts:',
      mounts.map((m) => withDetails(`${m.type} ${m.source ?? ''}:${m.target}`, mountDetails(m))).join(', '),
    ],
    ['Secrets:', filesText(container.secrets)],
    ['Configs:', filesText(container.configs)],
    ['Artifacts:', container.artifacts?.map(({ source }) => maskUrl(source)).join(', ')],
    ['Artifacts directory:', container.artifactsDirectory],
    ['Capabilities added:', container.capabilityAdd?.join(', ')],
    ['Capabilities dropped:', container.capabilityDrop?.join(', ')],
    ['Sysctls:', pairsText(container.sysctls)],
    ['Ulimits:', container.ulimits?.map(({ name, soft, hard }) => `${name}=${soft}:${hard}`).join(', ')],
    ['Hosts:', container.hosts?.join(', ')],
    ['DNS servers:', dns?.nameservers.join(', ')],
    ['Health check:', healthText(container.healthCheck)],
    ['Post-start hook:', container.hooks?.postStart && actionText(container.hooks.postStart)],
    ['Pre-stop hook:', container.hooks?.preStop && actionText(container.hooks.preStop)],
    ['Startup probe:', probeText(probes?.startup)],
    ['Readiness probe:', probeText(probes?.readiness)],
    ['Liveness probe:', probeText(probes?.liveness)],
  ];
}
