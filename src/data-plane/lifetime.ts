/** Decides when the data-plane process retires or exits on its own. */

/** Time that a replaced data-plane process keeps answering the queries that it has forwarded, milliseconds. */
export const DRAIN_MIN_MS = 10_000;
/** Time that a replaced data-plane process keeps carrying its established connections, milliseconds. */
export const DRAIN_MAX_MS = 3_600_000;
/** Time that a new data-plane process waits for its daemon to connect, milliseconds. */
export const UNCLAIMED_MS = 60_000;
/** Time after the removal of the executable at which a data plane without a daemon exits, milliseconds. */
export const UNINSTALLED_MS = 3_000;

/** The state of the process and its data directory. Times are milliseconds. */
export interface LifetimeFacts {
  readonly phase: 'new' | 'serving' | 'retired';
  readonly inPhaseMs: number;
  /** Whose socket is at the path on which this process expects its daemon. */
  readonly socket: 'own' | 'other' | 'none';
  readonly hasDaemon: boolean;
  readonly hasWork: boolean;
  readonly hasConnections: boolean;
  /** Whether the directory still belongs to a cluster. */
  readonly isMember: boolean;
  /** Content of the directory's lock file; '' if there is none. */
  readonly lock: string;
  /** For how long the executable has been missing. */
  readonly uninstalledMs: number;
}

/** Version 0.1.0 writes two numbers. It serves names and ports itself, so it needs them free. */
const LOCK_OF_0_1 = /^\d+ \d+\s*$/;

/** `retire`: stop receiving, and finish the work in flight. */
export function nextStep(facts: LifetimeFacts): 'continue' | 'retire' | 'exit' {
  const { phase, inPhaseMs, socket, hasDaemon } = facts;
  if (socket === 'none') return 'exit';
  if (phase === 'retired') {
    return inPhaseMs >= (facts.hasConnections ? DRAIN_MAX_MS : DRAIN_MIN_MS) ? 'exit' : 'continue';
  }
  if (socket === 'other') return 'retire';
  if (hasDaemon) return 'continue';
  if (phase === 'new') return inPhaseMs >= UNCLAIMED_MS ? 'exit' : 'continue';
  const isIdle = !facts.hasWork && !facts.hasConnections;
  const isUnwanted = !facts.isMember || LOCK_OF_0_1.test(facts.lock) || facts.uninstalledMs >= UNINSTALLED_MS;
  return isIdle || isUnwanted ? 'exit' : 'continue';
}
