/**
 * The API calls and polls of followed repositories. They deploy a stack's commit themselves. A project's commit may
 * build for minutes, so they only store an attempt, which `AttemptRunner` carries out.
 * Invariants:
 * - git, the loader and registries are awaited without a lock. The source is read again under the lock, so a stack that
 *   was removed or unfollowed meanwhile is not deployed.
 * - A commit that fails changes nothing but the source's `problem`.
 * - The commits of a source have the rights of the caller who set it, for as long as `owner.ts` allows.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { LEVEL_0_4, LEVEL_0_5 } from '../../../base/feature-level.ts';
import { ok, refuse, type Result } from '../../../base/result.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import type { SourceResult } from '../../../model/follow/api.ts';
import { isOpen, type StoredAttempt } from '../../../model/follow/attempt.ts';
import { parseGitUrl } from '../../../model/follow/git-names.ts';
import {
  type Commit,
  type FollowedSource,
  newerSetting,
  problemText,
  type SourceProblem,
  type SourceSpec,
} from '../../../model/follow/source.ts';
import { hasPriority } from '../../../model/placement/priority.ts';
import type { StackChanges } from '../../../model/stack/api.ts';
import { STACK_NAME, STACK_NAME_RULE } from '../../../model/stack/definition.ts';
import { parseSourceSpec } from '../../../model/validation/source.ts';
import { admitSource, admitSync, delegationOf } from '../../admission/confinement.ts';
import { commit, commitLatest } from '../../calls/commit.ts';
import type { FollowContext } from '../../calls/context.ts';
import { isEmptyAuth } from '../../calls/credentials.ts';
import type { LoadedCommit } from '../../calls/repositories.ts';
import { required } from '../../calls/required.ts';
import {
  attemptsOf,
  forgetSource,
  newAttempt,
  putAttempt,
  putProblem,
  putSource,
} from '../../records/stacks/attempts.ts';
import { revisionsOf } from '../../records/stacks/revisions.ts';
import type { Action } from '../../state/actions.ts';
import { clusterLevel, clusterSupports, requireLevel } from '../../state/feature-levels.ts';
import { stackInventory } from '../stacks/inventory.ts';
import { deploy, forecastStack, parseTarget, planStack } from '../stacks/methods.ts';
import {
  admittedRemote,
  appliedAttempt,
  appliedSource,
  isRefusal,
  prepareCommit,
  problemOf,
  remoteOf,
  repositoriesOf,
  settingsOf,
  type Target,
} from './commit-request.ts';
import { pullCommit } from './stack-images.ts';
import { failed, isPreparing, needsAttempt, preparationProblem } from './core/attempts.ts';
import { counted, filesDigest, nextStep, revisionNote, type SyncMode } from './core/source.ts';
import { expiryWarnings, recordOwner } from './owner.ts';
import { loadSource } from './project.ts';
import { findSource } from './source-view.ts';
import { isTakeover, takeoverWarnings } from './takeover.ts';
import { nextValues, requireNoValues, requireOwnValues, valueActions, valuesVersion } from './values.ts';

/** Tries of a sync that other syncs keep overtaking. */
const TRIES_MAX = 3;

