/**
 * Looks up the images of a stack with its logins, and finds those that no node could get (ADR 176).
 * Invariant: an image that the stack runs, or that a node may have or reach, never holds up a deployment.
 */
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { ok, refuse, type Result } from '../../../base/result.ts';
import { type Caller, isInScope, LOCAL_ADMIN } from '../../../model/access/caller.ts';
import { isPermitted } from '../../../model/access/permissions.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import type { FollowedSource, SourceProblem } from '../../../model/follow/source.ts';
import type { NodeId } from '../../../model/ids.ts';
import { imageReferenceProblem, registryOf, withoutDigest } from '../../../model/image-reference.ts';
import type { PullFailure } from '../../../model/images/pull.ts';
import { CLUSTER_IMAGE_PREFIX } from '../../../model/images/reference.ts';
import { isNodeUp, STACK_IMAGE_LABEL } from '../../../model/objects.ts';
import { containersOf } from '../../../model/pod.ts';
import type { ResolvedImage } from '../../../registry/resolve-image.ts';
import type { FollowContext } from '../../calls/context.ts';
import { isEmptyAuth } from '../../calls/credentials.ts';
import { loginHolders, loginsOf } from '../../calls/stack-logins.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { DeploymentRequest } from '../stacks/request.ts';
import { stackInventory } from '../stacks/inventory.ts';
import { pullStack } from '../stacks/methods.ts';
import { lookupNodes, storedAuth } from './core/auto-update.ts';
import { askNode, askRegistry, type ImageQuery, type LookupFailure, lookUpImage } from './image-lookup.ts';

interface StackQuery extends ImageQuery {
  readonly stack: string;
  /** Whose rights decide which of the stack's logins it may use, if `registryAuth` is null. */
  readonly by: Caller | undefined;
}

/** A larger cluster is not asked in full, so one of its nodes may always reach the image. */
const LOOKUP_NODES_MAX = 32;

interface StackFailure extends LookupFailure {
  readonly hadLogin: boolean;
  /** Whether another node may get the image, through its own network, mirror or credential helper. */
  isInReach(): Promise<boolean>;
}

async function lookUpForStack(
  context: FollowContext,
  { stack, by, ...query }: StackQuery,
  signal: AbortSignal,
): Promise<Result<ResolvedImage, StackFailure>> {
  const { view } = context;
  const holders = loginHolders(view, stack, by).filter(
    ({ id }) => storedAuth(view, id, query.image) !== null,
  );
  const registryAuth = query.registryAuth ?? loginsOf(view, holders).get(registryOf(query.image)) ?? null;
  const ids = holders.map(({ id }) => id);
  const found = await askRegistry(context, { ...query, registryAuth }, ids, signal);
  if (found.ok) return found;
  const isInReach = async (): Promise<boolean> => {
    const connected = (hasLogin: boolean): NodeId[] =>
      lookupNodes(view, ids, hasLogin).filter((id) => context.connectionOf(id) !== null);
    const trusted = connected(registryAuth !== null);
    const others = connected(false).filter((id) => id !== trusted[0]);
    if (others.length > LOOKUP_NODES_MAX) return true;
    const reaches = async (id: NodeId): Promise<boolean> => {
      const login = trusted.includes(id) ? registryAuth : null;
      const answer = await askNode(context, id, { ...query, registryAuth: login }, signal);
      // Only this node has got through to the registry, and it will have the login once it runs the service.
      const lacksOnlyLogin = login !== registryAuth && found.reason.kind === 'unreachable';
      return answer.ok || (lacksOnlyLogin && answer.reason.kind === 'denied');
    };
    return (await Promise.all(others.map(reaches))).includes(true);
  };
  return refuse({ ...found.reason, hadLogin: registryAuth !== null, isInReach });
}

/** Whether the stack's nodes may have or get the image, although its lookup has failed. */
async function isAtHand(
  context: FollowContext,
  stack: string,
  image: string,
  failure: StackFailure,
  signal: AbortSignal,
): Promise<boolean> {
  const { view } = context;
  const isRun = objectsOf(view, stack).services.some(
    ({ spec }) =>
      spec.labels[STACK_IMAGE_LABEL] === image ||
      containersOf(spec.task).some((one) => [one.image, withoutDigest(one.image)].includes(image)),
  );
  if (isRun) return true;
  const query = { stack, volumes: [], images: [image] };
  const { nodes } = await stackInventory({ ...context, caller: LOCAL_ADMIN }, query, signal);
  const isHeld = nodes.some(({ nodeId, isCurrent, images }) => {
    if (isCurrent) return images.length > 0;
    const node = view.get('node', nodeId);
    return node !== undefined && isNodeUp(node) && node.description.engineVersion !== '';
  });
  return isHeld || (await failure.isInReach());
}

