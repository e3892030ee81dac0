/** swarmd's own trouble on a node, for events and `doctor`. It affects no placement and raises no alert (ADR 138). */
import { roughDuration } from '../history/event.ts';

/** Trouble that recurs within this time is one episode. `doctor` reports it for as long. */
export const EPISODE_MS = 10 * 60_000;

export const SLOWNESS_KINDS = ['stalled', 'cpu-starved', 'slow-disk'] as const;

export interface Slowness {
  readonly kind: (typeof SLOWNESS_KINDS)[number];
  /** The length of the stall or the sync; for the CPU, the wait per second. */
  readonly delayMs: number;
}

/** The last election that a manager won. */
export interface Election {
  readonly term: number;
  /** By its own wall clock. */
  readonly at: number;
  /** The host name of the leader before it, if it knew one. */
  readonly former?: string;
  /** The elections that it has won in this episode; 0 if the former leader handed over. */
  readonly count: number;
}

export interface Explanation {
  readonly message: string;
  readonly remedy: string;
}

export function explainSlowness({ kind, delayMs }: Slowness): Explanation {
  switch (kind) {
    case 'stalled':
      return {
        message: `swarmd stalled for ${roughDuration(delayMs)}`,
        remedy: 'Look for a snapshot or migration of the machine, for swapping, or for a lack of CPU.',
      };
    case 'cpu-starved':
      return {
        message: `swarmd was starved of CPU, and waited ${Math.round(delayMs / 10)} % of the time`,
        remedy: 'Limit busy services (swarmd service update --limit-cpu), or give the machine more CPUs.',
      };
    case 'slow-disk':
      return {
        message: `the disk was slow, and took ${roughDuration(delayMs)} to sync the Raft log`,
        remedy: 'Give the data directory a faster disk, or one that tasks do not write to.',
      };
  }
}

export function explainElection(name: string, { former, count }: Election): Explanation {
  const elected = `${name} elected leader`;
  if (count === 0)
    return { message: `${elected}, because ${former ?? 'the leader'} handed over`, remedy: '' };
  const why = former === undefined ? 'the cluster had none' : `${former} stopped leading`;
  return {
    message: `${elected} after ${why}${count > 1 ? ` (${count} times lately)` : ''}`,
    remedy: `Look for a crash, a stall, a slow disk or a lost link: swarmd timeline ${former ?? name}`,
  };
}