export async function followSource(
  context: FollowContext,
  { stack, spec: given, registryAuth = {}, values: change, dryRun }: ApiParams<'source.follow'>,
  signal: AbortSignal,
): Promise<ApiResult<'source.follow'>> {
  const { view } = context;
  const spec = required(parseSourceSpec(given));
  if (!Object.values(registryAuth).every((auth) => typeof auth === 'string'))
    throw invalidArgument('parameter registryAuth of source.follow must map registries to strings');
  const auths = Object.entries(registryAuth).filter(([, auth]) => !isEmptyAuth(auth));
  admitSource(view, context.caller, stack, spec);
  const former = view.get('source', stack);
  const inherits = context.caller.role === 'admin' || former?.by !== undefined;
  const target = {
    id: stack,
    spec,
    ...delegationOf(context.caller),
    registryAuth: { ...(inherits ? former?.registryAuth : {}), ...Object.fromEntries(auths) },
  };
  if (!STACK_NAME.test(stack)) throw invalidArgument(`invalid stack name: ${STACK_NAME_RULE}`);
  const newer = newerSetting(spec);
  if (newer !== null) requireLevel(view, LEVEL_0_5, newer);
  if (spec.project !== undefined) requireLevel(view, LEVEL_0_4, 'following a project');
  else if (change !== undefined) throw invalidArgument('only a project has values; use swarmd up --follow');
  else requireNoValues(view, stack);
  requireOwnValues(view, stack, spec);
  const values = nextValues(view, stack, target.by, change);
  const remote = orThrow(remoteOf(view, spec));
  // This names a missing branch more plainly than a fetch does.
  const head = orThrow(await repositoriesOf(context).head(remote, signal));
  const isQueued = spec.project !== undefined && !dryRun;
  const load = (): ReturnType<typeof loadSource> =>
    loadSource(context, target, remote, { ancestor: null, dryRun: dryRun || isQueued, values }, signal);
  if (isQueued) {
    // A mistyped service must not replace settings that work. Invalid files may only lack a value, which can follow.
    const trial = spec.project.services && (await load());
    if (trial?.ok === false && trial.reason.reason === 'Refused') orThrow(trial);
    return await followProject(context, target, head, change, signal);
  }
  const loaded = orThrow(await load());
  const { request, warnings, written } = await prepareCommit(context, target, loaded, signal);
  const result = (changes: StackChanges): ApiResult<'source.follow'> => ({
    commit: loaded.commit,
    changes: { ...changes, warnings: [...transportWarnings(spec), ...warnings, ...changes.warnings] },
    images: [...new Set([...written.map(({ task }) => task.container.image), ...(loaded.baseImages ?? [])])],
  });
  if (dryRun) {
    const plan = await planStack(context, request);
    const refusals = await takeoverWarnings(view, target, loaded, (query) =>
      stackInventory(context, query, signal),
    );
    const { valueWarnings = [] } = loaded;
    const planned = result({ ...plan, warnings: [...plan.warnings, ...refusals, ...valueWarnings] });
    const specs = [...written, ...Array.from(view.all('service'), (one) => one.spec)];
    return specs.some(hasPriority)
      ? { ...planned, forecast: await forecastStack(context, request) }
      : planned;
  }
  return await context.withLocks('all', async () => {
    const changes = await deploy(context, parseTarget(request), null, signal);
    const { owner, actions, notices } = recordOwner(context, target);
    const owned = { ...target, ...owner };
    // A client that goes away now must not leave the stack deployed but not followed.
    await commit(
      context,
      [
        putSource(view, appliedSource(context, owned, loaded, [...warnings, ...changes.warnings])),
        ...recordAttempt(context, stack, loaded.commit, (one) => appliedAttempt(context, one, changes)),
        ...actions,
      ],
      new AbortController().signal,
    );
    return result({
      ...changes,
      warnings: [...changes.warnings, ...notices, ...expiryWarnings(view, owned, context.nowMs())],
    });
  });
}

/** Stores the source, its values and its first attempt together. */
async function followProject(
  context: FollowContext,
  target: Target,
  head: string,
  change: unknown,
  signal: AbortSignal,
): Promise<ApiResult<'source.follow'>> {
  const { view } = context;
  const { id: stack, by, spec } = target;
  const latest = { id: head, subject: '' };
  let notices: readonly string[] = [];
  const build = (): Action[] => {
    const {
      applied = { id: '', subject: '', at: context.nowMs(), revision: 0, warnings: [] },
      digests = { files: '', revision: '' },
      failure,
    } = view.get('source', stack) ?? {};
    const recorded = recordOwner(context, target);
    notices = recorded.notices;
    const stored = valueActions(context, target, nextValues(view, stack, by, change));
    const values = stored.find((one) => one.kind === 'create')?.object.id ?? valuesVersion(view, stack);
    return [
      putSource(view, {
        ...settingsOf(view, target),
        ...recorded.owner,
        applied,
        digests,
        forcedCommit: head,
        ...(failure && { failure }),
        ...(isTakeover(view, target) && { isTakeover: true }),
      }),
      ...stored,
      ...recorded.actions,
      ...recordAttempt(context, stack, latest, (one) => ({ ...one, values })),
    ];
  };
  return await context.withLocks('all', async () => {
    await commitLatest(context, build, signal);
    const revision = view.get('stack', stack)?.revision ?? 0;
    const warnings = [
      ...transportWarnings(spec),
      ...notices,
      ...expiryWarnings(view, findSource(view, stack), context.nowMs()),
    ];
    return {
      commit: latest,
      changes: { stack, revision, digest: '', changes: [], warnings },
      images: [],
      attempt: attemptsOf(view, stack).at(-1)?.number ?? 0,
    };
  });
}

/** Adds a record, which ends the attempt that is preparing. */
export function recordAttempt(
  { view, nowMs }: FollowContext,
  stack: string,
  of: Commit,
  amend: (attempt: StoredAttempt) => StoredAttempt,
): Action[] {
  if (!clusterSupports(view, 'followedProjects')) return [];
  const ended = attemptsOf(view, stack)
    .filter(isPreparing)
    .map((one): StoredAttempt => ({ ...one, state: 'superseded', endedAt: nowMs() }));
  return [...ended, amend(newAttempt(view, stack, of, nowMs()))].flatMap((one) => putAttempt(view, one));
}

