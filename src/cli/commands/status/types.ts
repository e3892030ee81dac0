/** What `status` reads, and what it reports. */
import type { Found } from '../../../dashboard/shared/reasons.ts';
import type { ApiResult } from '../../../model/api.ts';
import type { VolumeView } from '../../../model/resource-api.ts';
import type { RouteError } from '../../../model/routes/api.ts';
import type { NodeSummary, ServiceSummary } from '../../../model/summary/api.ts';
import type { TransientVolume } from '../../../model/volumes/hidden-paths.ts';

/** In the order of the report, as are the kinds: a node that is down comes before the services that it took along. */
export const LEVELS = ['broken', 'degraded', 'progress', 'unprotected', 'note', 'unchecked'] as const;
export const KINDS = ['cluster', 'node', 'service', 'volume', 'stack', 'route'] as const;

/** A finding as `--format json` prints it. Texts that do not apply are empty. */
export interface Entry {
  readonly level: (typeof LEVELS)[number];
  readonly kind: (typeof KINDS)[number];
  readonly names: readonly string[];
  /** A predicate of each name, or a whole statement if there are no names. */
  readonly what: string;
  readonly why: string;
  /** The last line of a failed task. */
  readonly output: string;
  readonly fix: string;
  /** A command for the first name. It never loses data. */
  readonly next: string;
  /** Set if the finding follows from a node being down. */
  readonly cause?: 'node-down';
}

export interface Report {
  readonly status: 'ok' | 'degraded' | 'broken' | 'unknown';
  readonly summary: string;
  readonly counts: Readonly<
    Record<
      'nodes' | 'readyNodes' | 'services' | 'completedServices' | 'runningTasks' | 'desiredTasks',
      number
    >
  > | null;
  readonly findings: readonly Entry[];
}

export interface Observed {
  readonly nodes: readonly NodeSummary[];
  readonly services: readonly ServiceSummary[];
  readonly stacks: ApiResult<'stack.list'>;
  readonly routes: ApiResult<'route.list'>;
  readonly routeErrors: readonly RouteError[];
  readonly volumes: readonly VolumeView[];
  readonly transient: readonly TransientVolume[];
  readonly targets: ApiResult<'backup-target.list'>;
  readonly reasons: Found;
  /** What was not checked. */
  readonly gaps: readonly Entry[];
  /** A gap comes from an error, and not from the caller's role or the manager's version. */
  readonly hasFailedRead: boolean;
  readonly nowMs: number;
}
