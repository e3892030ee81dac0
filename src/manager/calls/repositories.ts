/** What the leader asks of git and the compose loader. The daemon implements it. */
import type { Result } from '../../base/result.ts';
import type { ApiParams } from '../../model/api.ts';
import type { SourceValues } from '../../model/follow/values.ts';
import type { PackedBuild } from '../../model/images/builds.ts';
import type { StackTarget } from '../../model/stack/api.ts';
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
  readonly values?: SourceValues;
  /** The commit to load in place of the latest. */
  readonly at?: Commit;
}

/** The stack that a commit's files describe. Only the images of a planned project are pinned. */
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

export type LoadedStack = (LoadedFiles | LoadedManifests) & ProjectOutcome;
export type LoadedCommit = LoadedStack & { readonly commit: Commit };

/** A bind as the compose file has it, before the planner replaces it. */
export interface RelativeBind {
  readonly service: string;
  readonly target: string;
  /** Its source, from the project's directory and from the repository's root. */
  readonly path: string;
  readonly repositoryPath: string;
}

/** What a project has besides its definition, which is placed and has its built images. */
export interface ProjectOutcome {
  /** Of the files as written, the bound files and the built images; not of what the cluster's state decides. */
  readonly digest?: string;
  /** Only of a dry run: the images that its builds start from. */
  readonly baseImages?: readonly string[];
  readonly relativeBinds?: readonly RelativeBind[];
  /** About the kept values that reach nothing. Unlike other warnings, they count if nothing is deployed. */
  readonly valueWarnings?: readonly string[];
  /** To take just before the deployment. */
  readonly backup?: ApiParams<'stack.backup'>;
  readonly target?: Pick<StackTarget, 'prune' | 'skipDependencies' | 'skipDependants'>;
}

/** What the planner of a project needs of the leader. */
export type PlanRequest =
  | { readonly kind: 'call'; readonly method: string; readonly params: unknown }
  | { readonly kind: 'log'; readonly text: string }
  /** Whether a registry has the image. */
  | { readonly kind: 'registry'; readonly image: string }
  /** The image with its digest, as a `Result`. */
  | { readonly kind: 'resolve'; readonly image: string }
  | { readonly kind: 'build'; readonly builds: readonly PackedBuild[] };

/** The leader's part in loading a commit. */
export interface Planning {
  readonly dryRun?: boolean | undefined;
  /** A project with this digest may be returned without a plan, and must not be deployed. */
  readonly appliedDigest?: string | undefined;
  /** Whether the stack is as its last commit left it. */
  readonly followsCommit?: boolean | undefined;
  /** The key of the only service to plan and build. Its profiles count as active. */
  readonly job?: string | undefined;
  /** The commit was fetched. */
  readonly onCommit?: (commit: Commit) => Promise<void> | void;
  /** `details.sourceProblem` of an error is the reason of the commit's problem. */
  readonly serve: (
    request: PlanRequest,
    readContext: (id: string) => AsyncIterable<Uint8Array>,
    signal: AbortSignal,
  ) => Promise<unknown>;
}

/** Both methods reject only when their signal aborts, or if the host fails. */
export interface Repositories {
  /** The id of the commit that the followed reference points to. */
  head(remote: Remote, signal: AbortSignal): Promise<Result<string, SourceProblem>>;
  /**
   * Fetches the latest commit and loads its files as the stack `stack`; if that is empty, only the name that they give.
   * @param ancestor a commit that it must descend from; null for any.
   * @param planning without it, a project is only read.
   */
  load(
    remote: Remote,
    stack: string,
    ancestor: string | null,
    signal: AbortSignal,
    planning?: Planning,
  ): Promise<Result<LoadedCommit, SourceProblem>>;
}
