/** What happened in the cluster, and why. Every manager derives the same events from the same log entry. */
import type { Labels } from '../spec.ts';

/** The kinds of events that need a person. Webhooks tell of these. */
export type Alert = 'update-failed' | 'node-lost' | 'crash-loop';

export interface HistoryEvent {
  /** `INDEX.POSITION`: the log entry, and the place among its events. Also the cursor for reading on. */
  readonly id: string;
  /** The entry's timestamp, in wall-clock milliseconds. */
  readonly atMs: number;
  readonly kind: 'node' | 'service' | 'task' | 'network' | 'secret' | 'config' | 'stack';
  readonly action: string;
  readonly objectId: string;
  readonly name: string;
  readonly stack?: string;
  readonly serviceId?: string;
  readonly nodeId?: string;
  /** One line for people. It never has a secret or the value of a variable. */
  readonly message: string;
  readonly attributes: Labels;
  readonly alert?: Alert;
}
