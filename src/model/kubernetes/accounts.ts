/** Service accounts. Their only effect is that pods get their `imagePullSecrets`. */
import { listAt, valueAt } from './document.ts';
import type { ObjectName } from './objects.ts';

export const ACCOUNT = 'ServiceAccount';
/** Every namespace has this account, which is stored once it is changed. */
export const DEFAULT_ACCOUNT = 'default';

/** The account whose `imagePullSecrets` a pod gets; undefined if it names its own. */
export function pullAccountOf(namespace: string, podSpec: unknown): ObjectName | undefined {
  if (listAt(podSpec, 'containers').length === 0 || listAt(podSpec, 'imagePullSecrets').length > 0)
    return undefined;
  const name = valueAt(podSpec, 'serviceAccountName') || valueAt(podSpec, 'serviceAccount');
  return { kind: ACCOUNT, namespace, name: (typeof name === 'string' && name) || DEFAULT_ACCOUNT };
}
