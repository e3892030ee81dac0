/**
 * Asks every node what it holds of a stack.
 * Invariant: a caller with stack patterns learns only of volumes that the stack may mount, and only an admin learns the
 * names of containers and which images an engine has, apart from versions of those that the stack runs or ran.
 */
import { compact } from '../../../base/compact.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import { isInScope } from '../../../model/access/caller.ts';
import { isPermitted } from '../../../model/access/permissions.ts';
import { imageReferenceProblem, withoutDigest } from '../../../model/image-reference.ts';
import { type ClusterNode, STACK_IMAGE_LABEL, type VolumeLocation } from '../../../model/objects.ts';
import { volumeName, isPerNodeRecord } from '../../../model/placement/local-volumes.ts';
import {
  INVENTORY_METHOD,
  type InventoryQuery,
  type NodeInventory,
  parseAnonymous,
  reportedInventory,
  type StackInventory,
} from '../../../model/stack/project.ts';
import { engineInventorySchema } from '../../../model/validation/inventory.ts';
import { foreignVolume } from '../../admission/names.ts';
import { need } from '../../admission/needs.ts';
import { stackOf } from '../../admission/patterns.ts';
import { ProposedState } from '../../admission/proposed-state.ts';
import type { FollowContext } from '../../calls/context.ts';
import { holderIdOf, locatesData, ownerOf } from '../../state/volume-locations.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import { movedDirectories } from '../../state/directories.ts';
import { isBindName, stackOfBind } from '../../../model/volumes/directories.ts';
import type { StateView } from '../../state/view.ts';
import { payloadsLength } from '../../state/payload-length.ts';
import { PAYLOADS_BYTES_MAX } from '../../../model/defaults.ts';
import { STACK_REQUEST_BYTES_MAX } from '../../../model/stack/limits.ts';
import { earlierProjects } from './checkouts.ts';
import { formerUsesOf } from './former-uses.ts';

const ANSWER_TIMEOUT_MS = 10_000;
const QUERIES_IN_FLIGHT_MAX = 128;

export async function stackInventory(
  context: FollowContext,
  { stack, volumes, images, trees, hostPaths, checkout }: InventoryQuery,
  signal: AbortSignal,
): Promise<StackInventory> {
  const { view, caller } = context;
  const state = new ProposedState(view);
  const searched = volumes.filter(
    (name) =>
      caller.stacks === null ||
      foreignVolume(state, stack, name) === null ||
      state.isGranted(stack, need('volume', name).grant),
  );
  const stackCreatedAt = view.get('stack', stack)?.meta.createdAt;
  const query = {
    stack,
    ...compact({ stackCreatedAt }),
    volumes: searched,
    images: images.filter((image) => imageReferenceProblem(image) === null),
    // The answer would confirm a guess at the node's files.
    ...(isPermitted(caller, 'engine.read') && compact({ trees, hostPaths })),
  };
  const known = Map.groupBy(view.all('volume'), volumeName);
  const inFlight = new Semaphore(QUERIES_IN_FLIGHT_MAX);
  const answers = await Promise.all(
    Array.from(view.all('node'), async (node) => {
      const answer = await inFlight.run(signal, () => ask(context, node, query, signal));
      return answer ?? lastKnown(context, node, query, known);
    }),
  );
  const tags = new Set([
    ...objectsOf(view, stack).services.map(({ spec }) => spec.labels[STACK_IMAGE_LABEL]),
    ...answers.flatMap(({ usedImages = [] }) => usedImages.map(({ image }) => withoutDigest(image))),
  ]);
  const isVisible = (image: string): boolean =>
    isPermitted(caller, 'engine.read') || (image.includes('@') && tags.has(withoutDigest(image)));
  const nodes = answers.map((node) => ({
    ...node,
    images: node.images.filter(({ name }) => isVisible(name)),
  }));
  const names = [...new Set([...searched, ...nodes.flatMap((node) => node.volumes.map(({ name }) => name))])];
  const records = names
    .flatMap((name) => known.get(name) ?? [])
    .filter((record) => !record.isLeftover && locatesData(view, record))
    .map((record) => {
      const { service = '', slot = 0 } = record.user ?? {};
      return {
        name: volumeName(record),
        nodeId: holderIdOf(view, record),
        service: service.startsWith(`${stack}_`) ? service : '',
        slot,
        isOrphaned: ownerOf(view, record) === undefined,
        ...(isPerNodeRecord(record) && { isPerNode: true as const }),
      };
    });
  const shared = names.filter((name) =>
    state
      .volumeUses()(name)
      .some(({ service }) => !service.pendingDelete && stackOf(service.spec) !== stack),
  );
  const isShortOfRoom = ((payloadsLength(view) + STACK_REQUEST_BYTES_MAX) / 4) * 3 > PAYLOADS_BYTES_MAX;
  const earlier = (
    checkout && stackCreatedAt === undefined ? earlierProjects(view, { stack, volumes, checkout }) : []
  ).filter((one) => one.stack !== stack && isInScope(caller, one.stack));
  const formerUses = formerUsesOf(view, stack, nodes);
  const inventory = {
    searched,
    nodes,
    records,
    shared,
    ...(formerUses.length > 0 && { formerUses }),
    ...(isShortOfRoom && { isShortOfRoom }),
    ...(earlier.length > 0 && { earlierProjects: earlier }),
  };
  return withKnownDirectories(view, stack, inventory);
}

