/** The steps from a source to the deployment of its latest commit, which stacks and projects share. */
import { Buffer } from 'node:buffer';
import { compact } from '../../../base/compact.ts';
import { type ErrorCode, failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import { ok, refuse, type Result } from '../../../base/result.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import { parseGitCredentials, parseGitUrl } from '../../../model/follow/git-names.ts';
import {
  type FollowedSource,
  ROLLOUT_TIMEOUT_MS,
  type SourceProblem,
  type SourceSpec,
} from '../../../model/follow/source.ts';
import { registryOf } from '../../../model/image-reference.ts';
import { NEW_META } from '../../../model/meta.ts';
import type { Service } from '../../../model/objects.ts';
import { containersOf } from '../../../model/pod.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { StackChanges } from '../../../model/stack/api.ts';
import { pinsDigest } from '../../../model/workload/pull-policy.ts';
import { pinServices } from '../../../registry/pin-images.ts';
import type { ResolvedImage } from '../../../registry/resolve-image.ts';
import type { FollowContext } from '../../calls/context.ts';
import type { LoadedCommit, Remote, Repositories } from '../../calls/repositories.ts';
import { required } from '../../calls/required.ts';
import { pushedImages } from '../../calls/service-specs.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import type { DeploymentRequest } from '../stacks/request.ts';
import type { StoredAttempt } from '../../../model/follow/attempt.ts';
import { servicesOfCommit } from './commit-services.ts';
import { filesDigest, revisionNote } from './core/source.ts';
import { lapseOf } from './owner.ts';
import { revisionDigest } from './source-view.ts';
import { sourceLookup } from './stack-images.ts';

/** What a deployment needs of a source, which may not be stored yet. */
export type Target = Pick<FollowedSource, 'id' | 'spec' | 'registryAuth' | 'by' | 'admin'>;

/** The errors with which the cluster refuses a plan. Any other leaves the outcome open, and is no fault of the commit. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set([
  'INVALID_ARGUMENT',
  'FAILED_PRECONDITION',
  'NOT_FOUND',
  'ALREADY_EXISTS',
  'RESOURCE_EXHAUSTED',
  'COMPOSE',
  'PERMISSION_DENIED',
]);
const MESSAGE_LENGTH_MAX = 10_000;
const LOOKUPS_MAX = 16;
const WARNINGS_MAX = 30;

export interface Prepared {
  readonly request: DeploymentRequest;
  readonly warnings: readonly string[];
  /** The services, as they were loaded. */
  readonly written: readonly ServiceSpec[];
}

/** The deployment of a commit. It pins images as `stack deploy` does, unless the planner of projects has. */
export async function prepareCommit(
  context: FollowContext,
  { id: stack, spec, registryAuth, by }: Target,
  loaded: LoadedCommit,
  signal: AbortSignal,
): Promise<Prepared> {
  const { view } = context;
  const existing = objectsOf(view, stack).services;
  const auths = new Map(Object.entries(registryAuth));
  const target = { stack, revision: null, prune: spec.prune, isFromSource: true, ...(by && { by }) } as const;
  const files = await servicesOfCommit(context, target, loaded, spec.strict);
  const warnings = [...files.warnings];
  const lookup = sourceLookup(
    context,
    { id: stack, spec, registryAuth, ...(by && { by }) },
    loaded.definition === null,
  );
  const lookups = new Semaphore(LOOKUPS_MAX);
  const resolve = async (image: string): Promise<ResolvedImage> => {
    const found = await lookups.run(signal, () => lookup.resolve(image, signal));
    if (found.ok) return found.value;
    warnings.push(
      `cannot resolve the digest of ${image}, so services that run it keep their version and others pull it by its tag: ${found.reason}`,
    );
    return { image };
  };
  const services =
    spec.project === undefined || loaded.definition === null
      ? await pinServices(
          spec.resolveImage,
          files.services,
          { existing, pushed: pushedImages(view, stack, by) },
          resolve,
        )
      : files.services;
  if (spec.resolveImage !== 'never')
    for (const image of unpinnedPulls(services, existing)) await lookup.resolve(image, signal);
  const serviceAuths = services.flatMap(({ name, task }) => {
    const auth = auths.get(registryOf(task.container.image));
    return auth === undefined || task.container.image === '' ? [] : [[name, auth] as const];
  });
  const request: DeploymentRequest = {
    ...target,
    ...files.withServices(services),
    note: revisionNote(loaded.commit),
    registryAuth: Object.fromEntries(serviceAuths),
    ...(spec.project && {
      ...loaded.target,
      retry: true,
      isLenient: true,
      atomicTimeoutMs: ROLLOUT_TIMEOUT_MS,
    }),
    ...(spec.atomicTimeoutMs === undefined ? {} : { atomicTimeoutMs: spec.atomicTimeoutMs }),
  };
  return { request, warnings, written: files.services };
}

