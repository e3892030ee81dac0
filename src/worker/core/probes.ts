/**
 * Probes of a task as the worker runs them: when each is due, and what their results say together.
 *
 * Invariants: nothing but the startup probe runs until that has passed; a probe changes its mind only after as many
 * results in a row as its thresholds ask for; liveness and startup can end a task, readiness never does.
 */
import type { Probe, ProbeAction, Probes } from '../../model/spec.ts';

export const probeKinds = ['startup', 'readiness', 'liveness'] as const;
export type ProbeKind = (typeof probeKinds)[number];

export const PROBE_INTERVAL_MS = 10_000;
export const PROBE_TIMEOUT_MS = 1_000;
export const PROBE_FAILURES = 3;

/** What became of one run. `output`: what went wrong, in words. */
export interface ProbeResult {
  readonly passed: boolean;
  readonly output: string;
}

interface ProbeState {
  /** What it says of the task; null: nothing yet. */
  readonly verdict: boolean | null;
  /** The last result, and how many of the kind came in a row. */
  readonly last: boolean;
  readonly streak: number;
  readonly nextAtMs: number;
  /** Why it does not pass, from the result that decided. */
  readonly reason: string;
}

/** All probes of one task. */
export interface ProbesState {
  readonly probes: Probes;
  readonly states: Readonly<Partial<Record<ProbeKind, ProbeState>>>;
}

/** What the probes say of a task. */
export interface ProbeHealth {
  readonly health: 'starting' | 'healthy' | 'unready' | 'unhealthy';
  /** Why it is not healthy; '' while there is nothing to say. */
  readonly reason: string;
}

/** A task that was first seen running at `nowMs`. */
export function initialProbes(probes: Probes, nowMs: number): ProbesState {
  const first = probes.startup === undefined ? (['readiness', 'liveness'] as const) : (['startup'] as const);
  return { probes, states: begin(probes, first, nowMs) };
}

function begin(probes: Probes, kinds: readonly ProbeKind[], nowMs: number): ProbesState['states'] {
  const states: Partial<Record<ProbeKind, ProbeState>> = {};
  for (const kind of kinds) {
    const probe = probes[kind];
    if (probe === undefined) continue;
    const nextAtMs = nowMs + (probe.initialDelayMs ?? 0);
    states[kind] = { verdict: null, last: false, streak: 0, nextAtMs, reason: '' };
  }
  return states;
}

/** The probes to run now, and when the next one is due. */
export function dueProbes(
  state: ProbesState,
  nowMs: number,
): { readonly due: readonly ProbeKind[]; readonly nextAtMs: number | null } {
  const due: ProbeKind[] = [];
  let nextAtMs: number | null = null;
  for (const kind of probeKinds) {
    const at = state.states[kind]?.nextAtMs;
    if (at === undefined) continue;
    if (at <= nowMs) due.push(kind);
    else nextAtMs = Math.min(nextAtMs ?? at, at);
  }
  return { due, nextAtMs };
}

/** The state after a run of `kind` that began at `startedAtMs` and ended at `nowMs`. */
export function afterProbe(
  state: ProbesState,
  kind: ProbeKind,
  result: ProbeResult,
  times: { readonly startedAtMs: number; readonly nowMs: number },
): ProbesState {
  const [probe, before] = [state.probes[kind], state.states[kind]];
  if (probe === undefined || before === undefined) return state;
  const nextAtMs = Math.max(times.nowMs, times.startedAtMs + (probe.intervalMs ?? PROBE_INTERVAL_MS));
  const next = { ...judged(probe, before, result), nextAtMs };
  if (kind === 'startup' && next.verdict === true) {
    // It has done its work.
    return { ...state, states: begin(state.probes, ['readiness', 'liveness'], times.nowMs) };
  }
  return { ...state, states: { ...state.states, [kind]: next } };
}

function judged(probe: Probe, before: ProbeState, { passed, output }: ProbeResult): ProbeState {
  const streak = passed === before.last ? before.streak + 1 : 1;
  const threshold = passed ? (probe.successThreshold ?? 1) : (probe.failureThreshold ?? PROBE_FAILURES);
  const next = { ...before, last: passed, streak };
  if (passed === before.verdict || streak < threshold) return next;
  return { ...next, verdict: passed, reason: passed ? '' : output };
}

/** What all probes say together. */
export function probeHealth({ probes, states }: ProbesState): ProbeHealth {
  for (const kind of ['startup', 'liveness'] as const) {
    const state = states[kind];
    if (state?.verdict !== false) continue;
    return { health: 'unhealthy', reason: `${kind} probe failed: ${state.reason}` };
  }
  if (states.startup !== undefined) return { health: 'starting', reason: '' };
  const { readiness } = states;
  if (probes.readiness === undefined || readiness?.verdict === true) return { health: 'healthy', reason: '' };
  if (readiness?.verdict === false) return { health: 'unready', reason: `not ready: ${readiness.reason}` };
  return { health: 'starting', reason: '' };
}

/** A probe in few words, such as `GET :8080/health`. */
export function probeName(action: ProbeAction): string {
  switch (action.kind) {
    case 'http':
      return `GET ${action.scheme === 'https' ? 'https ' : ''}:${action.port}${action.path ?? '/'}`;
    case 'tcp':
      return `port ${action.port}`;
    case 'exec':
      return action.command.join(' ').slice(0, 60);
  }
}
