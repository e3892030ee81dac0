/** `volume abandon` for a bound directory that its node misses, or has found at another path (ADR 170). */
import { nodeSupports } from '../../../base/feature-level.ts';
import { failedPrecondition } from '../../../base/errors.ts';
import type { ClusterNode } from '../../../model/objects.ts';
import { ABANDON_DIRECTORY_METHOD } from '../../../model/stack/project.ts';
import { isLive } from '../../../model/task-state.ts';
import { isHostName, pathOn } from '../../../model/volumes/directories.ts';
import { boundData } from '../../../model/volumes/written-data.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { FollowContext } from '../../calls/context.ts';
import { directoryOn, nodesWith } from '../../controllers/volumes/core/adoption.ts';
import { accepted } from '../../controllers/volumes/core/content.ts';
import { put } from '../../controllers/volumes/core/records.ts';
import type { Action } from '../../state/actions.ts';
import { liveVolumesOn } from '../../state/managed-volumes.ts';

const ANSWER_TIMEOUT_MS = 30_000;

/** Resolves to false, and changes nothing, if the name is no such directory. */
export async function abandonDirectory(
  context: FollowContext,
  name: string,
  chosen: string | null,
  signal: AbortSignal,
): Promise<boolean> {
  const { view } = context;
  const known = nodesWith(view, name).filter(
    (one) => pathOn(directoryOn(view, name, one).directory, one) !== undefined,
  );
  // After `down`, only the nodes remember a host path.
  const isUnlisted = known.length === 0 && isHostName(name);
  const nodes = (isUnlisted ? [...view.all('node')] : known).filter(
    (one) =>
      [null, one.id, one.description.hostname].includes(chosen) && nodeSupports(one, 'lostDirectories'),
  );
  if (nodes.length > 1 && !isUnlisted)
    throw failedPrecondition(`several nodes have ${name}; choose one with --node`);
  let node: ClusterNode | undefined;
  for (const one of nodes) {
    const call = context
      .connectionOf(one.id)
      ?.call(ABANDON_DIRECTORY_METHOD, { name }, { signal, timeoutMs: ANSWER_TIMEOUT_MS });
    if ((await call) !== true) continue;
    node = one;
    break;
  }
  if (node === undefined) return false;
  const build = (): Action[] => [
    // The audit log and idempotency keys need a write, also if no task runs.
    put('node', view.get('node', node.id) ?? node),
    ...liveVolumesOn(view, name, node.id).map((volume) => put('managedVolume', accepted(volume))),
    // A running container still has the former directory.
    ...[...view.tasksOfNode(node.id)]
      .filter(
        (task) =>
          isLive(task) && task.status.state === 'running' && boundData(task).some((one) => one.name === name),
      )
      .map(
        ({ id }): Action => ({ kind: 'patch-task', id, patch: { removedAt: context.nowMs() }, expect: null }),
      ),
  ];
  await commitLatest(context, build, signal);
  return true;
}
