/** Formats objects as labelled lines for `inspect --pretty`. */
import { escapeValue } from '../base/control-characters.ts';
import { routeText } from '../stacks/compose/export/routes.ts';
import type { NetworkPolicy, PolicyRule } from '../model/network/network-policy.ts';
import { NO_RULE, policyRuleText } from '../model/network/policy-syntax.ts';
import type { NodeView, ScaledView } from '../model/api.ts';
import type { Network } from '../model/objects.ts';
import type { PodContainer, ResourceAmount, ServiceMode, TaskSpec, ServiceSpec } from '../model/spec.ts';
import type { StackView } from '../model/stack/api.ts';
import { hostAndPort } from '../model/network/port-addresses.ts';
import { defaultServiceSpec } from '../model/defaults.ts';
import { formatBytes, formatDuration } from '../model/quantities.ts';
import { autoUpdateFacts } from './auto-update.ts';
import { autoscaleFacts } from './autoscale.ts';
import { containerLines, withDetails } from './pretty-container.ts';
import { workOf } from '../model/summary/texts.ts';
import { scheduleFacts } from './schedule.ts';
import { sourceFacts } from './source.ts';
import { canaryFacts } from './canary.ts';
import { selectorFacts } from './selector.ts';
import { limitsText, rolloutFacts } from './rollout.ts';
import { placementRuleLines } from './pretty-placement.ts';
import { taintText } from '../model/placement/taints.ts';
import { serviceEntries } from '../model/settings/entries.ts';
import { containerSettings } from '../model/settings/container.ts';
import { serviceSettings, endpointSettings } from '../model/settings/service.ts';
import { limitSettings, resourceSettings, placementSettings } from '../model/settings/placement.ts';
import { taskSettings } from '../model/settings/task.ts';
import { type Line, line, pairsText, withPlainLines } from './setting-lines.ts';
import { volumePolicyText } from './volume-policy.ts';
import { currentConditions } from '../model/summary/node.ts';
import { policyFor, rollsBack } from '../model/workload/update-policy.ts';
import { type NodeUsage, usageLines } from './host-usage.ts';
import { manifestName } from './stack-changes.ts';

type Lines = Line[];
/** Lines with a non-empty value. */
type NonEmptyLines = readonly (readonly [label: string, value: string | number])[];

function nonEmpty(lines: Lines): NonEmptyLines {
  return lines.flatMap(([label, value]) => (value === undefined || value === '' ? [] : [[label, value]]));
}

function render(lines: NonEmptyLines): string {
  return lines
    .map(
      ([label, value]) =>
        `${label}${' '.repeat(Math.max(1, 20 - label.length))}${escapeValue(String(value))}\n`,
    )
    .join('');
}

function updateLine(kind: 'update' | 'rollback', spec: ServiceSpec): Line {
  const config = spec[kind];
  const policy = policyFor(spec, kind);
  const order = limitsText(policy) === undefined ? `, ${policy.order}` : '';
  const parallelism = policy.parallelism === 0 ? 'all at once' : `${policy.parallelism} at a time`;
  const delay = config.delayMs === 0 ? '' : `, ${formatDuration(config.delayMs)} between`;
  const isPatient = policy.awaitsAvailability && policy.failureAction !== 'rollback';
  const action = rollsBack(policy) ? 'rollback' : policy.failureAction;
  const onFailure = isPatient ? 'wait' : `${action} (ratio ${policy.maxFailureRatio})`;
  const watch = `monitor ${formatDuration(policy.monitorMs)}, on failure ${onFailure}`;
  return line(serviceSettings[kind], `${limitsText(policy) ?? parallelism}${delay}${order}, ${watch}`);
}

const podText = ({ name, container, sidecar, mayExit }: PodContainer): string =>
  `${name} (${container.image || 'process'}${sidecar === true ? ', sidecar' : ''}${mayExit === true ? ', may exit' : ''})`;

/** `0.5 CPU, 256MiB`; empty if nothing is set. */
export function amounts(amount: ResourceAmount | undefined): string {
  return [
    amount?.nanoCpus === undefined ? '' : `${amount.nanoCpus / 1e9} CPU`,
    amount?.memoryBytes === undefined ? '' : formatBytes(amount.memoryBytes),
    amount?.pids === undefined || amount.pids < 0 ? '' : `${amount.pids} processes`,
    ...Object.entries(amount?.generic ?? {}).map(([kind, count]) => `${kind}=${count}`),
  ]
    .filter((part) => part !== '')
    .join(', ');
}

function modeText(mode: ServiceMode): string {
  if (mode.kind === 'replicated') return `replicated, ${mode.replicas} replicas`;
  if (mode.kind !== 'replicated-job') return mode.kind;
  const pace = mode.gang === true ? 'all together as a gang' : `${mode.maxConcurrent} at a time`;
  return `${mode.kind}, ${mode.totalCompletions} ${mode.indexed === true ? 'indexed ' : ''}completions, ${pace}`;
}

