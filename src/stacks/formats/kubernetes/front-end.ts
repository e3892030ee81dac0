/**
 * The front end of Kubernetes manifests. Each workload becomes a service; the objects that refer to workloads then change
 * those services. A step runs only if those before it found no error, so that no error merely follows from another.
 */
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

const READ_KINDS = new Set([...workloadKinds, ...supportingKinds, ...accessKinds, ...networkKinds]);

export const readKubernetes: FrontEnd = (documents, stack) => {
  const [first] = documents;
  if (first === undefined) return;
  const { report } = first;
  const manifests = readManifests(documents, READ_KINDS, (object) => isDeployed(object, stack));
  for (const manifest of manifests) {
    if (workloadKinds.has(manifest.kind) || supportingKinds.has(manifest.kind))
      report.attempt(() => passOverAnnotations(manifest));
    if (manifest.kind === 'Namespace') manifest.field.get('spec')?.accept();
  }
  const sources = { stack, payloads: payloadsOf(manifests, stack), claims: new Claims(manifests, stack) };
  const workloads = serviceKeys(manifests, stack).flatMap(
    ([manifest, key]) => report.attempt(() => readWorkload(manifest, key, sources)) ?? [],
  );
  if (report.hasErrors) return;
  if (workloads.length === 0) {
    throw first.error(
      'the files have no workload, so nothing would run; deploy them in one call with the Deployments, StatefulSets, DaemonSets, Jobs or Pods that they belong to',
    );
  }
  relateWorkloads(manifests, workloads, stack);
  readNetworking(manifests, workloads, stack);
  for (const { spec, manifest } of workloads) report.attempt(() => stack.service(spec, manifest.field));
  if (report.hasErrors) return;
  sources.payloads.reportUnused();
  sources.claims.reportUnused();
  for (const { field } of manifests) field.warnOfUnread();
};

/**
 * The workloads, each with the name of its service within the stack. Of several kinds with one name, the first in
 * {@link workloadKinds} keeps it, and hooks come last, so that a service's name does not depend on what is deployed with it.
 */
function serviceKeys(
  manifests: readonly Manifest[],
  stack: StackBuilder,
): [manifest: Manifest, key: string][] {
  const kinds = [...workloadKinds];
  const workloads = manifests.filter(({ kind }) => workloadKinds.has(kind));
  const rankOf = (one: Manifest): number =>
    kinds.indexOf(one.kind) + (hookEvents(one).length > 0 ? kinds.length : 0);
  const owners = new Map<string, Manifest>();
  for (const one of workloads)
    if (rankOf(one) < rankOf(owners.getOrInsert(one.key, one))) owners.set(one.key, one);
  return workloads.map((one) => {
    let { key } = one;
    while (owners.getOrInsert(key, one) !== one) key += `-${one.kind.toLowerCase()}`;
    return [one, fitName(key, NAME_LENGTH_MAX - stack.fullName('').length)];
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
  warnOfApiClients(manifests, workloads);
}
