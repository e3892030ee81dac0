/**
 * Has nodes build the images of a commit, and makes cluster images of them (ADR 159).
 * Invariants:
 * - No image takes a name here, because its commit may still be refused or rolled back.
 * - Whatever a node sends is masked before anybody sees it.
 */
import { errorMessage, SwarmdError, toSwarmdError } from '../../../base/errors.ts';
import { nodeSupports } from '../../../base/feature-level.ts';
import type { BuildRights } from '../../../model/access/build-rights.ts';
import type { NodeId } from '../../../model/ids.ts';
import { buildAdvice } from '../../../model/images/build-advice.ts';
import {
  buildLimits,
  type BuildMessage,
  type BuildOrder,
  type BuiltBase,
  type PackedBuild,
  type WantedEntries,
} from '../../../model/images/builds.ts';
import { BUILD_METHOD, type ImageRegistration, SYNC_METHOD } from '../../../model/images/messages.ts';
import type { ClusterImage } from '../../../model/images/objects.ts';
import { imageName } from '../../../model/images/reference.ts';
import type { NamedImage } from '../../../model/images/resolve.ts';
import { parseRegistration } from '../../../model/validation/images.ts';
import type { RpcConnection } from '../../../rpc/types.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext, FollowContext } from '../../calls/context.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { masking } from './build-mask.ts';
import {
  buildNodes,
  inputsOf,
  isAlwaysBuilt,
  readInputs,
  reusableImage,
  stampedInputs,
  stamping,
} from './build-plan.ts';
import { copyCandidates, copyTargets, nodesAmong } from './plan.ts';
import { registration } from './records.ts';
import { sendContexts } from './send-contexts.ts';

/** The nodes that are tried for one build, or for the copies of one image. */
const NODES_TRIED_MAX = 5;
/** A build that has filled this many disks would fill the next disk too. */
const FILLED_DISKS_MAX = 2;
const HOLDER_TIMEOUT_MS = 30_000;
const REASON_LENGTH_MAX = 600;

type BuildContext = ApiContext & Pick<FollowContext, 'connectionOf'>;

export interface CommitBuilds {
  readonly rights: BuildRights;
  /** In their order. */
  readonly builds: readonly PackedBuild[];
  readonly readContext: (id: string) => AsyncIterable<Uint8Array>;
  readonly registryAuths: readonly string[];
  /** Values to hide, besides the builds' secrets. */
  readonly masked: readonly string[];
  /** Also builds the images whose inputs are unchanged. */
  readonly isForced: boolean;
  /** A step that fails on the network counts as a fault of the commit. */
  readonly isLastTry?: boolean;
  /** @see BuildOrder.isUploaded */
  readonly isUploaded?: boolean;
  readonly onOutput: (text: string) => void;
}

interface MaskedBuilds extends CommitBuilds {
  /** For all that a node sends. The manager's own lines have no values, and stay as they are. */
  readonly mask: (text: string) => string;
}

/** Throws COMPOSE if only another commit helps, and PERMISSION_DENIED if a grant does. Any other failure may pass. */
export async function buildOnNodes(
  context: BuildContext,
  request: CommitBuilds,
  signal: AbortSignal,
): Promise<NamedImage[]> {
  const { builds } = request;
  const secrets = builds.flatMap((build) => Object.values(build.secrets));
  const values = [...request.masked, ...secrets.map((data) => Buffer.from(data, 'base64').toString())];
  const shown = { ...request, mask: masking(values, Object.values(buildAdvice(request.rights.stack))) };
  const built = new Map<string, BuiltBase>();
  for (const build of builds) {
    const bases = build.bases.flatMap((image) => built.get(imageName(image)) ?? []);
    const digest = await obtain(context, shown, build, bases, signal).catch((error: unknown) => {
      signal.throwIfAborted();
      const { code, message } = toSwarmdError(error, 'UNAVAILABLE');
      throw new SwarmdError(code, `${build.label}: ${message.slice(0, REASON_LENGTH_MAX)}`);
    });
    built.set(imageName(build.image), { image: build.image, tags: build.recipe.tags, digest });
  }
  for (const { digest } of built.values()) await spread(context, digest, shown, signal);
  for (const [name, { digest }] of built) await renew(context, digest, name, signal);
  return Array.from(built, ([name, { digest }]) => ({
    id: digest,
    names: [name],
    platform: recordOf(context, digest).platform,
  }));
}

