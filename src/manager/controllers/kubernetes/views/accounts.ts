/** The ServiceAccount `default`, and what a pod shows of its account. */
import { utcText } from '../../../../model/cron.ts';
import { ACCOUNT, DEFAULT_ACCOUNT, pullAccountOf } from '../../../../model/kubernetes/accounts.ts';
import { listAt, membersAt } from '../../../../model/kubernetes/document.ts';
import { documentOf, objectId } from '../../../../model/kubernetes/objects.ts';
import type { StateView } from '../../../state/view.ts';
import { uidOf, type View } from './view.ts';

/** A stored namesake ranks before it. */
export function defaultAccountView(namespace: string, stack: string, createdAt: number): View {
  const metadata = {
    name: DEFAULT_ACCOUNT,
    namespace,
    uid: uidOf(ACCOUNT, namespace),
    creationTimestamp: utcText(createdAt),
  };
  return { document: { apiVersion: 'v1', kind: ACCOUNT, metadata }, stack, order: 1 };
}

/** The pod with the `imagePullSecrets` of its account. Its readers may not see an account of another stack. */
export function withAccount(state: StateView, pod: View, read: (topic: string) => void): View {
  const { document, stack } = pod;
  const name = pullAccountOf(document.metadata.namespace ?? '', document['spec']);
  if (name === undefined) return pod;
  const id = objectId(stack, name);
  read(`account/${id}`);
  const account = state.get('kubernetesObject', id);
  const imagePullSecrets = listAt(account && documentOf(account), 'imagePullSecrets');
  if (imagePullSecrets.length === 0) return pod;
  return { ...pod, document: { ...document, spec: { ...membersAt(document, 'spec'), imagePullSecrets } } };
}