export async function syncSourceNow(
  context: FollowContext,
  { stack, force, detach = false }: ApiParams<'source.sync'>,
  signal: AbortSignal,
): Promise<SourceResult> {
  const { view, following } = context;
  let mode: SyncMode = force ? 'force' : 'sync';
  for (let tries = 0; tries < TRIES_MAX; tries++) {
    const source = findSource(view, stack);
    admitSync(context.caller, source, force);
    const outcome = await syncSource(context, source, mode, signal);
    if (outcome === null) continue;
    const result = orThrow(outcome);
    if (result.attempt === undefined || detach || following === undefined) return result;
    const id = `${stack}/${result.attempt}`;
    const changes = await following.changesOf(id, signal);
    const attempt = view.get('attempt', id);
    if (attempt?.problem !== undefined) return orThrow(refuse(attempt.problem));
    if (attempt !== undefined && attempt.state !== 'superseded' && !isPreparing(attempt))
      return { commit: attempt.commit, changes };
    mode = 'sync';
  }
  throw new SwarmdError('CONFLICT', `the source of stack ${stack} keeps changing; try again`);
}

export async function unfollowSource(
  context: FollowContext,
  { stack }: ApiParams<'source.remove'>,
  signal: AbortSignal,
): Promise<null> {
  const { view } = context;
  findSource(view, stack);
  await commit(context, forgetSource(view, stack), signal);
  return null;
}

/** Null if the source changed meanwhile. */
type Outcome = Result<SourceResult, SourceProblem> | null;

/** Runs `write` under a lock, unless the source has changed. */
function ifCurrent(
  { view, withLocks }: FollowContext,
  { id, meta }: FollowedSource,
  write: () => Promise<Outcome>,
  claims: 'all' | string[] = [`source ${id}`],
): Promise<Outcome> {
  return withLocks(claims, async () =>
    view.get('source', id)?.meta.version === meta.version ? await write() : null,
  );
}

/** Polls the repository, deploys a new commit or begins to, and records the outcome. */
export async function syncSource(
  context: FollowContext,
  source: FollowedSource,
  mode: SyncMode,
  signal: AbortSignal,
): Promise<Outcome> {
  const { view } = context;
  const { problem: _over, ...healthy } = source;
  const unchanged = ok({ commit: { id: source.applied.id, subject: source.applied.subject }, changes: null });
  const record = async (
    next: FollowedSource,
    outcome: Outcome,
    attempt = (): Action[] => [],
  ): Promise<Outcome> =>
    deepEqual(next, source)
      ? outcome
      : await ifCurrent(context, source, () =>
          commit(context, [putSource(view, next), ...attempt()], signal).then(() => outcome),
        );
  const fail = (problem: SourceProblem, subject = ''): Promise<Outcome> =>
    record(
      { ...source, problem: counted(problem, source.problem, mode, clusterLevel(view)) },
      refuse(problem),
      () =>
        problem.commit === '' || problem.commit === source.problem?.commit
          ? []
          : recordAttempt(context, source.id, { id: problem.commit, subject }, (one) =>
              failed(one, problem, context.nowMs()),
            ),
    );

  const remote = admittedRemote(context, source);
  if (!remote.ok) return await fail(remote.reason);
  const known = attemptsOf(view, source.id).at(-1)?.commit.id;
  const head = await repositoriesOf(context).head(remote.value, signal);
  if (!head.ok) return await fail(head.reason);
  if (source.spec.project !== undefined) {
    // A build that has fetched meanwhile may have a newer commit than `head`.
    const isStale = attemptsOf(view, source.id).at(-1)?.commit.id !== known;
    return isStale ? null : await syncProject(context, source, head.value, mode, signal);
  }
  const step = nextStep(source, head.value, mode, view.get('stack', source.id)?.atomic?.state === 'watching');
  if (step.kind === 'current') return await record(healthy, unchanged);
  if (step.kind === 'wait') return unchanged;
  const applied = mode === 'force' ? {} : { appliedDigest: source.digests.files };
  const load = await loadSource(
    context,
    source,
    remote.value,
    { ancestor: step.ancestor, ...applied },
    signal,
  );
  if (!load.ok) return await fail({ ...load.reason, commit: load.reason.commit || head.value });
  const loaded = load.value;
  const attempt = (changes: StackChanges | null): Action[] =>
    recordAttempt(context, source.id, loaded.commit, (one) => appliedAttempt(context, one, changes));
  const passed = mode === 'force' ? null : withoutDeployment(context, healthy, loaded);
  if (passed !== null)
    return await record(passed, ok({ commit: loaded.commit, changes: null }), () => attempt(null));
  try {
    const { request, warnings } = await prepareCommit(context, source, loaded, signal);
    await pullCommit(context, source, request, signal);
    const apply = async (): Promise<Outcome> => {
      // Its follower may have been revoked during the fetch.
      const admitted = admittedRemote(context, source);
      if (!admitted.ok) return admitted;
      const changes = await deploy(context, parseTarget(request), null, signal);
      const all = [...warnings, ...changes.warnings];
      await commit(
        context,
        [putSource(view, appliedSource(context, source, loaded, all)), ...attempt(changes)],
        signal,
      );
      return ok({ commit: loaded.commit, changes: { ...changes, warnings: all } });
    };
    return await ifCurrent(context, source, apply, 'all');
  } catch (error) {
    // In a sync it may be the caller who is denied, which is no fault of the commit.
    if (!isRefusal(error) || (mode !== 'poll' && error.code === 'PERMISSION_DENIED')) throw error;
    return await fail(problemOf('Refused', error.message, loaded.commit.id), loaded.commit.subject);
  }
}