/** A node reports its directories like volumes, but no client may take them for volumes of the engine. */
function withKnownDirectories(view: StateView, stack: string, inventory: StackInventory): StackInventory {
  const moved = movedDirectories(view, stack, inventory.searched).map(({ directory, nodeId }) => ({
    directory,
    nodeId,
    hasMoved: true,
  }));
  const recorded = [...view.all('volume')].flatMap((record) => {
    const { directory } = record;
    if (directory === undefined) return [];
    const isOwn = stackOfBind(directory.name) === stack || inventory.searched.includes(directory.name);
    return isOwn ? { directory, nodeId: holderIdOf(view, record), hasMoved: false } : [];
  });
  const all = [...recorded, ...moved];
  if (all.length === 0) return inventory;
  const binds = new Set(all.map(({ directory }) => directory.name).filter(isBindName));
  const isVolume = ({ name }: { readonly name: string }): boolean => !binds.has(name);
  return {
    ...inventory,
    searched: inventory.searched.filter((name) => !binds.has(name)),
    nodes: inventory.nodes.map((one) =>
      one.isCurrent ? one : { ...one, volumes: one.volumes.filter(isVolume) },
    ),
    records: inventory.records.filter(isVolume),
    directories: [...new Map(all.map((one) => [one.directory.name, one])).values()],
  };
}

/** Null if the node is away, has no engine or is too old. */
async function ask(
  { connectionOf, caller }: FollowContext,
  { id, description }: ClusterNode,
  query: InventoryQuery,
  signal: AbortSignal,
): Promise<NodeInventory | null> {
  const answer = await connectionOf(id)
    ?.call(INVENTORY_METHOD, query, { signal, timeoutMs: ANSWER_TIMEOUT_MS })
    .catch(() => signal.throwIfAborted());
  const { data } = engineInventorySchema.safeParse(answer);
  if (data === undefined) return null;
  const volumes = data.volumes.map((volume) => ({
    ...volume,
    owner: volume.owner === '' || isInScope(caller, volume.owner) ? volume.owner : '(hidden)',
    writers: volume.writers.map((one) =>
      isPermitted(caller, 'engine.read') ? one : { ...one, name: '(hidden)' },
    ),
  }));
  return { ...data, volumes, nodeId: id, hostname: description.hostname, isCurrent: true };
}

/** The node's last report, without the data that was abandoned there. */
function lastKnown(
  { view }: FollowContext,
  node: ClusterNode,
  { stack, volumes }: InventoryQuery,
  records: ReadonlyMap<string, readonly VolumeLocation[]>,
): NodeInventory {
  const isAbandoned = (name: string): boolean => {
    const here = (records.get(name) ?? []).filter(({ nodeId }) => nodeId === node.id);
    return here.length > 0 && here.every(({ abandoned }) => abandoned === true);
  };
  const anonymous = (node.description.volumes?.local ?? []).filter((name) => {
    const service = view.get('service', parseAnonymous(name)?.serviceId ?? '');
    return service !== undefined && stackOf(service.spec) === stack;
  });
  return reportedInventory(node, [...volumes.filter((name) => !isAbandoned(name)), ...anonymous]);
}