function recordOf({ view }: BuildContext, digest: string): ClusterImage {
  const image = view.get('image', digest);
  if (image !== undefined && image.holders.length > 0) return image;
  throw new SwarmdError('UNAVAILABLE', `the image ${digest} was removed during the build`);
}

/** Keeps an unused image from expiring before it is deployed. */
async function renew(
  context: BuildContext,
  digest: string,
  name: string,
  signal: AbortSignal,
): Promise<void> {
  const { platform, sizeBytes, holders, unusedSince } = recordOf(context, digest);
  if (unusedSince === undefined) return;
  const pushed = { digest, name, platform, sizeBytes };
  await commitLatest(
    context,
    () => registration(context.view, holders[0] as NodeId, pushed, context.nowMs(), false),
    signal,
  );
}

/** The digest of the build's image, which is built unless the cluster has it. */
async function obtain(
  context: BuildContext,
  request: MaskedBuilds,
  build: PackedBuild,
  bases: readonly BuiltBase[],
  signal: AbortSignal,
): Promise<string> {
  const { view } = context;
  const { stack } = request.rights;
  const inputs = inputsOf(build, bases);
  const builtFrom = (digest: string): ClusterImage | undefined =>
    request.isForced || isAlwaysBuilt(build) ? undefined : reusableImage(view, request.rights, build, digest);
  const known = builtFrom(inputs);
  if (known !== undefined) {
    request.onOutput(`Reusing ${build.image}: it was built from the same files and settings\n`);
    return known.id;
  }
  const { nodeId, built, read } = await buildOnBestNode(context, request, build, bases, signal);
  const pushed = { ...built, name: imageName(build.image) };
  await commitLatest(context, () => registration(view, nodeId, pushed, context.nowMs(), false), signal);
  const isConfined = request.rights.isConfined && clusterSupports(view, 'deployerBuilds');
  // Without its cache, a builder gives another image even if only files that it does not read have changed.
  const digest = (read === undefined ? undefined : builtFrom(read)?.id) ?? built.digest;
  if (digest !== built.digest)
    request.onOutput(`Keeping the earlier ${build.image}: its build has read the same files\n`);
  const stamps = [inputs, ...(read === undefined ? [] : [read])].map((one) => ({
    stack,
    inputs: stampedInputs(one, request.rights.isConfined),
    from: build.from,
    nodeId,
    ...(isConfined && { isConfined }),
  }));
  await commitLatest(context, () => [stamping(view, recordOf(context, digest), ...stamps)], signal);
  return digest;
}

async function buildOnBestNode(
  context: BuildContext,
  request: MaskedBuilds,
  build: PackedBuild,
  bases: readonly BuiltBase[],
  signal: AbortSignal,
): Promise<{
  readonly nodeId: NodeId;
  readonly built: ImageRegistration;
  readonly read: string | undefined;
}> {
  const { rights, registryAuths, onOutput, mask, isUploaded = false } = request;
  const { image, recipe, secrets } = build;
  const order = { image, recipe, secrets, bases, rights, registryAuths };
  const failures: string[] = [];
  const filled: string[] = [];
  for (const node of buildNodes(context.view, rights.stack, build)) {
    const { id, description } = node;
    const connection = context.connectionOf(id);
    const isRecent = nodeSupports(node, 'stackImages');
    if (connection === null || failures.length >= NODES_TRIED_MAX || (isUploaded && !isRecent)) continue;
    onOutput(`Building ${image} on ${description.hostname}\n`);
    const own = { ...order, isUploaded, sendsChanges: isRecent && !isUploaded };
    const result = await callBuild(connection, own, request, signal).catch((error: unknown) => {
      signal.throwIfAborted();
      const { code, message } = toSwarmdError(error);
      if (code === 'COMPOSE' || code === 'PERMISSION_DENIED') throw new SwarmdError(code, mask(message));
      failures.push(`node ${description.hostname} cannot build: ${mask(message)}`);
      onOutput(`${failures.at(-1)}\n`);
      return null;
    });
    if (result === null) continue;
    if ('built' in result)
      return { nodeId: id, built: parseRegistration(result.built), read: readInputs(result.read) };
    if (!result.filledDisk)
      throw new SwarmdError(
        result.isRegistryBusy === true || (result.isTransient && !request.isLastTry)
          ? 'UNAVAILABLE'
          : 'COMPOSE',
        `the build failed: ${mask(result.fault)}`,
      );
    onOutput(`${mask(result.fault)}\n`);
    if (filled.push(description.hostname) >= FILLED_DISKS_MAX) break;
  }
  // Each automatic retry would fill a disk that services write to.
  if (filled.length > 0)
    throw new SwarmdError(
      'COMPOSE',
      `the build ran out of disk space on ${filled.join(' and ')}; free some space, then run "swarmd stack sync ${rights.stack}"`,
    );
  const none =
    "no node can build: a build needs a node that is up and not drained, with a container engine, the service's architecture and swarmd 0.4 or later";
  throw new SwarmdError('UNAVAILABLE', failures[0] ?? none);
}

