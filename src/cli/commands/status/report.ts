/** Collects the findings of the dashboard's overview, routes and volumes in one list, each with its next command. */
import { counted } from '../../../base/counted.ts';
import { shellWord } from '../../../base/shell-word.ts';
import {
  evidenceOf,
  managerFindings,
  sourceFindings,
  summaryFindings,
} from '../../../dashboard/shared/findings.ts';
import { errorText, headline } from '../../../dashboard/shared/headline.ts';
import { LAST_OUTPUT, withReasons } from '../../../dashboard/shared/reasons.ts';
import { routeProblems, TASK_COUNT_STATES } from '../../../dashboard/shared/route-health.ts';
import { hasCompleted, isRollingOut, taskCounts } from '../../../dashboard/shared/service-state.ts';
import type { Finding } from '../../../dashboard/views.ts';
import { isOpen } from '../../../model/follow/attempt.ts';
import { shortCommit } from '../../../model/follow/source.ts';
import { READ_OUTPUT_HINT } from '../../../model/status/texts.ts';
import { PAUSED } from '../../../model/summary/idle-service.ts';
import { DATA_AT_RISK } from '../../../model/summary/service.ts';
import { transientWarning } from '../../../model/volumes/hidden-paths.ts';
import { errorsByRoute } from '../../../presentation/route-errors.ts';
import {
  type NodeVolume,
  nodeVolumes,
  openOperation,
  operationTitle,
  progressText,
  unprotectedByRemedy,
} from '../../../presentation/volumes.ts';
import { withCauses } from './node-down.ts';
import { type Entry, KINDS, LEVELS, type Observed, type Report } from './types.ts';

const LEVEL_OF = { broken: 'broken', troubled: 'degraded', notice: 'note', fine: 'note' } as const;

export function entry(level: Entry['level'], what: string, details: Partial<Entry> = {}): Entry {
  return { level, kind: 'cluster', names: [], what, why: '', output: '', fix: '', next: '', ...details };
}

function about(kind: Entry['kind'], name: string, command: string): Partial<Entry> {
  return { kind, names: [name], next: `swarmd ${command} ${shellWord(name)}` };
}

function isProblem({ level }: Entry): boolean {
  return level === 'broken' || level === 'degraded';
}

export function reportOf(observed: Observed): Report {
  const { nodes, services, stacks, gaps, hasFailedRead } = observed;
  const volumes = nodeVolumes(observed.volumes, () => undefined);
  const overview = overviewEntries(observed);
  const backups = targetEntries(observed);
  const others = [...volumeEntries(volumes, overview), ...routeEntries(observed)];
  const findings = merged([
    ...withCauses([...overview, ...backups, ...others], observed),
    ...progressEntries(observed, volumes),
    ...unprotectedEntries(observed, volumes),
    ...gaps,
  ]);
  const clauses = Array.from(
    Map.groupBy(others.filter(isProblem), ({ kind }) => kind),
    ([kind, group]) => {
      const { size } = new Set(group.flatMap(({ names }) => names));
      return `${counted(size, kind)} ${size === 1 ? 'needs' : 'need'} attention`;
    },
  );
  const { text } = headline(nodes, services, backups.length > 0, stacks, clauses, gaps.length > 0);
  const { running, desired } = taskCounts(services);
  const readyNodes = nodes.filter(({ state }) => state === 'ready').length;
  const counts = {
    nodes: nodes.length,
    readyNodes,
    services: services.length,
    completedServices: services.filter(hasCompleted).length,
    runningTasks: running,
    desiredTasks: desired,
  };
  const worst = findings[0]?.level;
  if (worst === 'broken' || worst === 'degraded') return { status: worst, summary: text, counts, findings };
  if (hasFailedRead)
    return { status: 'unknown', summary: 'The status is unknown: some checks failed', counts, findings };
  return { status: 'ok', summary: text, counts, findings };
}

function merged(entries: readonly Entry[]): Entry[] {
  const groups = Map.groupBy(entries, (one) => JSON.stringify({ ...one, names: [], next: '' }));
  return Array.from(groups.values(), (group) => ({
    ...(group[0] as Entry),
    names: [...new Set(group.flatMap(({ names }) => names))],
  })).sort(
    (a, b) =>
      LEVELS.indexOf(a.level) - LEVELS.indexOf(b.level) || KINDS.indexOf(a.kind) - KINDS.indexOf(b.kind),
  );
}

function overviewEntries({ nodes, services, stacks, reasons }: Observed): Entry[] {
  const reasonOf = new Map(services.map(({ id, reason }) => [id, reason]));
  const findings = [
    ...managerFindings(nodes.map(({ manager }) => manager)),
    ...summaryFindings(nodes, services),
    ...sourceFindings(stacks),
  ];
  return withReasons(findings, reasons).map((finding) => {
    const { severity, subjects, what, why, help } = finding;
    const [cause = '', ...output] = why.split(LAST_OUTPUT);
    return entry(LEVEL_OF[severity], what, {
      kind: subjects[0]?.kind ?? 'cluster',
      names: subjects.map(({ name }) => name),
      why: errorText(cause),
      output: output.join(LAST_OUTPUT),
      fix: help === READ_OUTPUT_HINT ? '' : help,
      next: nextCommand(finding, reasonOf.get(subjects[0]?.id ?? '')),
    });
  });
}

