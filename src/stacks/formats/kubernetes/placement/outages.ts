/** How long a pod stays on a node that is down (ADR 119). */
import { containersOf } from '../../../../model/pod.ts';
import type { TaskSpec } from '../../../../model/spec.ts';
import type { Field } from '../../field.ts';

/** What Kubernetes gives a pod that states nothing. */
const DEFAULT_MS = 300_000;
const UNLIMITED_MS = 365 * 24 * 3_600_000;
const TAINTS = ['node.kubernetes.io/unreachable', 'node.alpha.kubernetes.io/unreachable'];
const INTERCHANGEABLE = ['Deployment', 'ReplicaSet', 'ReplicationController'];

/** Whether Kubernetes sets a taint with this key for a node's condition. */
export function isConditionTaint(key: string): boolean {
  return /^node\.(?:alpha\.)?kubernetes\.io\//.test(key);
}

/** Whether the toleration names the taint with which Kubernetes evicts the pods of an unreachable node. */
export function toleratesOutage(toleration: Field): boolean {
  const textOf = (key: string): string => toleration.get(key)?.text() ?? '';
  return TAINTS.includes(textOf('key')) && ['', 'NoExecute'].includes(textOf('effect'));
}

export function readUnreachableGrace(kind: string, spec: Field, task: TaskSpec): number | undefined {
  const stated = spec
    .list('tolerations')
    .filter(toleratesOutage)
    .map((one) => (one.get('tolerationSeconds')?.integer(-Infinity) ?? Infinity) * 1_000);
  if (kind === 'DaemonSet') return UNLIMITED_MS;
  if (stated.length > 0) return Math.max(0, Math.min(...stated, UNLIMITED_MS)) || undefined;
  const hasData = containersOf(task).some(({ mounts }) => mounts.some(({ readOnly }) => !readOnly));
  return hasData || !INTERCHANGEABLE.includes(kind) ? DEFAULT_MS : undefined;
}
