/**
 * What `kubectl get -o yaml` prints is a view, with defaults and the values that the cluster fills in. This reads it
 * back for `stack deploy`. Invariant: only what its user has edited differs from the stored object.
 */
import { deepEqual } from '../../../../base/deep-equal.ts';
import type { StateView } from '../../../state/view.ts';
import type { KubernetesDocument } from '../../../../model/kubernetes/document.ts';
import type { KubernetesObject, ObjectName } from '../../../../model/kubernetes/objects.ts';
import { withoutServerMetadata } from '../../../../stacks/formats/kubernetes/apply/file-objects.ts';
import { inServedVersion, normalize } from '../schema/normalize.ts';
import { updatedForm } from '../schema/stored-form.ts';
import { withAccount } from './accounts.ts';
import { objectViews } from './objects.ts';
import { uidOf, type View } from './view.ts';

/** Without what only its status needs. */
function viewOf(view: StateView, stored: KubernetesObject): KubernetesDocument {
  const service = view.byName('service', stored.service ?? '');
  const [own] = objectViews(stored, {
    service: () => service,
    workload: () => ({ object: stored, service, pods: undefined }),
    workloads: () => [],
    namesake: () => undefined,
    claim: ({ name }) => [...view.all('kubernetesObject')].find(({ boundTo }) => boundTo === name),
    addresses: () => [],
    nodeCount: () => 0,
  });
  return withAccount(view, own as View, () => {}).document;
}

/** Whether an export of a Namespace or a ServiceAccount has more than swarmd shows of one that is not stored. */
export function hasAdditions({ kind, metadata, imagePullSecrets }: KubernetesDocument): boolean {
  if (kind !== 'Namespace' && kind !== 'ServiceAccount') return false;
  const keys = Object.keys({ ...metadata.labels, ...metadata.annotations });
  return imagePullSecrets !== undefined || keys.some((key) => key !== 'kubernetes.io/metadata.name');
}

/** The document that an export of `stored` stands for; null if nothing in it is edited. */
export function editedForm(
  view: StateView,
  stored: KubernetesObject,
  exported: KubernetesDocument,
): KubernetesDocument | null {
  const [after, seen] = [normalize(exported), normalize(withoutServerMetadata(viewOf(view, stored)))];
  if (deepEqual(after, seen)) return null;
  const given = withoutServerMetadata(JSON.parse(stored.json) as KubernetesDocument);
  return updatedForm({ after, stated: inServedVersion(exported) }, seen, given);
}

/** Whether it only follows from these objects, as Endpoints, the claims of a StatefulSet and a namespace in use do. */
export function followsFrom(
  objects: readonly KubernetesObject[],
  { kind, namespace, name }: ObjectName,
  uid: string,
): boolean {
  if (kind === 'ServiceAccount') return uid === uidOf(kind, namespace);
  // A namespace in use and the Service `default/kubernetes` have no owner.
  if (uid === uidOf(kind, name)) return true;
  const owners = kind === 'PersistentVolumeClaim' ? ['StatefulSet'] : ['Service', 'Endpoints'];
  return objects.some((one) => owners.includes(one.kind) && uid === uidOf(one.uid, name));
}
