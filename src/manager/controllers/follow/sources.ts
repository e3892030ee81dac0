/**
 * Deploys the commits of followed repositories, for API calls and for the leader's polls.
 * Invariants:
 * - git, the loader and registries are awaited without a lock. The source is read again under the lock, so a stack that
 *   was removed or unfollowed meanwhile is not deployed.
 * - A commit that fails changes nothing but the source's `problem`.
 * - The commits of a source that a non-admin set have that caller's rights, for as long as its identity is valid.
 */
import { Buffer } from 'node:buffer';
import { deepEqual } from '../../../base/deep-equal.ts';
import { type ErrorCode, failedPrecondition, invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { ok, refuse, type Result } from '../../../base/result.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import type { SourceResult } from '../../../model/follow/api.ts';
import { parseGitCredentials, parseGitUrl } from '../../../model/follow/git-names.ts';
import {
  type FollowedSource,
  problemText,
  type SourceProblem,
  type SourceSpec,
} from '../../../model/follow/source.ts';
import type { ServiceId } from '../../../model/ids.ts';
import { registryOf } from '../../../model/image-reference.ts';
import { NEW_META } from '../../../model/meta.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { StackChanges } from '../../../model/stack/api.ts';
import { parseSourceSpec } from '../../../model/validation/source.ts';
import { hasPriority } from '../../../model/placement/priority.ts';
import { pinServices } from '../../../registry/pin-images.ts';
import { admitSource, admitSync, delegationOf, lapseOf } from '../../admission/confinement.ts';
import { commit } from '../../calls/commit.ts';
import type { FollowContext } from '../../calls/context.ts';
import { isEmptyAuth } from '../../calls/credentials.ts';
import type { DeploymentRequest } from '../stacks/deployment.ts';
import { deploy, forecastStack, parseTarget, planStack } from '../stacks/methods.ts';
import { revisionsOf } from '../../records/stacks/revisions.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import { clusterLevel } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import { storedAuth } from './core/auto-update.ts';
import { filesDigest, nextStep, revisionNote, type SyncMode } from './core/source.ts';
import { isProject } from './project.ts';
import { servicesOfCommit } from './commit-services.ts';
import { lookUpImage } from './image-lookup.ts';
import type { LoadedCommit, Remote, Repositories } from '../../calls/repositories.ts';
import { revisionDigest } from './source-view.ts';
import { required } from '../../calls/required.ts';

/** What a deployment needs of a source, which may not be stored yet. */
type Target = Pick<FollowedSource, 'id' | 'spec' | 'registryAuth' | 'by'>;

/** The errors with which the cluster refuses a plan. Any other leaves the outcome open, and is no fault of the commit. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set([
  'INVALID_ARGUMENT',
  'FAILED_PRECONDITION',
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'RESOURCE_EXHAUSTED',
  'COMPOSE',
]);
const MESSAGE_LENGTH_MAX = 10_000;
const LOOKUPS_MAX = 16;
const WARNINGS_MAX = 30;
/** Attempts of a sync that other syncs keep overtaking. */
const ATTEMPTS_MAX = 3;

export async function followSource(
  context: FollowContext,
  { stack, spec: given, registryAuth = {}, dryRun }: ApiParams<'source.follow'>,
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
  const remote = orThrow(remoteOf(view, spec));
  // This names a missing branch more plainly than a fetch does.
  orThrow(await repositoriesOf(context).head(remote, signal));
  const loaded = orThrow(
    await repositoriesOf(context).load(
      { ...remote, isProject: isProject(view, stack), level: clusterLevel(view) },
      stack,
      null,
      signal,
    ),
  );
  const { request, warnings, written } = await prepare(context, target, loaded, signal);
  const result = (changes: StackChanges): ApiResult<'source.follow'> => ({
    commit: loaded.commit,
    changes: { ...changes, warnings: [...transportWarnings(spec), ...warnings, ...changes.warnings] },
    images: [...new Set(written.map(({ task }) => task.container.image))],
  });
  if (dryRun) {
    const planned = result(await planStack(context, request));
    const specs = [...written, ...Array.from(view.all('service'), (one) => one.spec)];
    return specs.some(hasPriority)
      ? { ...planned, forecast: await forecastStack(context, request) }
      : planned;
  }
  return await context.withLocks('all', async () => {
    const changes = await deploy(context, parseTarget(request), null, signal);
    // A client that goes away now must not leave the stack deployed but not followed.
    await store(
      context,
      appliedSource(context, target, loaded, [...warnings, ...changes.warnings]),
      new AbortController().signal,
    );
    return result(changes);
  });
}

export async function syncSourceNow(
  context: FollowContext,
  { stack, force }: ApiParams<'source.sync'>,
  signal: AbortSignal,
): Promise<SourceResult> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const source = findSource(context.view, stack);
    admitSync(context.caller, source, force);
    const outcome = await syncSource(context, source, force ? 'force' : 'sync', signal);
    if (outcome !== null) return orThrow(outcome);
  }
  throw new SwarmdError('CONFLICT', `the source of stack ${stack} keeps changing; try again`);
}