async function syncProject(
  context: FollowContext,
  source: FollowedSource,
  head: string,
  mode: SyncMode,
  signal: AbortSignal,
): Promise<Outcome> {
  const { view } = context;
  const { problem: _over, ...healthy } = source;
  let isBegun = false;
  const build = (): Action[] => {
    const [attempts, values] = [attemptsOf(view, source.id), valuesVersion(view, source.id)];
    const latest = attempts.at(-1);
    isBegun = needsAttempt(source, attempts, { head, values, mode }, context.nowMs());
    if (!isBegun)
      return source.problem?.commit === ''
        ? putProblem(view, source, latest && preparationProblem(latest))
        : [];
    // Another try of values that failed must not bring back the commit that was undone.
    const again = mode !== 'force' &&
      latest?.undone === head &&
      latest.values === values && { commit: latest.commit, undone: head };
    return [
      putSource(view, mode === 'force' ? { ...healthy, forcedCommit: head } : healthy),
      ...recordAttempt(context, source.id, { id: head, subject: '' }, (one) => ({
        ...one,
        values,
        ...again,
      })),
    ];
  };
  const outcome = (): Outcome => {
    const latest = attemptsOf(view, source.id).at(-1);
    if (latest === undefined) return null;
    return ok({
      commit: latest.commit,
      changes: null,
      ...((isBegun || isOpen(latest)) && { attempt: latest.number }),
    });
  };
  // Most polls find nothing, and must not hold up other writers.
  if (build().length === 0) return outcome();
  return await ifCurrent(context, source, () => commitLatest(context, build, signal).then(outcome));
}

/** The source at a commit that must not be deployed; null if it must. */
function withoutDeployment(
  context: FollowContext,
  source: FollowedSource,
  loaded: LoadedCommit,
): FollowedSource | null {
  // Deploying the same files again would pin newer images, and undo a rollback of them.
  if (filesDigest(loaded) === source.digests.files)
    return {
      ...source,
      applied: {
        ...source.applied,
        ...loaded.commit,
        at: context.nowMs(),
        warnings:
          loaded.definition === null || loaded.digest !== undefined
            ? source.applied.warnings
            : loaded.warnings,
      },
    };
  // A leader that was lost may have deployed it without recording that.
  const made = revisionsOf(context.view, source.id).findLast(
    ({ number, note }) => number > source.applied.revision && note === revisionNote(loaded.commit),
  );
  return made === undefined ? null : appliedSource(context, source, loaded, loaded.warnings, made.number);
}

function transportWarnings({ url }: SourceSpec): string[] {
  const { protocol, host } = required(parseGitUrl(url));
  if (
    (protocol !== 'http' && protocol !== 'git') ||
    /^(?:localhost|127(?:\.\d+){3}|\[::1\])(?::\d+)?$/.test(host)
  )
    return [];
  return [
    `${protocol}:// is not encrypted: whoever can intercept it can read any credentials and deploy to this cluster; use https or ssh`,
  ];
}

/** Never UNAVAILABLE, which means to callers that the leader was lost. */
export function orThrow<T>(result: Result<T, SourceProblem>): T {
  if (result.ok) return result.value;
  const { reason, commit: id } = result.reason;
  const code =
    reason === 'InvalidFiles' || reason === 'BuildFailed'
      ? 'COMPOSE'
      : reason === 'TooLarge'
        ? 'RESOURCE_EXHAUSTED'
        : 'FAILED_PRECONDITION';
  throw new SwarmdError(code, problemText(result.reason), { details: { reason, commit: id } });
}
