/**
 * Round-robin and sticky load balancing over a port's backends, with temporary ejection of those that fail.
 *
 * - Without failures, round robin gives each of n backends every n-th connection.
 * - An ejected backend is chosen only if no other is left; round robin then takes the oldest failure first.
 * - No backend is chosen twice for one connection.
 */
import type { Backend } from './table.ts';

/** The immutable balancer state of one port. */
export interface BalancerState {
  /** Index at which the next search starts. */
  readonly next: number;
  /** Monotonic time at which each ejected backend may be chosen again, by backend key. */
  readonly ejectedUntilMs: ReadonlyMap<string, number>;
}

export const initialBalancer: BalancerState = { next: 0, ejectedUntilMs: new Map() };

/** Identifies a backend. A task whose address or port changes becomes a new backend. */
export function backendKey(backend: Backend): string {
  return `${backend.taskId} ${backend.host} ${backend.port}`;
}

/** The next backend whose key is not in `tried`; null if all were tried. */
export function chooseBackend(
  state: BalancerState,
  backends: readonly Backend[],
  tried: ReadonlySet<string>,
  nowMs: number,
): { readonly backend: Backend | null; readonly state: BalancerState } {
  let oldest: { readonly backend: Backend; readonly untilMs: number; readonly index: number } | null = null;
  for (let offset = 0; offset < backends.length; offset++) {
    const index = (state.next + offset) % backends.length;
    const backend = backends[index] as Backend;
    // Fast path without building keys: usually nothing was tried and nothing is ejected.
    if (tried.size === 0 && state.ejectedUntilMs.size === 0) return chosen(state, backend, index);
    const key = backendKey(backend);
    if (tried.has(key)) continue;
    const untilMs = state.ejectedUntilMs.get(key) ?? 0;
    if (untilMs <= nowMs) return chosen(state, backend, index);
    if (oldest === null || untilMs < oldest.untilMs) oldest = { backend, untilMs, index };
  }
  return oldest === null ? { backend: null, state } : chosen(state, oldest.backend, oldest.index);
}

/**
 * Chooses a backend by rendezvous hashing of the client address and task id, so that every node chooses the same one,
 * and adding or removing a task moves only that task's clients.
 */
export function chooseSticky(
  state: BalancerState,
  backends: readonly Backend[],
  tried: ReadonlySet<string>,
  nowMs: number,
  client: string,
): { readonly backend: Backend | null; readonly state: BalancerState } {
  const left = backends.filter((backend) => !tried.has(backendKey(backend)));
  const healthy = left.filter((backend) => (state.ejectedUntilMs.get(backendKey(backend)) ?? 0) <= nowMs);
  let best: { readonly backend: Backend; readonly score: number } | null = null;
  for (const backend of healthy.length > 0 ? healthy : left) {
    const score = scoreOf(`${client} ${backend.taskId}`);
    if (best === null || score > best.score) best = { backend, score };
  }
  return { backend: best?.backend ?? null, state };
}

/** 32-bit FNV-1a with a final mix, without which the last characters would barely affect the high bits. */
function scoreOf(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  return (hash ^ (hash >>> 13)) >>> 0;
}

function chosen(
  state: BalancerState,
  backend: Backend,
  index: number,
): { readonly backend: Backend; readonly state: BalancerState } {
  return { backend, state: { ...state, next: index + 1 } };
}

/** Ejects a failed backend until `untilMs`. */
export function ejectBackend(state: BalancerState, backend: Backend, untilMs: number): BalancerState {
  return { ...state, ejectedUntilMs: new Map(state.ejectedUntilMs).set(backendKey(backend), untilMs) };
}

/** Ends the ejection of a backend that responded. */
export function restoreBackend(state: BalancerState, backend: Backend): BalancerState {
  const key = backendKey(backend);
  if (!state.ejectedUntilMs.has(key)) return state;
  const ejectedUntilMs = new Map(state.ejectedUntilMs);
  ejectedUntilMs.delete(key);
  return { ...state, ejectedUntilMs };
}

/** Forgets the ejections of removed backends. */
export function retainBackends(state: BalancerState, backends: readonly Backend[]): BalancerState {
  if (state.ejectedUntilMs.size === 0) return state;
  const keys = new Set(backends.map(backendKey));
  return {
    ...state,
    ejectedUntilMs: new Map([...state.ejectedUntilMs].filter(([key]) => keys.has(key))),
  };
}