async function callBuild(
  connection: RpcConnection,
  order: BuildOrder,
  { readContext, onOutput, mask }: MaskedBuilds,
  parent: AbortSignal,
): Promise<Exclude<BuildMessage, { output: string }>> {
  // The node limits the build. This also ends a wait in its queue, or for a node that hangs.
  const signal = AbortSignal.any([parent, AbortSignal.timeout(2 * buildLimits.timeMs)]);
  const stream = connection.openStream(BUILD_METHOD, order, { signal });
  let onWanted = (_wanted: readonly number[]): void => {};
  sendContexts(order, {
    readContext,
    onOutput,
    write: (message) => stream.write(message),
    nextWanted: () => new Promise((resolve) => (onWanted = resolve)),
  }).catch((error: unknown) => stream.destroy(toSwarmdError(error, 'UNAVAILABLE')));
  let characters = 0;
  for await (const message of stream as AsyncIterable<BuildMessage | WantedEntries>) {
    if ('wanted' in message) {
      onWanted(message.wanted);
      continue;
    }
    if (!('output' in message)) return message;
    characters += message.output.length;
    if (characters > 2 * buildLimits.logCharacters) break;
    onOutput(mask(message.output));
  }
  throw new SwarmdError('UNAVAILABLE', 'the build ended without a result');
}

/** Makes the copies now that the keeper would make soon, so that the rollout survives the loss of the builder. */
async function spread(
  context: BuildContext,
  digest: string,
  { onOutput, mask }: MaskedBuilds,
  signal: AbortSignal,
): Promise<void> {
  const { view } = context;
  const tried = new Set<NodeId>();
  const isOut = (_: string, id: NodeId): boolean => tried.has(id) || context.connectionOf(id) === null;
  while (tried.size < NODES_TRIED_MAX) {
    const image = recordOf(context, digest);
    const [node] = nodesAmong(view, copyTargets(view, image, copyCandidates(view), isOut));
    if (node === undefined) break;
    tried.add(node.id);
    await context
      .connectionOf(node.id)
      ?.call(SYNC_METHOD, { digest }, { signal, timeoutMs: buildLimits.timeMs })
      .catch((error: unknown) => {
        signal.throwIfAborted();
        onOutput(
          `cannot copy ${image.pushedAs} to ${node.description.hostname}: ${mask(errorMessage(error))}\n`,
        );
      });
  }
  const { holders, pushedAs } = recordOf(context, digest);
  const [first, second] = holders.flatMap((id) => context.connectionOf(id) ?? []);
  const lost = (): never => {
    signal.throwIfAborted();
    throw new SwarmdError('UNAVAILABLE', `no node that has ${pushedAs} is connected`);
  };
  if (first === undefined) lost();
  // The copies may have failed because the builder is gone, although its connection has not timed out yet.
  else if (second === undefined && tried.size > 0)
    await first.call(SYNC_METHOD, { digest }, { signal, timeoutMs: HOLDER_TIMEOUT_MS }).catch(lost);
}