function networksText(task: TaskSpec, networks: readonly Network[]): string {
  return task.networks
    .map(({ target, aliases, namesOnly }) =>
      withDetails(networks.find(({ id }) => id === target)?.spec.name ?? target, [
        ...(namesOnly === true ? ['names only'] : []),
        ...aliases.map((alias) => `alias ${alias}`),
      ]),
    )
    .join(', ');
}

function timeText(ms: number | undefined): string {
  return ms === undefined ? '' : new Date(ms).toISOString();
}

/** Formats a service. `networks` is used to resolve network names. */
export function prettyService(service: ScaledView, networks: readonly Network[], nowMs: number): string {
  return render(serviceLines(service, networks, nowMs));
}

/** A service as labelled lines. */
export function serviceLines(
  service: ScaledView,
  networks: readonly Network[],
  nowMs: number,
): NonEmptyLines {
  const { spec, selection } = service;
  const { task, mode } = spec;
  const { container } = task;
  const { running, desired } = service.taskCounts;
  const { limits, reservations } = task.resources;
  const { placement } = task;
  const ofTasks = (...lines: Line[]): Line[] => (spec.selector === undefined ? lines : []);
  const lines: Lines = [
    ['ID:', service.id],
    line(serviceSettings.name, spec.name),
    line(serviceSettings.labels, pairsText(spec.labels)),
    line(serviceSettings.mode, spec.selector === undefined ? modeText(mode) : 'selector'),
    [
      'Tasks:',
      selection ? `${selection.ready} of ${selection.selected} ready` : `${running} of ${desired} running`,
    ],
    ...selectorFacts(service),
    ...scheduleFacts(service, nowMs),
    ...autoscaleFacts(service, nowMs),
    ...autoUpdateFacts(service, nowMs),
    ...canaryFacts(service),
    ['Last update:', service.updateStatus?.message || service.updateStatus?.state],
    ['Update started:', timeText(service.updateStatus?.startedAt)],
    ['Update completed:', timeText(service.updateStatus?.completedAt)],
    ...ofTasks(line(taskSettings.runtime, task.engineRuntime ?? task.runtime)),
    line(containerSettings.privileged, container.privileged === true ? 'yes' : undefined),
    line(containerSettings.pullPolicy, container.pullPolicy),
    line(taskSettings.initContainers, task.initContainers?.map(podText).join(', ')),
    line(taskSettings.sidecars, task.sidecars?.map(podText).join(', ')),
    line(
      taskSettings.shares,
      task.shares
        ?.map((one) => `${one.kind} of ${one.service}${one.readOnly === true ? ' (read-only)' : ''}`)
        .join(', '),
    ),
    [
      'Runs:',
      [
        ...(task.runtime === 'docker' ? [workOf(task)] : (container.command ?? [])),
        ...(container.args ?? []),
      ].join(' '),
    ],
    ['Entrypoint:', task.runtime === 'docker' ? container.command?.join(' ') : ''],
    ['Image digest:', container.image.split('@')[1]],
    line(taskSettings.discoveryVariables, task.discoveryVariables === true ? 'true' : ''),
    line(taskSettings.apiAccess, task.apiAccess === true ? 'true' : ''),
    ...ofTasks(...containerLines(container)),
    line(taskSettings.networks, networksText(task, networks)),
    line(
      taskSettings.logDriver,
      task.logDriver && withDetails(task.logDriver.name || 'default', [pairsText(task.logDriver.options)]),
    ),
    line(resourceSettings.limits, amounts(limits)),
    line(
      limitSettings.swapBytes,
      limits?.swapBytes === -1 ? 'unlimited' : limits?.swapBytes && formatBytes(limits.swapBytes),
    ),
    line(resourceSettings.reservations, amounts(reservations)),
    line(placementSettings.constraints, placement.constraints.join(', ')),
    line(
      placementSettings.preferences,
      placement.preferences.map(({ spread }) => `spread=${spread}`).join(', '),
    ),
    line(placementSettings.maxReplicasPerNode, placement.maxReplicasPerNode || ''),
    ...placementRuleLines(placement),
    ...ofTasks(
      line(taskSettings.restart, `${task.restart.condition}, after ${formatDuration(task.restart.delayMs)}`),
      ...rolloutFacts(spec),
      updateLine('update', spec),
      updateLine('rollback', spec),
    ),
    line(endpointSettings.mode, spec.endpoint.mode),
    line(
      endpointSettings.ports,
      service.endpoint.ports
        .flatMap((p) =>
          (p.hostIps?.map((ip) => hostAndPort(ip, p.publishedPort)) ?? [p.publishedPort]).map(
            (place) =>
              `${place}->${p.targetPort}/${p.protocol} (${p.publishMode}${p.dynamic === true ? ', dynamic' : ''})`,
          ),
        )
        .join(', '),
    ),
    ...(spec.routes ?? []).map((route): Line => line(serviceSettings.routes, routeText(route))),
    ...policyLines(spec.networkPolicy ?? {}),
    ...(spec.volumePolicies ?? []).map(
      (one): Line => line(serviceSettings.volumePolicies, volumePolicyText(one)),
    ),
  ];
  return nonEmpty([
    ...(spec.selector === undefined
      ? withPlainLines(serviceEntries, spec, lines, defaultServiceSpec)
      : lines),
    ['Created:', new Date(service.meta.createdAt).toISOString()],
  ]);
}

