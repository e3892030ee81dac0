/** A command of restic, and what runs it. */
import type { Clock } from '../../../base/clock.ts';
import { invalidArgument } from '../../../base/errors.ts';
import type { StepProgress } from '../../../model/volumes/steps.ts';
import type { Needs } from './confine.ts';
import type { Access, Repository } from './repository.ts';
import type { Run } from './run.ts';

export interface CallOptions {
  readonly signal: AbortSignal;
  readonly onProgress?: ((progress: StepProgress) => void) | undefined;
  /** Whether the caller is the repository's one writer, so that any lock is stale. */
  readonly isWriter?: boolean | undefined;
  /** For one of several clusters: its name in locks. A lock of that name is a former leader's. */
  readonly owner?: string;
  readonly onWarning?: ((text: string) => void) | undefined;
}

export interface CreateOptions extends CallOptions {
  readonly mayCreate?: boolean | undefined;
  /** A new repository splits files as this one does, if it exists, so that copies between them share their data. */
  readonly like?: Repository | undefined;
}

export interface Command extends Pick<Run, 'retryPolicy' | 'mayLack' | 'isEnough'> {
  readonly args: readonly string[];
  readonly access: Access;
  readonly source?: Repository | undefined;
  readonly volume?: Needs;
  /** The kind of lock that it removes even if the holder may live, because it cannot harm that holder. */
  readonly overrides?: 'shared' | 'exclusive';
  /** A directory, or null for none. By default a repository on the network has one that lasts. */
  readonly cache?: string | null;
  readonly output?: NodeJS.WritableStream;
  readonly activity?: string;
  onMessage?(message: Message): void;
  onLine?(line: string): void;
}

/** The fields of restic's JSON output that are used. It omits those that are zero. */
export type Message = Partial<
  Record<'message_type' | 'snapshot_id' | 'path' | 'modifier' | 'id' | 'time' | 'original', string> &
    Record<
      | 'num_errors'
      | 'snapshots_count'
      | 'total_bytes'
      | 'bytes_done'
      | 'bytes_restored'
      | 'bytes_skipped'
      | 'total_bytes_processed'
      | 'data_added_packed',
      number
    > & {
      tags: string[];
      broken_packs: string[] | null;
      summary: Message;
    }
>;

export interface Runner {
  readonly clock: Clock;
  readonly run: (repository: Repository, command: Command, options: CallOptions) => Promise<void>;
  /** Like `run`, but past the locks of dead writers. */
  readonly write: Runner['run'];
  readonly withCache: (repository: Repository, work: (directory: string) => Promise<void>) => Promise<void>;
  readonly requireCacheRoom: () => Promise<void>;
}

export const ID = /^[\da-f]{64}$/;

export function checkedId(id: string): string {
  if (!ID.test(id)) throw invalidArgument(`invalid id of a snapshot: ${JSON.stringify(id)}`);
  return id;
}
