/**
 * Says which other objects of its stack the translation of an object may read or change (ADR 167).
 * Invariant: every relation that the translator knows has a link here. A link too many only costs time.
 */
import { isObject } from '../../../base/is-object.ts';
import { ACCOUNT, DEFAULT_ACCOUNT } from '../../../model/kubernetes/accounts.ts';
import { CLAIM, mentionsClaims } from '../../../model/kubernetes/claims.ts';
import { listAt, membersAt, podTemplateOf, valueAt } from '../../../model/kubernetes/document.ts';
import { documentOf, type KubernetesObject } from '../../../model/kubernetes/objects.ts';
import { normalizeHost } from '../../../model/routes/normalize.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { workloadKinds } from '../../../stacks/formats/kubernetes/kinds.ts';
import { tryLabelSelector } from '../../../stacks/formats/kubernetes/label-selector.ts';
import { NAME_LABEL, POD_INDEX, POD_NAME } from '../../../stacks/formats/kubernetes/network/pods.ts';

/** Stands for the objects that have all of these tags. Never empty. */
export type Query = readonly string[];

export interface Links {
  readonly tags: string[];
  /** Its own translation depends on these objects. */
  readonly reads: Query[];
  /** Their translations depend on this object, which waits if there is none. */
  readonly changes: Query[];
  /** Of a policy, which names such peers in a short form if they are all the workloads of the stack. */
  readonly peers: Query[];
}

const ANY = 'object';
export const WORKLOAD = 'workload';

const textAt = (value: unknown, ...keys: string[]): string => {
  const found = valueAt(value, ...keys) ?? '';
  return typeof found === 'string' ? found : JSON.stringify(found);
};

/** The values of the members with such a key, at any depth. A list counts as its items. */
function valuesUnder(value: unknown, pattern: RegExp): unknown[] {
  if (typeof value !== 'object' || value === null) return [];
  return Object.entries(value).flatMap(([key, inner]) =>
    pattern.test(key) ? inner : valuesUnder(inner, pattern),
  );
}

function tie({ reads, changes }: Links, ...query: Query): void {
  reads.push(query);
  changes.push(query);
}

/** The members of a group are translated together. */
function join(links: Links, group: string): void {
  links.tags.push(group);
  links.reads.push([group]);
}

/** At least the workloads that the selector selects, in any namespace. */
function selected(selector: unknown): Query {
  const labels = (tryLabelSelector(selector ?? {}) ?? []).flatMap(({ key, operator, values }) =>
    operator === 'In' && values.length === 1 ? `label/${key}=${values[0]}` : [],
  );
  return [WORKLOAD, ...labels];
}

/** @param running the spec of its service. */
export function linksOf(object: KubernetesObject, running: ServiceSpec | undefined): Links {
  const { kind, name, stack, key, service = `${stack}_${key}` } = object;
  const links: Links = {
    tags: [ANY, kind, `service/${service}`],
    reads: [['shared']],
    changes: [],
    peers: [],
  };
  for (const one of running?.dependsOn ?? []) links.reads.push([`service/${one.service}`]);
  const document = documentOf(object);
  const { spec } = document;
  if (workloadKinds.has(kind)) linkWorkload(links, object);
  else if (kind === 'Secret' || kind === 'ConfigMap') {
    links.tags.push(`payload/${name}`);
    // `NAMESPACE-NAME` may be the name of any other.
    if (key !== name) tie(links, ANY);
  } else if (kind === 'Service') linkService(links, name, spec);
  else if (kind === 'Endpoints') tie(links, `Service/${name}`);
  else if (kind === 'EndpointSlice')
    tie(links, `Service/${textAt(document.metadata.labels, 'kubernetes.io/service-name')}`);
  else if (kind === 'Ingress' || kind === 'HTTPRoute' || kind === 'Gateway') linkRoute(links, object);
  else if (kind === 'NetworkPolicy') linkPolicy(links, object);
  else if (kind === 'HorizontalPodAutoscaler')
    tie(links, `workload/${textAt(spec, 'scaleTargetRef', 'name')}`);
  else if (kind === 'PodDisruptionBudget') tie(links, ...selected(valueAt(spec, 'selector')));
  else if (kind === CLAIM || kind === 'PersistentVolume') join(links, 'storage');
  else if (kind === ACCOUNT) {
    links.tags.push(`account/${name}`);
    linkPayloads(links, document);
  } else if (kind.endsWith('RoleBinding'))
    for (const one of listAt(document, 'subjects')) links.tags.push(`account/${textAt(one, 'name')}`);
  else if (kind === 'Namespace' || kind === 'PriorityClass') links.tags.push('shared');
  return links;
}

