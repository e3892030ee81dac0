/** What the leader asks of git and the compose loader. The daemon implements it. */
import type { Result } from '../../base/result.ts';
import type { StackDefinition } from '../../model/stack/definition.ts';
import type { StackManifests } from '../../model/stack/manifests.ts';
import type { GitCredentials } from '../../model/follow/git-names.ts';
import type { Commit, SourceProblem, SourceSpec } from '../../model/follow/source.ts';

export interface Remote {
  readonly spec: SourceSpec;
  readonly credentials: GitCredentials | null;
  /** Whether its files have Compose's meaning, and not Swarm's. */
  readonly isProject?: boolean;
  /** The cluster's feature level, if it may be lower than this program's. */
  readonly level?: number;
}

/** The stack that a commit's files describe. Its images are not pinned yet. */
export interface LoadedFiles {
  readonly definition: StackDefinition;
  readonly warnings: readonly string[];
}

/** Kubernetes manifests, from which the leader derives the services. */
export interface LoadedManifests {
  readonly definition: null;
  readonly manifests: StackManifests;
  readonly warnings: readonly string[];
}

export type LoadedCommit = (LoadedFiles | LoadedManifests) & { readonly commit: Commit };

/** Both methods reject only when their signal aborts, or if the host fails. */
export interface Repositories {
  /** The id of the commit that the followed reference points to. */
  head(remote: Remote, signal: AbortSignal): Promise<Result<string, SourceProblem>>;
  /**
   * Fetches the latest commit and loads its files as the stack `stack`.
   * @param ancestor a commit that it must descend from; null for any.
   */
  load(
    remote: Remote,
    stack: string,
    ancestor: string | null,
    signal: AbortSignal,
  ): Promise<Result<LoadedCommit, SourceProblem>>;
}