export async function unfollowSource(
  context: FollowContext,
  { stack }: ApiParams<'source.remove'>,
  signal: AbortSignal,
): Promise<null> {
  findSource(context.view, stack);
  await commit(context, [{ kind: 'delete', table: 'source', id: stack, expect: null }], signal);
  return null;
}

function findSource(view: StateView, stack: string): FollowedSource {
  const source = view.get('source', stack);
  if (source !== undefined) return source;
  throw new SwarmdError(
    'NOT_FOUND',
    `stack ${stack} follows no repository; to start: swarmd stack deploy --follow URL ${stack}`,
  );
}

/** Polls the repository, deploys a new commit and records the outcome. Null if the source changed meanwhile. */
export async function syncSource(
  context: FollowContext,
  source: FollowedSource,
  mode: SyncMode,
  signal: AbortSignal,
): Promise<Result<SourceResult, SourceProblem> | null> {
  const { view } = context;
  const { problem: _over, ...healthy } = source;
  const unchanged = ok({ commit: { id: source.applied.id, subject: source.applied.subject }, changes: null });
  const locked = <T>(claims: 'all' | string[], write: () => Promise<T>): Promise<T | null> =>
    context.withLocks(claims, async () =>
      view.get('source', source.id)?.meta.version === source.meta.version ? await write() : null,
    );
  const record = async <T>(next: FollowedSource, result: T): Promise<T | null> =>
    deepEqual(next, source)
      ? result
      : await locked([`source ${source.id}`], () => store(context, next, signal).then(() => result));
  const fail = (problem: SourceProblem): Promise<Result<never, SourceProblem> | null> =>
    record({ ...source, problem }, refuse(problem));

  const lapse = lapseOf(view, source, context.nowMs());
  if (lapse !== null) return await fail({ reason: 'Refused', message: lapse, commit: '' });
  const remote = remoteOf(view, source.spec);
  if (!remote.ok) return await fail(remote.reason);
  const head = await repositoriesOf(context).head(remote.value, signal);
  if (!head.ok) return await fail(head.reason);
  const step = nextStep(source, head.value, mode, view.get('stack', source.id)?.atomic?.state === 'watching');
  if (step.kind === 'current') return await record(healthy, unchanged);
  if (step.kind === 'wait') return unchanged;
  const load = await repositoriesOf(context).load(
    { ...remote.value, isProject: isProject(view, source.id), level: clusterLevel(view) },
    source.id,
    step.ancestor,
    signal,
  );
  if (!load.ok) return await fail({ ...load.reason, commit: load.reason.commit || head.value });
  const loaded = load.value;
  const passed = mode === 'force' ? null : withoutDeployment(context, healthy, loaded);
  if (passed !== null) return await record(passed, ok({ commit: loaded.commit, changes: null }));
  try {
    const { request, warnings } = await prepare(context, source, loaded, signal);
    return await locked('all', async () => {
      const changes = await deploy(context, parseTarget(request), null, signal);
      const all = [...warnings, ...changes.warnings];
      await store(context, appliedSource(context, source, loaded, all), signal);
      return ok({ commit: loaded.commit, changes: { ...changes, warnings: all } });
    });
  } catch (error) {
    if (!(error instanceof SwarmdError)) throw error;
    // In a sync it may be the caller who is denied, which is no fault of the commit.
    const isDenied = mode === 'poll' && error.code === 'PERMISSION_DENIED';
    if (!isDenied && !REFUSALS.has(error.code)) throw error;
    return await fail({
      reason: 'Refused',
      message: error.message.slice(0, MESSAGE_LENGTH_MAX),
      commit: loaded.commit.id,
    });
  }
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
        warnings: loaded.definition === null ? source.applied.warnings : loaded.warnings,
      },
    };
  // A leader that was lost may have deployed it without recording that.
  const made = revisionsOf(context.view, source.id).findLast(
    ({ number, note }) => number > source.applied.revision && note === revisionNote(loaded.commit),
  );
  return made === undefined ? null : appliedSource(context, source, loaded, loaded.warnings, made.number);
}