function linkPayloads(links: Links, source: unknown): void {
  const references = /^(?:secret|configMap|imagePullSecrets$|certificateRefs$)|\/auth-secret$/;
  for (const one of valuesUnder(source, references)) {
    const stated = isObject(one) ? textAt(one, 'secretName') || textAt(one, 'name') : textAt(one);
    // An annotation has `NAMESPACE/NAME`.
    const name = stated.slice(stated.lastIndexOf('/') + 1);
    links.reads.push([`payload/${name}`]);
    // The files of `a.b` may get the names of those of workload a's volume b, or of stack a's object b.
    links.tags.push(`files/${name}`);
    for (const { index } of name.slice(0, 253).matchAll(/\./g)) tie(links, `files/${name.slice(index + 1)}`);
  }
}

function linkWorkload(links: Links, object: KubernetesObject): void {
  const { kind, name, namespace, json, fromFiles } = object;
  const template = podTemplateOf(documentOf(object));
  const { spec } = template;
  const labels = {
    ...(kind === 'Job' && { 'job-name': name, 'batch.kubernetes.io/job-name': name }),
    ...membersAt(template, 'metadata', 'labels'),
  };
  links.tags.push(WORKLOAD, `workload/${name}`, `namespace/${namespace}`);
  for (const key of Object.keys(labels)) links.tags.push(`label/${key}=${textAt(labels, key)}`);
  for (const volume of listAt(spec, 'volumes')) links.tags.push(`files/${textAt(volume, 'name')}`);
  for (const key of ['serviceAccountName', 'serviceAccount'])
    links.reads.push([`account/${textAt(spec, key) || DEFAULT_ACCOUNT}`]);
  linkPayloads(links, spec);
  const affinity = valueAt(spec, 'affinity');
  for (const selector of valuesUnder(affinity, /^labelSelector$/)) tie(links, ...selected(selector));
  if (valuesUnder(affinity, /^namespaceSelector$/).length > 0) tie(links, WORKLOAD);
  if (valuesUnder(spec, /^host(?:Port|Network)$/).some(Boolean)) links.tags.push('ports');
  if (mentionsClaims(object)) join(links, 'storage');
  if (fromFiles !== undefined && json.includes('"helm.sh/hook"')) tie(links, WORKLOAD);
}

function linkService(links: Links, name: string, spec: unknown): void {
  links.tags.push(`Service/${name}`);
  const selector = membersAt(spec, 'selector');
  const { [POD_NAME]: pod, [POD_INDEX]: _index, ...matchLabels } = selector;
  if (Object.keys(selector).length > 0) tie(links, ...selected({ matchLabels }));
  if (pod !== undefined) tie(links, `workload/${textAt(pod).replace(/-\d+$/, '')}`);
  if (/NodePort|LoadBalancer/.test(textAt(spec, 'type')) || listAt(spec, 'externalIPs').length > 0) {
    join(links, 'ports');
    // The first route takes the router's ports.
    links.reads.push(['route']);
  }
}

function linkRoute(links: Links, object: KubernetesObject): void {
  const { spec, metadata } = documentOf(object);
  links.tags.push('route');
  linkPayloads(links, [spec, metadata.annotations]);
  for (const backend of valuesUnder(spec, /^(?:backend|defaultBackend|backendRefs)$/))
    for (const name of valuesUnder(backend, /^(?:name|serviceName)$/)) tie(links, `Service/${textAt(name)}`);
  // Any Service may carry a redirect.
  if (object.json.includes('"requestRedirect"')) tie(links, 'Service');
  if (object.kind !== 'Ingress') return tie(links, 'route');
  const hosts = listAt(spec, 'rules').map((rule) => textAt(rule, 'host'));
  for (const stated of [...(hosts.length === 0 ? [''] : hosts), ...valuesUnder(spec, /^hosts$/)]) {
    const host = normalizeHost(textAt(stated));
    join(links, `host/${(host.ok && host.value) || '*'}`);
  }
}

function linkPolicy(links: Links, object: KubernetesObject): void {
  const { podSelector, ingress, egress } = membersAt(documentOf(object), 'spec');
  const query = [...selected(podSelector), `namespace/${object.namespace}`];
  if (listAt(podSelector, 'matchExpressions').length > 0) tie(links, ...query);
  else links.changes.push(query);
  for (const peer of valuesUnder([ingress, egress], /^(?:from|to)$/)) {
    if (valueAt(peer, 'ipBlock') !== undefined) continue;
    const namespace = textAt(peer, 'namespaceSelector', 'matchLabels', NAME_LABEL);
    const pods = selected(valueAt(peer, 'podSelector'));
    links.peers.push(namespace === '' ? pods : [...pods, `namespace/${namespace}`]);
  }
  links.reads.push(...links.peers);
  // A port's name may be looked up in all workloads.
  if (valuesUnder(egress, /^port$/).some((port) => typeof port === 'string')) links.reads.push([WORKLOAD]);
}