export function prettyStack({
  id,
  meta,
  revision,
  package: from,
  atomic,
  objects,
  drifted,
  source,
  manifests = [],
}: StackView): string {
  return render(
    nonEmpty([
      ['Name:', id],
      ['Revision:', revision === 0 ? 'none yet' : revision],
      ['Updated:', revision === 0 ? '' : timeText(meta.updatedAt)],
      ['Package:', from && `${from.name} ${from.version}`],
      ['Atomic:', atomic && withDetails(`revision ${atomic.revision} ${atomic.state}`, [atomic.message])],
      ...sourceFacts(source),
      ['Services:', objects.services.join(', ')],
      ['Drifted:', drifted.join(', ')],
      ['Networks:', objects.networks.join(', ')],
      ['Secrets:', objects.secrets.join(', ')],
      ['Configs:', objects.configs.join(', ')],
      [
        'Objects:',
        manifests.map((one) => withDetails(`${one.kind} ${manifestName(one)}`, one.pending ?? [])).join(', '),
      ],
    ]),
  );
}

/** `Log: json-file, local; Volume: local` */
function pluginsText(plugins: NodeView['description']['plugins']): string {
  return [...Map.groupBy(plugins, ({ type }) => type)]
    .map(([type, group]) => `${type}: ${group.map(({ name }) => name).join(', ')}`)
    .join('; ');
}

export function prettyNode(node: NodeView, drainHolds: readonly string[] = [], usage?: NodeUsage): string {
  const warnings = (node.description.warnings ?? []).map((text) => ['Warning:', text] as const);
  return render([
    ...nodeLines(node),
    ...(usage === undefined ? [] : usageLines(usage)),
    ...drainHolds.map((text) => ['Drain:', text] as const),
    ...warnings,
  ]);
}

/** A node as labelled lines. */
export function nodeLines(node: NodeView): NonEmptyLines {
  const { description, status, spec, managerStatus } = node;
  return nonEmpty([
    ['ID:', node.id],
    ['Labels:', pairsText(spec.labels)],
    ['Hostname:', description.hostname],
    ['Joined:', new Date(node.meta.createdAt).toISOString()],
    ['State:', `${status.state} ${status.message}`.trim()],
    ['Conditions:', currentConditions(node).join(', ')],
    ['Availability:', spec.forceDrain === true ? 'drain (forced)' : spec.availability],
    ['Volumes:', spec.moveVolumes === true ? 'move to other nodes' : undefined],
    ['Taints:', (spec.taints ?? []).map(taintText).join(', ')],
    ['Address:', status.address],
    ['Role:', spec.role],
    [
      'Manager:',
      managerStatus === undefined
        ? ''
        : `${managerStatus.leader ? 'leader' : managerStatus.reachable ? 'reachable' : 'unreachable'} at ${managerStatus.address}`,
    ],
    ['Platform:', `${description.platform.os}/${description.platform.architecture}`],
    ['CPUs:', description.resources.nanoCpus / 1e9],
    ['Memory:', formatBytes(description.resources.memoryBytes)],
    ['Runtimes:', description.runtimes.join(', ')],
    ['Engine:', description.engineVersion],
    ['Engine labels:', pairsText(description.engineLabels)],
    ['Plugins:', pluginsText(description.plugins)],
    ['swarmd:', description.swarmdVersion],
  ]);
}

function policyLines({ ingress, egress, optional }: NetworkPolicy): Line[] {
  const lines = (part: 'ingress' | 'egress', rules: readonly PolicyRule[] | undefined): Line[] =>
    (rules?.length === 0 ? [NO_RULE] : (rules ?? []).map(policyRuleText)).map((text) =>
      line(serviceSettings.networkPolicy.parts[part], text),
    );
  const note: Line[] = optional === true ? [line(serviceSettings.networkPolicy, 'optional')] : [];
  return [...lines('ingress', ingress), ...lines('egress', egress), ...note];
}
