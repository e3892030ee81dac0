/** Decides what a followed repository's latest commit means for its stack, and reports how the two differ. */
import { hash } from 'node:crypto';
import { supports } from '../../../../base/feature-level.ts';
import { FAILURES_FOR_ALERT } from '../../../../model/follow/attempt.ts';
import { withoutAutoUpdates } from '../../../../model/follow/auto-update.ts';
import {
  type Commit,
  type FollowedSource,
  keepsHistory,
  shortCommit,
  type SourceProblem,
  type SourceView,
} from '../../../../model/follow/source.ts';
import type { StackDefinition } from '../../../../model/stack/definition.ts';
import type { StackManifests } from '../../../../model/stack/manifests.ts';
import type { StackRevision } from '../../../../model/stack/objects.ts';
import { canonicalText } from '../../../../base/canonical-text.ts';

/** `poll`: the leader's own check. `sync`: a user's, which retries a failed commit. `force`: deploys whatever is there. */
export type SyncMode = 'poll' | 'sync' | 'force';

export type SourceStep =
  /** The latest commit is the applied one; a problem that was recorded is over. */
  | { readonly kind: 'current' }
  | { readonly kind: 'wait' }
  | { readonly kind: 'load'; readonly ancestor: string | null };

/** Whether a problem can end without a new commit. */
export function isRetried({ reason }: SourceProblem): boolean {
  return ['FetchFailed', 'Refused', 'BuildInterrupted', 'BackupFailed', 'ImageUnavailable'].includes(reason);
}

/** The problem as it is stored. The count stops at the alert, so that later polls write nothing. */
export function counted(
  problem: SourceProblem,
  former: SourceProblem | undefined,
  mode: SyncMode,
  level: number,
): SourceProblem {
  if (problem.commit !== '' || !supports(level, 'followedProjects')) return problem;
  const failedPolls = (former?.failedPolls ?? 0) + Number(mode === 'poll');
  return { ...problem, failedPolls: Math.min(failedPolls, FAILURES_FOR_ALERT) };
}

/**
 * The step to take when the reference points to `head`. A commit is applied once, so a rollback of it lasts.
 * @param isWatched whether an atomic deployment is still undecided. It must not become the target of the next one's rollback.
 */
export function nextStep(
  { spec, applied, problem }: FollowedSource,
  head: string,
  mode: SyncMode,
  isWatched: boolean,
): SourceStep {
  if (mode === 'force') return { kind: 'load', ancestor: null };
  if (head === applied.id) return { kind: 'current' };
  const isKnownBad = problem?.commit === head && !isRetried(problem);
  if (mode === 'poll' && (isKnownBad || isWatched)) return { kind: 'wait' };
  return { kind: 'load', ancestor: keepsHistory(spec) ? applied.id : null };
}

export function revisionNote({ id, subject }: Commit): string {
  return `commit ${shortCommit(id)}: ${subject}`;
}

/** A digest of the objects that a definition describes, regardless of their order and of where files declare them. */
export function definitionDigest({
  services,
  networks,
  secrets,
  configs,
  external,
}: StackDefinition): string {
  const digestOf = (object: unknown): string => hash('sha256', canonicalText(object));
  const lists = [services, networks, secrets, configs, external.networks, external.secrets, external.configs];
  return digestOf(lists.map((objects) => objects.map(digestOf).sort()));
}

/** Like {@link definitionDigest}, for whatever a commit's files hold. */
export function filesDigest(
  files: { readonly digest?: string } & (
    | { readonly definition: StackDefinition }
    | { readonly definition: null; readonly manifests: StackManifests }
  ),
): string {
  if (files.digest !== undefined) return files.digest;
  if (files.definition !== null) return definitionDigest(files.definition);
  const documents = files.manifests.documents.map(({ document }) => canonicalText(document));
  return hash('sha256', documents.sort().join());
}

/** Equal for revisions that differ only in what the cluster changes by itself: digests, scaled counts and restarts. */
export function deployedDigest(definition: StackDefinition): string {
  const services = definition.services.map(withoutAutoUpdates).map(({ dockerEcho: _echo, ...spec }) => ({
    ...spec,
    mode: spec.autoscale === undefined ? spec.mode : ({ kind: 'replicated', replicas: 0 } as const),
    task: { ...spec.task, forceUpdate: 0 },
  }));
  return definitionDigest({ ...definition, services });
}

/**
 * The source as the API returns it.
 * @param revisions the stack's, oldest first, if the last one differs from the applied commit; otherwise none.
 * @param drifted the services that differ from the last revision.
 */
export function describeSource(
  { spec, applied, failure, problem = failure }: FollowedSource,
  revisions: readonly Pick<StackRevision, 'number' | 'cause' | 'note'>[],
  drifted: readonly string[],
): SourceView {
  const by = revisions.findLast(({ cause }) => cause !== 'auto-update') ?? revisions.at(-1);
  const isRolledBack = by?.cause === 'rollback';
  const what = isRolledBack ? 'rolled the stack back' : 'was deployed by hand';
  const drift = [
    ...(by === undefined ? [] : [`revision ${by.number} ${what}${by.note === '' ? '' : `: ${by.note}`}`]),
    ...drifted.map((name) => `service ${name} was changed or removed by hand`),
  ];
  if (problem !== undefined)
    return {
      spec,
      applied,
      problem: { reason: problem.reason, message: problem.message, commit: problem.commit },
      state: problem === failure && isRolledBack ? 'rolled-back' : 'failed',
      drift,
    };
  return {
    spec,
    applied,
    state: isRolledBack ? 'rolled-back' : drift.length > 0 ? 'drifted' : 'synced',
    drift,
  };
}