function denialText(image: string, { text, hadLogin }: StackFailure): string {
  const registry = registryOf(image);
  const problem = hadLogin ? `refuses the login for ${image}` : `needs a login for ${image}`;
  return `${registry} ${problem}, or has no such image: ${text}. Check the name, or run "docker login ${registry}" and deploy with --with-registry-auth`;
}

/** `image.lookup`: what a client with Docker's API would ask the engine. */
export async function lookUpForCaller(
  context: FollowContext,
  { image, stack, registryAuth: given }: ApiParams<'image.lookup'>,
  signal: AbortSignal,
): Promise<ApiResult<'image.lookup'>> {
  const { caller } = context;
  const problem = imageReferenceProblem(image);
  if (problem !== null) throw invalidArgument(`invalid image: ${problem}`);
  // No registry has these, and `image.list` shows the caller those that it may see.
  if (image.startsWith(CLUSTER_IMAGE_PREFIX)) return { image };
  const registryAuth = given === undefined || isEmptyAuth(given) ? null : given;
  const query = { image, registryAuth, keepsLocal: isPermitted(caller, 'engine.read') };
  if (stack === undefined || !isInScope(caller, stack)) {
    const found = await lookUpImage(context, query, [], signal);
    return found.ok ? found.value : { image, problem: found.reason };
  }
  const found = await lookUpForStack(context, { ...query, stack, by: caller }, signal);
  if (found.ok) return found.value;
  const { kind, text } = found.reason;
  if (
    (kind !== 'denied' && kind !== 'missing') ||
    (await isAtHand(context, stack, image, found.reason, signal))
  )
    return { image, problem: text };
  const missing = `image ${image} is not in its registry: ${text}. Push it, or correct its name`;
  return { image, problem: kind === 'denied' ? denialText(image, found.reason) : missing, isLacking: true };
}

export type LookupSource = Pick<FollowedSource, 'id' | 'registryAuth' | 'by'> &
  Partial<Pick<FollowedSource, 'spec'>>;

export interface SourceLookup {
  /** Throws a refusal if the commit has to wait for the image. */
  resolve(image: string, signal: AbortSignal): Promise<Result<ResolvedImage>>;
  /** Whether a registry has the image, whatever the engines hold. */
  has(image: string, signal: AbortSignal): Promise<boolean>;
}

/**
 * Looks up the images of a commit with the source's logins, or else with the stack's.
 * @param hasOwnLogins whether its pods may have logins that no lookup has.
 */
export function sourceLookup(
  context: FollowContext,
  source: LookupSource,
  hasOwnLogins = false,
): SourceLookup {
  const { id: stack, by } = source;
  const auths = new Map(Object.entries(source.registryAuth));
  const lookUp = (
    image: string,
    keepsLocal: boolean,
    signal: AbortSignal,
  ): ReturnType<typeof lookUpForStack> =>
    lookUpForStack(
      context,
      { stack, by, image, registryAuth: auths.get(registryOf(image)) ?? null, keepsLocal },
      signal,
    );
  return {
    has: async (image, signal) => (await lookUp(image, false, signal)).ok,
    async resolve(image, signal) {
      if (image === '') return ok({ image });
      const found = await lookUp(image, true, signal);
      if (found.ok) return found;
      const { kind, text } = found.reason;
      const isOpen = kind === 'unasked' || (kind === 'denied' && hasOwnLogins);
      if (isOpen || (await isAtHand(context, stack, image, found.reason, signal)))
        return image.includes('@') ? ok({ image }) : refuse(text);
      const awaited =
        kind === 'missing'
          ? `image ${image}, which is not in its registry yet`
          : `the registry of image ${image}`;
      const message = kind === 'denied' ? denialText(image, found.reason) : `waiting for ${awaited}: ${text}`;
      throw imageWait(context, source, { message, isRefusal: kind === 'denied' });
    },
  };
}

/** Has the nodes pull the new images of a commit. Throws a refusal if the commit has to wait. */
export async function pullCommit(
  context: FollowContext,
  source: LookupSource,
  request: DeploymentRequest,
  signal: AbortSignal,
): Promise<void> {
  if (!clusterSupports(context.view, 'pullsAhead')) return;
  const failure = await pullStack({ ...context, caller: source.by ?? context.caller }, request, signal);
  if (failure !== null) throw imageWait(context, source, failure);
}

function imageWait(
  { view }: FollowContext,
  { spec }: LookupSource,
  { message, isRefusal }: PullFailure,
): SwarmdError {
  // Only a project counts its tries, so only its alert can wait. A refusal is tried again too.
  const isQuiet = !isRefusal && spec?.project !== undefined && clusterSupports(view, 'pullsAhead');
  const sourceProblem: SourceProblem['reason'] = isQuiet ? 'ImageUnavailable' : 'Refused';
  return new SwarmdError('FAILED_PRECONDITION', message, { details: { sourceProblem } });
}
