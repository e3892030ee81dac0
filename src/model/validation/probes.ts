/** Validation rules for probes and hooks. */
import { hookKinds } from '../pod.ts';
import type { Problems } from './schema.ts';
import type { ContainerSpec, HookAction, Hooks, Probe, ProbeAction, Probes } from '../spec.ts';

/** The shortest probe interval; a shorter one would overload the node. */
export const PROBE_INTERVAL_MIN_MS = 100;

/** Checks a container's probes. */
export function checkProbes(probes: Probes, path: string, problems: Problems): void {
  for (const kind of ['startup', 'readiness', 'liveness'] as const) {
    const probe = probes[kind];
    if (probe === undefined) continue;
    checkProbe(probe, `${path}.${kind}`, problems);
    if (kind === 'readiness' && probe.stopGraceMs !== undefined)
      problems.push(`${path}.${kind}.stopGraceMs: a readiness probe stops no container`);
    if (kind !== 'readiness' && (probe.successThreshold ?? 1) !== 1) {
      problems.push(`${path}.${kind}.successThreshold: must be 1; only a readiness probe allows more`);
    }
  }
}

const MORE_PROBES_MAX = 15;

export function checkMoreProbes(
  { probes, moreProbes = [] }: ContainerSpec,
  path: string,
  problems: Problems,
): void {
  if (moreProbes.length > 0 && probes === undefined) problems.push(`${path}: put the first set under probes`);
  if (moreProbes.length > MORE_PROBES_MAX)
    problems.push(`${path}: a container has ${MORE_PROBES_MAX} at most`);
  for (const [index, one] of moreProbes.entries()) checkProbes(one, `${path}[${index}]`, problems);
}

function checkProbe(probe: Probe, path: string, problems: Problems): void {
  const { action, intervalMs = PROBE_INTERVAL_MIN_MS, timeoutMs = 1 } = probe;
  if (intervalMs < PROBE_INTERVAL_MIN_MS) {
    problems.push(`${path}.intervalMs: ${intervalMs} is below the minimum of ${PROBE_INTERVAL_MIN_MS} ms`);
  }
  if (timeoutMs < 1) problems.push(`${path}.timeoutMs: ${timeoutMs} is below 1 ms`);
  checkAction(action, `${path}.action`, problems);
}

/** Checks a container's hooks. */
export function checkHooks(hooks: Hooks, path: string, problems: Problems): void {
  for (const kind of hookKinds) {
    const action = hooks[kind];
    if (action !== undefined) checkAction(action, `${path}.${kind}`, problems);
    if (action?.kind === 'commands' && kind !== 'postStart' && kind !== 'preStop')
      problems.push(`${path}.${kind}: a backup hook has one command; use exec`);
  }
}

function checkAction(action: ProbeAction | HookAction, path: string, problems: Problems): void {
  if (action.kind === 'exec' && (action.command[0] ?? '') === '') {
    problems.push(`${path}.command: there is no command to run`);
  }
  if (action.kind === 'commands')
    for (const [index, { command }] of action.commands.entries())
      checkAction({ kind: 'exec', command }, `${path}.commands[${index}]`, problems);
  if (action.kind !== 'http') return;
  if (!(action.path ?? '/').startsWith('/')) problems.push(`${path}.path: must begin with /`);
  if ((action.statusMin ?? 200) > (action.statusMax ?? 399)) {
    problems.push(`${path}.statusMin: is above statusMax; no status would pass`);
  }
}
