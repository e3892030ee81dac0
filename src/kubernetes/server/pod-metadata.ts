/** Of a workload's pod and of other computed objects, clients can change the labels and annotations. */
import { deepEqual } from '../../base/deep-equal.ts';
import {
  type KubernetesDocument,
  type Members,
  membersAt,
  valueAt,
} from '../../model/kubernetes/document.ts';
import type { LabelChanges } from '../../model/meta.ts';
import type { PodMetadata } from '../../model/kubernetes/pod-metadata.ts';
import { without } from '../../manager/controllers/kubernetes/schema/json.ts';
import { normalize } from '../../manager/controllers/kubernetes/schema/normalize.ts';
import type { KubernetesObject } from '../../model/kubernetes/objects.ts';
import type { Call } from './call.ts';

/** Null if anything else has changed. */
export function podMetadataChanges(
  before: KubernetesDocument,
  after: KubernetesDocument,
): PodMetadata | null {
  const rest = ({ status: _status, metadata, ...members }: KubernetesDocument): Members => ({
    ...members,
    metadata: without(metadata, 'labels', 'annotations', 'managedFields', 'resourceVersion'),
  });
  if (!deepEqual(rest(normalize(before)), rest(normalize(after)))) return null;
  const changesOf = (list: string): LabelChanges => {
    const [was, is] = [before, after].map((one) => membersAt(one, 'metadata', list));
    const keys = Object.keys({ ...was, ...is }).filter((key) => valueAt(was, key) !== valueAt(is, key));
    return Object.fromEntries(keys.map((key) => [key, (valueAt(is, key) ?? null) as string | null]));
  };
  return { labels: changesOf('labels'), annotations: changesOf('annotations') };
}

/** The uids for which the owner keeps metadata, although their objects have gone, as a CronJob's runs do. */
export async function goneDependents(
  { reader, resource, signal, caller }: Call,
  { kind: ownerKind, namespace, dependents }: KubernetesObject,
): Promise<string[]> {
  const gone = new Set(dependents?.map(([uid]) => uid));
  for (const kind of ownerKind === 'Service' ? ['Endpoints', 'EndpointSlice'] : [resource.kind]) {
    const { items } = await reader.list({ kind, namespace }, signal, caller);
    for (const { metadata } of items) gone.delete(metadata.uid ?? '');
  }
  return [...gone];
}