/** The new images that nodes will pull although their policy keeps them from being pinned. */
function unpinnedPulls(services: readonly ServiceSpec[], existing: readonly Service[]): Set<string> {
  const running = new Set(existing.flatMap(({ spec }) => containersOf(spec.task).map(({ image }) => image)));
  const pulled = services
    .flatMap(({ task }) => containersOf(task))
    .filter(({ pullPolicy }) => !pinsDigest(pullPolicy) && pullPolicy !== 'never');
  return new Set(pulled.map(({ image }) => image)).difference(running);
}

/** The secret is read at every poll, so that replacing it rotates the credentials. */
export function remoteOf(view: StateView, spec: SourceSpec): Result<Remote, SourceProblem> {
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

/** The remote of a stored source, if whoever set it still has the right. */
export function admittedRemote(
  { view, nowMs }: FollowContext,
  source: FollowedSource,
): Result<Remote, SourceProblem> {
  const lapse = lapseOf(view, source, nowMs());
  return lapse === null
    ? remoteOf(view, source.spec)
    : refuse({ reason: 'Refused', message: lapse, commit: '' });
}

export function repositoriesOf({ repositories }: FollowContext): Repositories {
  if (repositories === undefined) throw failedPrecondition('this manager cannot read git repositories');
  return repositories;
}

export function isRefusal(error: unknown): error is SwarmdError {
  return error instanceof SwarmdError && REFUSALS.has(error.code);
}

export function problemOf(reason: SourceProblem['reason'], message: string, commit: string): SourceProblem {
  return { reason, message: message.slice(0, MESSAGE_LENGTH_MAX).toWellFormed(), commit };
}

/** What a source that is set again keeps of the former one, with its new settings. */
export function settingsOf(
  view: StateView,
  { id, spec, registryAuth, by, admin }: Target,
): Omit<FollowedSource, 'applied' | 'digests'> {
  const hookSecret = view.get('source', id)?.hookSecret;
  return { id, meta: NEW_META, spec, registryAuth, ...compact({ by, admin, hookSecret }) };
}

/** The source after the commit became `revision`. */
export function appliedSource(
  { view, nowMs }: FollowContext,
  target: Target,
  loaded: LoadedCommit,
  warnings: readonly string[],
  revision = view.get('stack', target.id)?.revision ?? 0,
): FollowedSource {
  return {
    ...settingsOf(view, target),
    applied: { ...loaded.commit, at: nowMs(), revision, warnings: warnings.slice(0, WARNINGS_MAX) },
    digests: { files: filesDigest(loaded), revision: revisionDigest(view, target.id, revision) },
  };
}

/** The attempt once its commit has made `changes`, which are null if there was nothing to deploy. */
export function appliedAttempt(
  { view, nowMs }: FollowContext,
  attempt: StoredAttempt,
  changes: StackChanges | null,
): StoredAttempt {
  const touched =
    changes?.changes.filter(({ action, restarts = [] }) => action !== 'keep' || restarts.length > 0) ?? [];
  const { revision = 0, atomic } = view.get('stack', attempt.stack) ?? {};
  if (touched.length === 0) {
    const isKept = changes !== null && clusterSupports(view, 'followedValues');
    return { ...attempt, state: 'unchanged', endedAt: nowMs(), ...(isKept && { keptRevision: revision }) };
  }
  const changed = touched.flatMap(({ kind, action, name }) =>
    kind === 'service' && action !== 'remove' ? name : [],
  );
  const applied = { ...attempt, appliedAt: nowMs(), revision, changed };
  return atomic?.revision === revision && atomic.state === 'watching'
    ? { ...applied, state: 'deploying' }
    : { ...applied, state: 'deployed', endedAt: nowMs() };
}
