/**
 * The front end of Kubernetes manifests. Each workload becomes a service; the objects that refer to workloads then change
 * those services. A step runs only if those before it found no error, so that no error merely follows from another.
 */
import type { ObjectName } from '../../../model/kubernetes/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { NAME_LENGTH_MAX } from '../../../model/validation/names.ts';
import type { FrontEnd, StackBuilder } from '../stack-builder.ts';
import { passOverAnnotations } from './annotations.ts';
import { supportingKinds, workloadKinds } from './kinds.ts';
import { WorkloadIndex } from './label-selector.ts';
import { idOf, readManifests } from './manifests.ts';
import { fitName } from './names.ts';
import { networkKinds, readNetworking } from './network/networking.ts';
import type { Manifest } from './objects.ts';
import { payloadsOf } from './payloads.ts';
import { keepWithClaims, readPodAffinities } from './placement/affinities.ts';
import { Claims } from './storage/claims.ts';
import { accessKinds, warnOfApiClients } from './workloads/api-access.ts';
import { readAutoscaler } from './workloads/autoscaler.ts';
import { readBudget } from './workloads/budget.ts';
import { hookEvents, isDeployed, orderHooks } from './workloads/helm-hooks.ts';
import { type PodWorkload, readWorkload } from './workloads/workload.ts';
import { readPriorities } from './workloads/priority.ts';
import { CLAIM } from '../../../model/kubernetes/claims.ts';

export const READ_KINDS: ReadonlySet<string> = new Set([
  ...workloadKinds,
  ...supportingKinds,
  ...accessKinds,
  ...networkKinds,
]);

export const readKubernetes: FrontEnd = (documents, stack) => {
  const [first] = documents;
  if (first === undefined) return;
  const manifests = readManifests(documents, READ_KINDS, (object) =>
    isDeployed(object, stack.cluster?.isUpgrade),
  );
  if (!first.report.hasErrors && !stack.isStored && !manifests.some(({ kind }) => workloadKinds.has(kind))) {
    throw first.error(
      'the files have no workload, so nothing would run; deploy them in one call with the Deployments, StatefulSets, DaemonSets, Jobs or Pods that they belong to',
    );
  }
  translateManifests(manifests, stack);
};

export interface Translated {
  /** The full name of each object's service. */
  readonly services: ReadonlyMap<Manifest, string>;
  /** The PersistentVolume of each claim that has one, and '' for a claim in use that has none. */
  readonly bindings: ReadonlyMap<Manifest, string>;
  /** The claims that pods from files name and that nothing declares, with the keys of their volumes. */
  readonly impliedClaims: readonly (ObjectName & { readonly key: string })[];
}

/** Adds the services to the stack. Errors stay in the objects' reports. */
export function translateManifests(manifests: readonly Manifest[], stack: StackBuilder): Translated {
  const hasErrors = (): boolean => manifests.some(({ field }) => field.report.hasErrors);
  for (const manifest of manifests) {
    if (workloadKinds.has(manifest.kind) || (supportingKinds.has(manifest.kind) && manifest.kind !== CLAIM))
      manifest.field.report.attempt(() => passOverAnnotations(manifest));
    if (manifest.kind === 'Namespace') manifest.field.get('spec')?.accept();
  }
  const sources = { stack, payloads: payloadsOf(manifests, stack), claims: new Claims(manifests, stack) };
  const workloads = serviceKeys(manifests, stack).flatMap(
    ([manifest, key]) => manifest.field.report.attempt(() => readWorkload(manifest, key, sources)) ?? [],
  );
  const services = new Map(workloads.map(({ manifest, spec }) => [manifest, spec.name]));
  const translated = { services, bindings: sources.claims.bindings, impliedClaims: sources.claims.implied };
  if (hasErrors()) return translated;
  relateWorkloads(manifests, workloads, stack);
  for (const [manifest, name] of readNetworking(manifests, workloads, stack)) services.set(manifest, name);
  for (const workload of workloads) {
    const { field } = workload.manifest;
    field.report.attempt(() => stack.service(withWaits(workload), field));
  }
  if (hasErrors()) return translated;
  sources.payloads.reportUnused();
  sources.claims.reportUnused();
  for (const { field } of manifests) field.warnOfUnread();
  return translated;
}

/** Its tasks stay pending while something that they need is missing. */
function withWaits({ manifest, spec }: PodWorkload): ServiceSpec {
  const [first, ...others] = manifest.field.report.waits;
  if (first === undefined) return spec;
  const waitsFor = `waits for ${first}${others.length === 0 ? '' : ` and ${others.length} more`}`;
  return { ...spec, task: { ...spec.task, waitsFor } };
}

/**
 * The workloads, each with the name of its service within the stack. One that has a service keeps it. Of several kinds
 * with one name, the first in {@link workloadKinds} gets it, and hooks come last.
 */
function serviceKeys(
  manifests: readonly Manifest[],
  stack: StackBuilder,
): [manifest: Manifest, key: string][] {
  const kinds = [...workloadKinds];
  const prefixLength = stack.fullName('').length;
  const workloads = manifests.filter(({ kind }) => workloadKinds.has(kind));
  const rankOf = (one: Manifest): number =>
    kinds.indexOf(one.kind) + (hookEvents(one).length > 0 ? kinds.length : 0);
  const owners = new Map<string, Manifest>();
  for (const one of workloads.filter(({ service }) => service === undefined))
    if (rankOf(one) < rankOf(owners.getOrInsert(one.key, one))) owners.set(one.key, one);
  const kept = new Set(manifests.map(({ service }) => service?.slice(prefixLength)));
  const fitted = (key: string): string => fitName(key, NAME_LENGTH_MAX - prefixLength);
  return workloads.map((one) => {
    if (one.service !== undefined) return [one, one.service.slice(prefixLength)];
    let { key } = one;
    while (kept.has(fitted(key)) || owners.getOrInsert(key, one) !== one) key += `-${one.kind.toLowerCase()}`;
    return [one, fitted(key)];
  });
}

function relateWorkloads(
  manifests: readonly Manifest[],
  workloads: readonly PodWorkload[],
  stack: StackBuilder,
): void {
  const index = new WorkloadIndex(workloads);
  const byId = new Map(workloads.map((one) => [idOf(one.manifest), one]));
  for (const one of manifests) {
    if (one.kind === 'HorizontalPodAutoscaler') one.field.report.attempt(() => readAutoscaler(one, byId));
    if (one.kind === 'PodDisruptionBudget') one.field.report.attempt(() => readBudget(one, index));
  }
  readPriorities(manifests, workloads);
  readPodAffinities(workloads, index, manifests, stack);
  keepWithClaims(workloads, stack);
  orderHooks(workloads, stack);
  warnOfApiClients(manifests, workloads, stack.isStored);
}
