/** The git repository that a stack follows, and what the leader has done with its commits. */
import { shellWord } from '../../base/shell-word.ts';
import type { Caller } from '../access/caller.ts';
import type { ResolveMode } from '../image-origin.ts';
import type { Meta } from '../meta.ts';
import { formatDuration } from '../quantities.ts';
import type { Attempt, Commit, SourceProblem } from './attempt.ts';
import { isTagPattern } from './releases.ts';

export type { Commit, SourceProblem };

/** The variable of compose files that has the id of their commit. */
export const COMMIT_VARIABLE = 'SWARMD_COMMIT';
export const SOURCE_INTERVAL_MS = 60_000;
/** The default `atomicTimeoutMs` of a project. */
export const ROLLOUT_TIMEOUT_MS = 600_000;

/** The flags of `up` that apply to each commit, and that `stack deploy` lacks. */
export interface ProjectSettings {
  readonly backup: boolean;
  readonly traefikLabels: boolean;
  readonly monitorMs?: number;
  /** The keys of the services that each commit deploys, with their dependencies. Absent for all. */
  readonly services?: readonly string[];
  /** The first commit may change the variables and secrets of services that are deployed already. */
  readonly acceptChanges?: boolean;
}

export interface SourceSpec {
  /** Never contains a password. */
  readonly url: string;
  /** At most one of the two is not empty. Neither: the repository's default branch. */
  readonly branch: string;
  /** With a `*`, it means the newest release that matches. */
  readonly tag: string;
  /** A commit is deployed even if it does not descend from the previous commit. */
  readonly allowForcePush?: boolean;
  /** Paths from the repository's root. No compose file: `compose.yaml`, or another of Compose's default names. */
  readonly composeFiles: readonly string[];
  readonly envFiles: readonly string[];
  readonly profiles: readonly string[];
  readonly intervalMs: number;
  /** The name of the secret with the credentials; empty for none. */
  readonly credentials: string;
  readonly prune: boolean;
  /** A commit whose files cause a warning is invalid. */
  readonly strict: boolean;
  readonly resolveImage: ResolveMode;
  /** Rolls a commit back if a service fails, or is not up after this time. */
  readonly atomicTimeoutMs?: number;
  /** Set by `up --follow`: the files have Compose's meaning, and every commit is atomic. */
  readonly project?: ProjectSettings;
}

/** The last commit that the cluster accepted. Its id is empty until a project's first one is. */
export interface AppliedCommit extends Commit {
  /** By the leader's wall clock, milliseconds. */
  readonly at: number;
  /** The stack's revision after the last commit that was deployed. */
  readonly revision: number;
  readonly warnings: readonly string[];
}

/** It changes only when a poll finds something new, so polling writes nothing to the log. */
export interface FollowedSource {
  /** The stack's name. */
  readonly id: string;
  readonly meta: Meta;
  readonly spec: SourceSpec;
  /** The non-admin who followed it, and whose rights its commits have. */
  readonly by?: Caller;
  /** The admin who followed it. Absent for the socket's client, and if it was followed below level 9. */
  readonly admin?: Caller;
  readonly applied: AppliedCommit;
  readonly problem?: SourceProblem;
  /** Why a project's applied commit did not come up. It is in the view's `problem`. */
  readonly failure?: SourceProblem;
  /**
   * The commit that `up --follow` or `sync --force` accepted, until a commit is applied. The next commit must
   * descend from it, and is deployed even if its files are unchanged.
   */
  readonly forcedCommit?: string;
  /** Set until the repository's first commit is deployed as a project. It must keep the services' settings. */
  readonly isTakeover?: true;
  /** `X-Registry-Auth` values by registry. No API method returns them. */
  readonly registryAuth: Readonly<Record<string, string>>;
  /** Digests of the definition in the applied commit, and of the revision that it became. They cover secrets. */
  readonly digests: { readonly files: string; readonly revision: string };
  /** Signs the calls of its push hook. No view has it. */
  readonly hookSecret?: string;
}

