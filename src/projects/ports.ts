/** What the planner of projects needs from the program that runs it: the CLI, the leader or a browser (ADR 157). */
import type { Clock } from '../base/clock.ts';
import type { ApiMethod, ApiParams, ApiResult } from '../model/api.ts';
import type { NamedImage } from '../model/images/resolve.ts';
import type { ResolvedImage } from '../registry/resolve-image.ts';
import type { StackPlan } from '../stacks/compose/load-stack.ts';

export interface FileStat {
  readonly type: 'file' | 'directory' | 'symlink' | 'other';
  readonly size: number;
  /** The permission bits. */
  readonly mode: number;
  /** Absent in a source without owners, such as git. */
  readonly owner?: { readonly uid: number; readonly gid: number };
}

/**
 * A tree of files, with absolute, normalized paths. The planner resolves links, so a source follows none.
 * A method may throw a SwarmdError, which ends the plan with that message.
 */
export interface ProjectFiles {
  /** Undefined if the path does not exist. The parents of the project's directory exist. */
  stat(path: string): FileStat | undefined;
  /** The names in a directory, in any order. It may stop once it has more than `limit`. */
  list(path: string, limit: number): readonly string[];
  read(path: string): Uint8Array;
  readlink(path: string): string;
  /**
   * Only of files that are on no disk, such as a commit's: the directory that has them all. No node has its
   * top-level directory.
   */
  readonly root?: string;
  /** Only of a real file system, whose methods follow links themselves, as `/dev/stdin` needs. */
  readonly native?: {
    realPath(path: string): string;
    statTarget(path: string): FileStat | undefined;
    /** The files in the directory that git tracks, relative to it. */
    tracked?(directory: string): readonly string[];
    /** The id of the commit that is checked out in the directory. */
    commit?(directory: string): string | undefined;
  };
}

export interface Reporter {
  /** The text has no prefix, and is not escaped. */
  report(kind: 'warning' | 'note' | 'progress', text: string): void;
}

/** Where a project is read. */
export interface Workspace extends Reporter {
  readonly files: ProjectFiles;
  /** Where the search for the compose file begins, and what relative paths start from. */
  readonly cwd: string;
  /** The shell's variables, or what takes their place. They take precedence over `.env`. */
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly home?: string | undefined;
  /** For the file `-`. */
  readonly readStdin?: () => Promise<Uint8Array>;
}

export interface ApiCaller {
  call<M extends ApiMethod>(method: M, params: ApiParams<M>): Promise<ApiResult<M>>;
}

export interface Registries {
  /** The image with its digest; unchanged if no registry applies; null if the lookup fails. */
  resolve(image: string): Promise<ResolvedImage | null>;
  /** Whether a registry has the image, whatever the engines hold. */
  has(image: string): Promise<boolean>;
}

export interface Cluster extends Reporter {
  readonly api: ApiCaller;
  readonly clock: Clock;
  readonly interrupt: AbortSignal;
}

export interface CommitFacts {
  /** Whether the deployed files are those of an earlier commit. A laptop may have sent keys that git never had. */
  readonly followsCommit: boolean;
}

export interface ProjectPorts extends Cluster {
  readonly files: ProjectFiles;
  /** Present only if `files` are those of a commit. */
  readonly commit?: CommitFacts;
  /** Present only if `files` are those of the machine of the manager that answers `api`. */
  readonly onNode?: { createDirectory(path: string): void };
  /** By default, the managers ask the registries, without credentials. */
  readonly registries?: Registries;
  /** Builds all of `plan.builds` as cluster images. Without it, services get the images that were built last. */
  readonly build?: (plan: StackPlan) => Promise<readonly NamedImage[]>;
  /** What identifies the checkout in `directory`, also after a move or a new clone. `file` is its compose file. */
  readonly checkoutMarks?: (directory: string, file: string) => readonly string[];
  /** Asks the manager's own engine, for a cluster that cannot ask its nodes. */
  readonly isRunByCompose?: (project: string) => Promise<boolean>;
}
