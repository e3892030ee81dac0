/** The handlers of `kubernetes.write` and `kubernetes.evict`. */
import type { ObjectWrite, WriteResult } from '../../../model/kubernetes/api.ts';
import { storedKinds } from '../../../model/kubernetes/kinds.ts';
import { documentOf } from '../../../model/kubernetes/objects.ts';
import { ownTask } from '../../access/visibility.ts';
import type { StackContext } from '../../calls/context.ts';
import type { Outcome } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { evictPod } from './eviction.ts';
import { loadDerivation } from './load.ts';

function repeated(view: StateView, { objectId }: Outcome): WriteResult {
  const object = view.get('kubernetesObject', objectId);
  if (object !== undefined) return { document: documentOf(object), warnings: [] };
  const [, namespace = '', kind = '', name = ''] = objectId.split('/');
  const metadata = { name, ...(namespace !== '' && { namespace }) };
  return {
    document: { apiVersion: storedKinds.get(kind)?.apiVersion ?? 'v1', kind, metadata },
    warnings: [],
  };
}

export const kubernetesHandlers = {
  'kubernetes.write': {
    run: async (context: StackContext, write: ObjectWrite, signal: AbortSignal) =>
      await (await loadDerivation()).writeObject(context, write, signal),
    // It finds objects within the caller's stacks. The empty rule hides neighbours in its errors.
    visibility: {},
    repeated,
  },
  'kubernetes.evict': { run: evictPod, visibility: { params: ownTask } },
};
