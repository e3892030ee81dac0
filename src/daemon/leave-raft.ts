/** Takes a manager out of the Raft cluster before its node leaves. */
import { errorMessage, SwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { Manager } from '../manager/manager.ts';

const LEAVE_GROUP_MS = 30_000;

/**
 * Throws FAILED_PRECONDITION without `force`. A manager that is partitioned from the others still leaves, and must then
 * be removed on their side.
 */
export async function leaveRaftCluster(
  manager: Manager,
  nodeId: string,
  force: boolean,
  log: Logger,
): Promise<void> {
  const voters = manager.status().members.filter((member) => member.voter).length;
  if (!force) {
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      voters <= 1
        ? 'You are attempting to leave the swarm on a node that is participating as a manager. It is the last manager: leaving erases all current state of the swarm. Use --force to ignore this message'
        : `You are attempting to leave the swarm on a node that is participating as a manager. The quorum changes: ${voters} voters now. Use --force to ignore this message`,
    );
  }
  if (voters <= 1) return;
  try {
    await manager.leaveGroup(AbortSignal.timeout(LEAVE_GROUP_MS));
  } catch (error) {
    log.warn('the node leaves without the other managers; remove it there with "swarmd node rm --force"', {
      node: nodeId,
      error: errorMessage(error),
    });
  }
}
