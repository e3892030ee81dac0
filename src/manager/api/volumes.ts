/** The API methods of volumes. */
import { errorMessage, failedPrecondition, SwarmdError } from '../../base/errors.ts';
import type { ApiParams, ApiResult } from '../../model/api.ts';
import { volumeName } from '../../model/placement/local-volumes.ts';
import { parseAnonymous, REMOVE_VOLUME_METHOD } from '../../model/stack/project.ts';
import { inScope } from '../access/visibility.ts';
import { ProposedState } from '../admission/proposed-state.ts';
import { findNode } from '../calls/lookup.ts';
import { stackInventory } from '../controllers/stacks/inventory.ts';
import { holderOf } from '../planning/scheduler/volume-data.ts';
import { releaseClaims } from '../planning/replacement/claims.ts';
import { planAbandonment } from '../planning/scheduler/volume-abandon.ts';
import { recordReleasedClaim } from '../planning/scheduler/volume-records.ts';
import type { Action } from '../state/actions.ts';
import { commitLatest } from '../calls/commit.ts';
import type { ApiContext, FollowContext } from '../calls/context.ts';
import type { Handlers } from './handler.ts';
import { listVolumes } from './volume-list.ts';

async function abandonVolume(
  context: ApiContext,
  { name, node }: ApiParams<'volume.abandon'>,
  signal: AbortSignal,
): Promise<null> {
  const { view } = context;
  const build = (): readonly Action[] => {
    const plan = planAbandonment(view, name, node);
    if (!plan.ok) throw failedPrecondition(plan.reason);
    // Only the volume's record still knows the host name of a removed node.
    const [chosen = node] = plan.value.flatMap((one) =>
      'object' in one && one.table === 'volume' ? one.object.nodeId : [],
    );
    const released = releaseClaims(view, name, chosen, context.nowMs());
    if (plan.value.length > 0) return [...plan.value, ...released];
    const [holder] = released.flatMap((one) => (one.kind === 'patch-task' && view.get('task', one.id)) || []);
    if (holder !== undefined) return [recordReleasedClaim(view, name, holder), ...released];
    throw new SwarmdError(
      'NOT_FOUND',
      `no data of volume ${name} is recorded${node === null ? '' : ` on node ${node}`}; "swarmd service ps" names the volume that a task waits for`,
    );
  };
  await commitLatest(context, build, signal);
  return null;
}

/** An engine takes long to delete many files. */
const REMOVAL_TIMEOUT_MS = 10 * 60_000;

/** The records go only after the data has, so a failure never leaves data unprotected. */
async function removeVolume(
  context: FollowContext,
  { stack, name, node: ref }: ApiParams<'volume.remove'>,
  signal: AbortSignal,
): Promise<ApiResult<'volume.remove'>> {
  const { view } = context;
  const node = findNode(view, ref);
  const refusal = (reason: string): SwarmdError =>
    failedPrecondition(`cannot delete volume ${name} on ${node.description.hostname}: ${reason}`);
  const user = [
    ...new ProposedState(view)
      .volumeUses()(name)
      .map(({ service }) => service),
    view.get('service', parseAnonymous(name)?.serviceId ?? ''),
  ].find((service) => service?.pendingDelete === false);
  if (user !== undefined) throw refusal(`service ${user.spec.name} mounts it`);
  const connection = context.connectionOf(node.id);
  if (connection === null) throw refusal('the node is not connected');
  const records = [...view.all('volume')].filter(
    (one) => volumeName(one) === name && (holderOf(view, one)?.id ?? one.nodeId) === node.id,
  );
  const answer = await connection
    .call(REMOVE_VOLUME_METHOD, { stack, name }, { signal, timeoutMs: REMOVAL_TIMEOUT_MS })
    .catch((error: unknown) => {
      throw refusal(errorMessage(error));
    });
  if (answer !== true) return { isRemoved: false };
  const forget = (): Action[] =>
    records
      .filter(({ id, meta }) => view.get('volume', id)?.meta.version === meta.version)
      .map(({ id, meta }) => ({ kind: 'delete', table: 'volume', id, expect: meta.version }));
  await commitLatest(context, forget, signal);
  return { isRemoved: true };
}

export const volumeHandlers = {
  'volume.inventory': { run: stackInventory, visibility: { params: inScope } },
  'volume.remove': { run: removeVolume, visibility: 'closed' },
  'volume.list': {
    run: ({ view, caller }, { name }) => listVolumes(view, caller, name),
    visibility: 'self-filtered',
  },
  'volume.abandon': { run: abandonVolume, visibility: 'closed', repeated: null },
} satisfies Handlers;