/** The source after the commit became `revision`. */
function appliedSource(
  { view, nowMs }: FollowContext,
  { id, spec, registryAuth, by }: Target,
  loaded: LoadedCommit,
  warnings: readonly string[],
  revision = view.get('stack', id)?.revision ?? 0,
): FollowedSource {
  return {
    id,
    meta: NEW_META,
    spec,
    ...(by === undefined ? {} : { by }),
    registryAuth,
    applied: { ...loaded.commit, at: nowMs(), revision, warnings: warnings.slice(0, WARNINGS_MAX) },
    digests: { files: filesDigest(loaded), revision: revisionDigest(view, id, revision) },
  };
}

async function store(context: FollowContext, source: FollowedSource, signal: AbortSignal): Promise<void> {
  const meta = context.view.get('source', source.id)?.meta;
  const action =
    meta === undefined
      ? ({ kind: 'create', table: 'source', object: source } as const)
      : ({ kind: 'update', table: 'source', object: { ...source, meta }, expect: meta.version } as const);
  await commit(context, [action], signal);
}

interface Prepared {
  readonly request: DeploymentRequest;
  readonly warnings: readonly string[];
  /** The services, with their images as the files name them. */
  readonly written: readonly ServiceSpec[];
}

/** The deployment of a commit, with its images pinned as `stack deploy` pins them. */
async function prepare(
  context: FollowContext,
  { id: stack, spec, registryAuth, by }: Target,
  loaded: LoadedCommit,
  signal: AbortSignal,
): Promise<Prepared> {
  const { view } = context;
  const existing = objectsOf(view, stack).services;
  const auths = new Map(Object.entries(registryAuth));
  const holdersByRegistry = new Map<string, ServiceId[]>();
  for (const { id } of existing)
    for (const registry of Object.keys(view.get('credential', id)?.auths ?? {}))
      holdersByRegistry.getOrInsert(registry, []).push(id);
  const target = { stack, revision: null, prune: spec.prune, isFromSource: true, ...(by && { by }) } as const;
  const files = await servicesOfCommit(context, target, loaded, spec.strict, signal);
  const warnings = [...files.warnings];
  const lookups = new Semaphore(LOOKUPS_MAX);
  const services = await pinServices(
    spec.resolveImage,
    files.services,
    { existing, pushed: [...view.all('image')] },
    async (image) => {
      if (image === '') return { image };
      const holders = holdersByRegistry.get(registryOf(image)) ?? [];
      const auth =
        auths.get(registryOf(image)) ??
        (holders[0] === undefined ? null : storedAuth(view, holders[0], image));
      const found = await lookups.run(signal, () =>
        lookUpImage(context, { image, registryAuth: auth, keepsLocal: true }, holders, signal),
      );
      if (found.ok) return found.value;
      if (!image.includes('@'))
        warnings.push(
          `cannot resolve the digest of ${image}, so services that run it keep their version and others pull it by its tag: ${found.reason}`,
        );
      return { image };
    },
  );
  const serviceAuths = services.flatMap(({ name, task }) => {
    const auth = auths.get(registryOf(task.container.image));
    return auth === undefined || task.container.image === '' ? [] : [[name, auth] as const];
  });
  const request: DeploymentRequest = {
    ...target,
    ...files.withServices(services),
    note: revisionNote(loaded.commit),
    registryAuth: Object.fromEntries(serviceAuths),
    ...(spec.atomicTimeoutMs === undefined ? {} : { atomicTimeoutMs: spec.atomicTimeoutMs }),
  };
  return { request, warnings, written: files.services };
}

/** The secret is read at every poll, so that replacing it rotates the credentials. */
function remoteOf(view: StateView, spec: SourceSpec): Result<Remote, SourceProblem> {
  if (spec.credentials === '') return ok({ spec, credentials: null });
  const secret = view.byName('secret', spec.credentials);
  const credentials =
    secret === undefined
      ? refuse('does not exist')
      : parseGitCredentials(
          required(parseGitUrl(spec.url)).protocol,
          Buffer.from(secret.spec.data, 'base64').toString('utf8'),
        );
  if (credentials.ok) return ok({ spec, credentials: credentials.value });
  return refuse({
    reason: 'FetchFailed',
    message: `secret ${spec.credentials}, the credentials for git, ${credentials.reason}`,
    commit: '',
  });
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

function repositoriesOf({ repositories }: FollowContext): Repositories {
  if (repositories === undefined) throw failedPrecondition('this manager cannot read git repositories');
  return repositories;
}

/** Never UNAVAILABLE, which means to callers that the leader was lost. */
function orThrow<T>(result: Result<T, SourceProblem>): T {
  if (result.ok) return result.value;
  const { reason, commit: id } = result.reason;
  const code =
    reason === 'InvalidFiles'
      ? 'COMPOSE'
      : reason === 'TooLarge'
        ? 'RESOURCE_EXHAUSTED'
        : 'FAILED_PRECONDITION';
  throw new SwarmdError(code, problemText(result.reason), { details: { reason, commit: id } });
}
