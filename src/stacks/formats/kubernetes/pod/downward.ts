/** The downward API: what a pod may learn about itself, in variables and files. */
import type { Labels } from '../../../../model/spec.ts';
import type { Field } from '../../field.ts';
import { readQuantity } from '../quantities.ts';
import type { PodContext } from './context.ts';
import { ORDINAL, TASK_ID, type Text } from './text.ts';

const INDEX_KEYS = ['apps.kubernetes.io/pod-index', 'batch.kubernetes.io/job-completion-index'];
const ADDRESSES = /^status\.(pod|host)IPs?$/;

export function serviceAccountOf(spec: Field): string {
  const former = spec.get('serviceAccount');
  return (spec.get('serviceAccountName') ?? former)?.text() || 'default';
}

export function readFieldRef(reference: Field, pod: PodContext, place: 'variable' | 'file'): Text {
  reference.get('apiVersion')?.accept();
  const field = reference.required('fieldPath');
  const path = field.text();
  const [, list, key] = /^metadata\.(labels|annotations)(?:\['(.*)'\])?$/.exec(path) ?? [];
  if (list === 'labels' || list === 'annotations') {
    if (key === undefined) return [listed(pod[list])];
    if (Object.hasOwn(pod[list], key)) return [pod[list][key] as string];
    if (pod.isIndexed && INDEX_KEYS.includes(key)) return [ORDINAL];
    return pod.isIndexed && key === 'statefulset.kubernetes.io/pod-name' ? pod.name : [''];
  }
  if (path === 'metadata.name') return pod.name;
  if (path === 'metadata.namespace') return [pod.manifest.namespace];
  if (path === 'metadata.uid') return [TASK_ID];
  if (path === 'spec.nodeName') return [{ placeholder: '.Node.Hostname' }];
  if (path === 'spec.serviceAccountName') return [serviceAccountOf(pod.spec)];
  const owner = place === 'variable' ? ADDRESSES.exec(path)?.[1] : undefined;
  if (owner !== undefined) return [{ placeholder: owner === 'pod' ? '.Task.Address' : '.Node.Address' }];
  throw field.error(
    `"${path}" cannot be read into a ${place}; use metadata.name, namespace, uid, labels or annotations, or in a variable spec.nodeName, spec.serviceAccountName, status.podIP or status.hostIP`,
  );
}

function listed(labels: Labels): string {
  return Object.keys(labels)
    .sort()
    .map((key) => `${key}=${JSON.stringify(labels[key])}`)
    .join('\n');
}

/** Undefined for a limit that is not set, for which Kubernetes would give the node's capacity. */
export function readResourceFieldRef(reference: Field, pod: PodContext, own?: Field): Text | undefined {
  const name = reference.get('containerName')?.text() ?? '';
  const container = name === '' ? own : pod.containers.find((one) => one.get('name')?.text() === name);
  if (container === undefined) throw reference.error('containerName must name a container of the pod');
  const field = reference.required('resource');
  const [, list, resource = ''] = /^(limits|requests)\.(.+)$/.exec(field.text()) ?? [];
  if (list === undefined) throw field.error('must be a request or a limit, such as limits.memory');
  const amount = container.get('resources', list, resource) ?? container.get('resources', 'limits', resource);
  const digits = resource === 'cpu' ? 3 : 0;
  const stated = reference.get('divisor');
  // Exported objects have the divisor 0 for none.
  const divisor = (stated === undefined ? 0 : readQuantity(stated, digits)) || 10 ** digits;
  if (amount === undefined) return list === 'requests' ? ['0'] : undefined;
  return [String(Math.ceil(readQuantity(amount, digits) / divisor))];
}