export interface SourceView extends Pick<FollowedSource, 'spec' | 'applied' | 'problem'> {
  /** `failed`: see `problem`. `rolled-back` and `drifted`: the stack was changed after the applied commit. */
  readonly state: 'synced' | 'drifted' | 'rolled-back' | 'failed';
  /** How the stack differs from the applied commit. */
  readonly drift: readonly string[];
  /** The newest attempt, which may be in progress. */
  readonly latest?: Attempt;
}

export function shortCommit(id: string): string {
  return id.slice(0, 12);
}

/** The full name of the followed reference. */
export function refOf({ branch, tag }: Pick<SourceSpec, 'branch' | 'tag'>): string {
  if (tag !== '') return `refs/tags/${tag}`;
  return branch === '' ? 'HEAD' : `refs/heads/${branch}`;
}

/** The followed reference in words: `branch main`. */
export function refText({ branch, tag }: Pick<SourceSpec, 'branch' | 'tag'>): string {
  if (tag !== '') return `${isTagPattern(tag) ? 'newest ' : ''}tag ${tag}`;
  return branch === '' ? 'default branch' : `branch ${branch}`;
}

/** Whether each commit must descend from the previous commit. A tag is moved on purpose, to any commit. */
export function keepsHistory({ tag, allowForcePush }: SourceSpec): boolean {
  return tag === '' && allowForcePush !== true;
}

/** The setting that needs feature level 10, in words; null if there is none. */
export function newerSetting({ tag, allowForcePush, project }: SourceSpec): string | null {
  if (project?.services !== undefined) return 'following only some services';
  if (isTagPattern(tag)) return 'a pattern of tags';
  return allowForcePush === undefined ? null : 'following forced pushes';
}

/** The command that follows the repository again with the same settings. */
export function refollowCommand(stack: string, spec: SourceSpec): string {
  const { project, atomicTimeoutMs } = spec;
  const each = (flag: string, ...values: string[]): string[] =>
    values.flatMap((one) => (one === '' ? [] : [flag, one]));
  const time = (flag: string, ms: number | undefined, usualMs?: number): string[] =>
    ms === undefined || ms === usualMs ? [] : [flag, formatDuration(ms)];
  const switches = {
    [project ? '--remove-orphans' : '--prune']: spec.prune,
    '--atomic': project === undefined && atomicTimeoutMs !== undefined,
    '--allow-force-push': spec.allowForcePush,
    '--strict': spec.strict,
    '--backup': project?.backup,
    '--traefik-labels': project?.traefikLabels,
  };
  const words = [
    ...each('--branch', spec.branch),
    ...each('--tag', spec.tag),
    ...each(project ? '-f' : '-c', ...spec.composeFiles),
    ...each('--env-file', ...spec.envFiles),
    ...each('--profile', ...spec.profiles),
    ...each('--git-credentials', spec.credentials),
    ...each(
      '--resolve-image',
      spec.resolveImage === (project ? 'changed' : 'always') ? '' : spec.resolveImage,
    ),
    ...time('--interval', spec.intervalMs, SOURCE_INTERVAL_MS),
    ...time('--timeout', atomicTimeoutMs, project && ROLLOUT_TIMEOUT_MS),
    ...time('--monitor', project?.monitorMs),
    ...Object.entries(switches).flatMap(([flag, isOn]) => (isOn === true ? flag : [])),
    ...(project ? ['-p', stack, ...(project.services ?? [])] : [stack]),
  ];
  return `swarmd ${project ? 'up' : 'stack deploy'} --follow ${[spec.url, ...words].map(shellWord).join(' ')}`;
}

export function problemLines({ commit, message }: SourceProblem): string[] {
  const text = commit === '' ? message : `commit ${shortCommit(commit)} is not deployed: ${message}`;
  return text.split('\n').map((line) => line.trim());
}

/** The problem in one line, as errors of the API and log fields must be. */
export function problemText(problem: SourceProblem): string {
  return problemLines(problem).reduce((text, line) => `${text}${text.endsWith(':') ? '' : ';'} ${line}`);
}
