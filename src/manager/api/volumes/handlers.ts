/** The API methods of volumes. */
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import type { ApiParams } from '../../../model/api.ts';
import { inScope } from '../../access/visibility.ts';
import { stackInventory } from '../../controllers/stacks/inventory.ts';
import type { NodeId } from '../../../model/ids.ts';
import { LEAVE_ANONYMOUS_ADVICE, parseAnonymous } from '../../../model/stack/project.ts';
import { giveUp } from '../../planning/orchestrator/unreachable.ts';
import { releaseClaims } from '../../planning/replacement/claims.ts';
import { planAbandonment } from '../../planning/volumes/abandon.ts';
import { recordReleasedClaim } from '../../planning/volumes/records.ts';
import type { Action } from '../../state/actions.ts';
import { stackDataHandlers } from './stacks.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { FollowContext } from '../../calls/context.ts';
import type { Handlers } from '../handler.ts';
import { listVolumes } from './list.ts';
import { measureVolumes } from './measure.ts';
import { operationHandlers } from './operations.ts';
import { removeVolume } from './remove.ts';
import { redactedVolume } from './views.ts';
import { mountKey, mountKeys } from '../../state/volume-holds.ts';
import { createDirectory } from './new-directories.ts';
import { abandonDirectory } from './lost-directories.ts';

async function abandonVolume(
  context: FollowContext,
  { name, node }: ApiParams<'volume.abandon'>,
  signal: AbortSignal,
): Promise<null> {
  const { view } = context;
  if (await abandonDirectory(context, name, node, signal)) return null;
  const build = (): readonly Action[] => {
    const plan = planAbandonment(view, mountKey(name), node);
    if (!plan.ok) throw failedPrecondition(plan.reason);
    // Only the volume's record still knows the host name of a removed node.
    const [chosen = node] = plan.value.flatMap((one) =>
      'object' in one && one.table === 'volume' ? one.object.nodeId : [],
    );
    const released = releaseClaims(view, name, chosen, context.nowMs());
    const users = [...view.tasksOfNode(chosen as NodeId)].filter((task) =>
      mountKeys(task).includes(mountKey(name)),
    );
    if (plan.value.length > 0) return [...plan.value, ...released, ...giveUp(view, users)];
    const [holder] = released.flatMap((one) => (one.kind === 'patch-task' && view.get('task', one.id)) || []);
    if (holder !== undefined) return [recordReleasedClaim(view, name, holder), ...released];
    const owner = view.get('service', parseAnonymous(name)?.serviceId ?? '');
    const advice =
      owner === undefined
        ? '"swarmd service ps" names the volume that a task waits for'
        : `it is an anonymous volume of ${owner.spec.name}: ${LEAVE_ANONYMOUS_ADVICE}`;
    throw new SwarmdError(
      'NOT_FOUND',
      `no data of volume ${name} is recorded${node === null ? '' : ` on node ${node}`}; ${advice}`,
    );
  };
  await commitLatest(context, build, signal);
  return null;
}

export const volumeHandlers = {
  'volume.inventory': { run: stackInventory, visibility: { params: inScope } },
  'volume.create-directory': { run: createDirectory, visibility: { params: inScope } },
  'volume.remove': { run: removeVolume, visibility: 'closed' },
  'volume.list': {
    run: ({ view, caller, nowMs }, params) => listVolumes(view, caller, params, nowMs()),
    visibility: {
      result: (scope, list) => ({ ...list, volumes: list.volumes.map((one) => redactedVolume(scope, one)) }),
    },
  },
  'volume.measure': { run: measureVolumes, visibility: 'self-filtered' },
  ...operationHandlers,
  ...stackDataHandlers,
  'volume.abandon': { run: abandonVolume, visibility: 'closed', repeated: null },
} satisfies Handlers;