/** The command that shows the evidence. `reason` is that of the first subject, if that is a service. */
function nextCommand(finding: Finding, reason = ''): string {
  const {
    severity,
    subjects: [subject],
    what,
  } = finding;
  if (severity === 'notice' && subject?.kind !== 'service') return '';
  if (subject === undefined) return 'swarmd node ls';
  const name = shellWord(subject.name);
  if (subject.kind === 'node') return `swarmd ${severity === 'broken' ? 'node ps' : 'doctor'} ${name}`;
  if (subject.kind === 'stack') return `swarmd stack commits ${name}`;
  if (what === DATA_AT_RISK) return 'swarmd volume ls';
  const commands = { placement: 'service explain', logs: 'logs --tail 20', tasks: 'service ps' };
  return `swarmd ${commands[evidenceOf(finding, reason)]} ${name}`;
}

function targetEntries({ targets }: Observed): Entry[] {
  return targets.flatMap(({ id, conditions = [], clusterFailure }) => {
    const why = clusterFailure?.message ?? '';
    if (conditions.length > 0 || clusterFailure === undefined)
      return conditions.map(({ message, hint }) => entry('degraded', message, { why, fix: hint }));
    return entry('degraded', `the last backup of the cluster to ${id} failed`, {
      why,
      next: `swarmd backup-target save ${shellWord(id)}`,
    });
  });
}

/** Failed backups, which become a condition only once they are overdue, and the conditions that no service reports. */
function volumeEntries(volumes: readonly NodeVolume[], overview: readonly Entry[]): Entry[] {
  const reported = new Set(overview.map(({ why }) => why));
  return volumes.flatMap(({ volume, managed }) => {
    if (managed === undefined || managed.isRemoved) return [];
    const subject = about('volume', volume.name, 'volume inspect');
    // Without a schedule nothing tries again, so the failure of a manual backup would be an alarm that never ends.
    const level = managed.policy?.backup?.schedule === undefined ? 'note' : 'degraded';
    // Lost data cannot be backed up, and has advice of its own.
    const isLost = managed.conditions.some(({ type }) => type === 'VolumeLost');
    const node = volume.nodes > 1 ? ` --node ${managed.nodeId}` : '';
    const next = `swarmd volume backup ${shellWord(volume.name)}${node}`;
    return [
      ...managed.conditions
        .filter(({ message }) => !reported.has(message))
        .map(({ message, hint }) => entry('degraded', DATA_AT_RISK, { ...subject, why: message, fix: hint })),
      ...managed.failures
        .filter(({ kind }) => kind === 'backup' && !isLost)
        .map(({ message }) => entry(level, 'could not be backed up', { ...subject, why: message, next })),
    ];
  });
}

function routeEntries({ services, routes, routeErrors, nowMs }: Observed): Entry[] {
  const paused = new Set<string>(services.filter(({ state }) => state === PAUSED).map(({ id }) => id));
  const errorsOf = errorsByRoute(routeErrors.filter(({ serviceId }) => !paused.has(serviceId)));
  // Missing tasks are a finding about the service, which also knows whether they are just starting.
  return routes.flatMap((route) =>
    routeProblems(route, nowMs, errorsOf(route))
      .filter(({ state }) => !TASK_COUNT_STATES.has(state))
      .map(({ severity, state, why }) =>
        entry(LEVEL_OF[severity], `reports "${state}"`, {
          kind: 'route',
          names: [route.key],
          why,
          next: 'swarmd route ls',
        }),
      ),
  );
}

function progressEntries({ services, stacks }: Observed, volumes: readonly NodeVolume[]): Entry[] {
  return [
    ...services
      .filter((one) => isRollingOut(one) || one.reason === 'Starting')
      .map(({ name, state }) => entry('progress', `is ${state}`, about('service', name, 'service ps'))),
    ...stacks.flatMap(({ id, source }) =>
      source?.latest !== undefined && isOpen(source.latest)
        ? entry(
            'progress',
            `is deploying commit ${shortCommit(source.latest.commit.id)}`,
            about('stack', id, 'stack commits'),
          )
        : [],
    ),
    ...volumes
      .flatMap((one) => openOperation(one) ?? [])
      .map((open) =>
        entry('progress', `${operationTitle(open)} (${progressText(open)})`, { kind: 'volume' }),
      ),
  ];
}

function unprotectedEntries({ transient }: Observed, volumes: readonly NodeVolume[]): Entry[] {
  const named = unprotectedByRemedy(volumes).map(([fix, names]) =>
    entry('unprotected', 'has no scheduled backup', { kind: 'volume', names, fix }),
  );
  const anonymous = transient.filter(({ needsWarning }) => needsWarning);
  if (anonymous.length === 0) return named;
  const { message, remedy } = transientWarning(anonymous);
  return [...named, entry('unprotected', message, { kind: 'volume', fix: remedy })];
}
