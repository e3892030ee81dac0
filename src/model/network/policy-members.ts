/** What nodes need to enforce network policies, and which nodes can (ADR 72). */
import { supports } from '../../base/feature-level.ts';
import type { NodeId, ServiceId, TaskId } from '../ids.ts';
import type { NetworkAttachment, NodeDescription } from '../objects.ts';

/**
 * A task whose service has a policy, or is a peer in one. Unlike an endpoint it exists from the task's assignment until
 * its end, ready or not.
 */
export interface MemberRecord {
  readonly taskId: TaskId;
  readonly serviceId: ServiceId;
  /** The service's name. */
  readonly service: string;
  readonly nodeId: NodeId;
  readonly networks: readonly NetworkAttachment[];
}

/** Why a node cannot enforce policies; null if it can. */
export function enforcementProblem({ featureLevel = 1, serviceRung }: NodeDescription): string | null {
  if (!supports(featureLevel, 'workloads')) return 'its swarmd is too old';
  if (serviceRung?.virtualIps === 'direct') return null;
  return serviceRung?.virtualIps === 'translated'
    ? 'it lacks br_netfilter'
    : 'it lacks root, VXLAN or nftables';
}
