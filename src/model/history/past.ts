/** The API of the time machine: reads at a past time, and the difference between two times. */
import type { FieldChange } from '../stack/api.ts';

/** An object that differs between two times. */
export interface ChangedObject {
  readonly kind: 'cluster' | 'node' | 'network' | 'secret' | 'config' | 'service';
  readonly id: string;
  readonly name: string;
  readonly stack?: string;
  readonly action: 'create' | 'update' | 'remove';
  /** What an update changed. Paths are in the spec, except for a node's `state`, `address` and versions. */
  readonly fields: readonly FieldChange[];
}

/** How the tasks of one service differ between two times. */
export interface ChangedTasks {
  readonly serviceId: string;
  readonly service: string;
  readonly runningBefore: number;
  readonly runningAfter: number;
  /** Tasks that run only at the later time, and only at the earlier one. */
  readonly started: number;
  readonly stopped: number;
  /** Tasks that failed or were rejected in between, and are still in their slot's history. */
  readonly failed: number;
}

/** The net difference: what changed and changed back in between is not in it. */
export interface ClusterDifference {
  readonly sinceMs: number;
  readonly untilMs: number;
  readonly changes: readonly ChangedObject[];
  readonly tasks: readonly ChangedTasks[];
}
