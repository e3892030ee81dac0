/**
 * PURE: whose turn it is. Round robin over the backends of a port, leaving out for a while those that failed.
 *
 * Invariants: with no failures every backend gets each n-th connection; a backend that failed is chosen before its
 * time is up only when all others failed too, the one whose failure is oldest first; none is chosen twice for one
 * connection.
 */
import type { Backend } from './table.ts';

/** State of one port. Treat as a value: the functions here return a new one. */
export interface BalancerState {
  /** Index at which the next search starts. */
  readonly next: number;
  /** When each backend that failed may be chosen again, by its key; monotonic milliseconds. */
  readonly restingUntilMs: ReadonlyMap<string, number>;
}

/** Nothing chosen, nothing failed. */
export const initialBalancer: BalancerState = { next: 0, restingUntilMs: new Map() };

/** Identity of a way to a task: a task that changes its port is another backend. */
export function backendKey(backend: Backend): string {
  return `${backend.taskId} ${backend.host} ${backend.port}`;
}

/** The backend for the next try of a connection that has tried `tried` (keys), or null when all were tried. */
export function chooseBackend(
  turn: BalancerState,
  backends: readonly Backend[],
  tried: ReadonlySet<string>,
  nowMs: number,
): { readonly backend: Backend | null; readonly turn: BalancerState } {
  let oldest: { readonly backend: Backend; readonly untilMs: number; readonly index: number } | null = null;
  for (let offset = 0; offset < backends.length; offset++) {
    const index = (turn.next + offset) % backends.length;
    const backend = backends[index] as Backend;
    // Keys are made only where they matter: the usual connection finds nothing tried and nothing resting.
    if (tried.size === 0 && turn.restingUntilMs.size === 0) return chosen(turn, backend, index);
    const key = backendKey(backend);
    if (tried.has(key)) continue;
    const untilMs = turn.restingUntilMs.get(key) ?? 0;
    if (untilMs <= nowMs) return chosen(turn, backend, index);
    if (oldest === null || untilMs < oldest.untilMs) oldest = { backend, untilMs, index };
  }
  return oldest === null ? { backend: null, turn } : chosen(turn, oldest.backend, oldest.index);
}

/**
 * The backend of a client that always gets the same one: the highest of the scores that client and task make together
 * (rendezvous hashing), so that every node chooses alike, and a task that comes or goes moves only its own clients.
 */
export function chooseSticky(
  turn: BalancerState,
  backends: readonly Backend[],
  tried: ReadonlySet<string>,
  nowMs: number,
  client: string,
): { readonly backend: Backend | null; readonly turn: BalancerState } {
  const left = backends.filter((backend) => !tried.has(backendKey(backend)));
  const awake = left.filter((backend) => (turn.restingUntilMs.get(backendKey(backend)) ?? 0) <= nowMs);
  let best: { readonly backend: Backend; readonly score: number } | null = null;
  for (const backend of awake.length > 0 ? awake : left) {
    const score = scoreOf(`${client} ${backend.taskId}`);
    if (best === null || score > best.score) best = { backend, score };
  }
  return { backend: best?.backend ?? null, turn };
}

/** 32 bits of FNV-1a, mixed once more: its last characters alone move too few of the high bits. */
function scoreOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  return (hash ^ (hash >>> 13)) >>> 0;
}

function chosen(
  turn: BalancerState,
  backend: Backend,
  index: number,
): { readonly backend: Backend; readonly turn: BalancerState } {
  return { backend, turn: { ...turn, next: index + 1 } };
}

/** Notes that `backend` failed: it rests until `untilMs`. */
export function ejectBackend(turn: BalancerState, backend: Backend, untilMs: number): BalancerState {
  return { ...turn, restingUntilMs: new Map(turn.restingUntilMs).set(backendKey(backend), untilMs) };
}

/** Notes that `backend` answered. */
export function restoreBackend(turn: BalancerState, backend: Backend): BalancerState {
  const key = backendKey(backend);
  if (!turn.restingUntilMs.has(key)) return turn;
  const restingUntilMs = new Map(turn.restingUntilMs);
  restingUntilMs.delete(key);
  return { ...turn, restingUntilMs };
}

/** Forgets failures of backends that are gone. */
export function retainBackends(turn: BalancerState, backends: readonly Backend[]): BalancerState {
  if (turn.restingUntilMs.size === 0) return turn;
  const keys = new Set(backends.map(backendKey));
  return {
    ...turn,
    restingUntilMs: new Map([...turn.restingUntilMs].filter(([key]) => keys.has(key))),
  };
}
