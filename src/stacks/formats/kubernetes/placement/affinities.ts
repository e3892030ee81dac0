/**
 * Where a pod may run, as far as that depends on other pods: their affinities, and the claims that they share.
 *
 * A term names one service. To stand for several, it names a label that is put on each of them.
 */
import type { AffinityTerm, ServiceSpec } from '../../../../model/spec.ts';
import type { Field } from '../../field.ts';
import type { StackBuilder } from '../../stack-builder.ts';
import { matchesLabels, readLabelSelector, selectorText, type WorkloadIndex } from '../label-selector.ts';
import { idOf } from '../manifests.ts';
import { nameHash } from '../names.ts';
import type { Manifest } from '../objects.ts';
import type { Claim } from '../storage/claims.ts';
import type { PodWorkload } from '../workloads/workload.ts';
import { HOSTNAME_KEY, nodeKey } from './node-selector.ts';
import { EVERY_NODE, passOverWeight } from './placement.ts';
import { compact } from '../../../../base/compact.ts';

type Target = Pick<AffinityTerm, 'service' | 'label'>;

const KINDS = [
  ['podAffinity', 'affinity'],
  ['podAntiAffinity', 'anti-affinity'],
] as const;

function targetOf(
  members: readonly PodWorkload[],
  identity: string,
  stack: StackBuilder,
): Target | undefined {
  if (members.length <= 1) return members[0] && { service: members[0].spec.name };
  const key = `swarmd.affinity.${nameHash(identity)}`;
  for (const member of members)
    member.spec = { ...member.spec, labels: { ...member.spec.labels, [key]: stack.name } };
  return { label: `${key}=${stack.name}` };
}

function addTerm(workload: PodWorkload, term: AffinityTerm): void {
  const { task } = workload.spec;
  const affinities = [...(task.placement.affinities ?? []), term];
  workload.spec = { ...workload.spec, task: { ...task, placement: { ...task.placement, affinities } } };
}

export function readPodAffinities(
  workloads: readonly PodWorkload[],
  index: WorkloadIndex<PodWorkload>,
  manifests: readonly Manifest[],
  stack: StackBuilder,
): void {
  const namespaceLabels = new Map(
    manifests.filter(({ kind }) => kind === 'Namespace').map(({ name, labels }) => [name, labels]),
  );
  const namespacesOf = (term: Field, own: string): string[] => {
    const listed = term.get('namespaces')?.texts() ?? [];
    const field = term.get('namespaceSelector');
    if (field === undefined) return listed.length === 0 ? [own] : [...new Set(listed)];
    const selector = readLabelSelector(field);
    return index.namespaces.filter(
      (name) =>
        listed.includes(name) ||
        matchesLabels(selector, { ...namespaceLabels.get(name), 'kubernetes.io/metadata.name': name }),
    );
  };
  const targets = new Map<string, Target | undefined>();
  const read = (workload: PodWorkload, term: Field, kind: AffinityTerm['kind'], required: boolean): void => {
    const field = term.get('labelSelector');
    const selector = field === undefined ? [] : readLabelSelector(field);
    const namespaces = field === undefined ? [] : namespacesOf(term, workload.manifest.namespace);
    const identity = `${namespaces.join(',')} ${selectorText(selector)}`;
    const target = targets.getOrInsertComputed(identity, () =>
      targetOf(
        namespaces.flatMap((namespace) => index.select(namespace, selector)),
        identity,
        stack,
      ),
    );
    if (target === undefined) {
      if (kind === 'affinity' && required && stack.isStored) {
        term.accept();
        return term.waitFor(`pods with ${selectorText(selector)} in stack ${stack.name}`);
      }
      if (kind === 'affinity' && required)
        throw term.error(
          `its selector ${selectorText(selector)} selects no pod in the files, so the pod could never run; add that workload, or remove the term`,
        );
      return term.notApplicable('it selects no pod in the files');
    }
    for (const key of ['matchLabelKeys', 'mismatchLabelKeys'])
      term.get(key)?.ignore('the labelSelector alone decides');
    const stated = term.required('topologyKey');
    const key = nodeKey(stated.text(), stated);
    const topology = key === HOSTNAME_KEY ? undefined : key;
    if (topology !== undefined && required && kind === 'anti-affinity')
      stated.warn(
        `nodes without this label count as one domain; label them: swarmd node update --label-add ${stated.text()}=VALUE NODE`,
      );
    addTerm(workload, { kind, ...target, ...compact({ topology }), required });
  };
  for (const workload of workloads) {
    workload.podSpec.report.attempt(() => {
      for (const [key, kind] of KINDS) {
        const affinity = workload.podSpec.get('affinity', key);
        for (const term of affinity?.list('requiredDuringSchedulingIgnoredDuringExecution') ?? [])
          read(workload, term, kind, true);
        for (const weighted of affinity?.list('preferredDuringSchedulingIgnoredDuringExecution') ?? []) {
          passOverWeight(weighted, workload.podSpec);
          if (workload.spec.mode.kind === 'global') weighted.notApplicable(EVERY_NODE);
          else read(workload, weighted.required('podAffinityTerm'), kind, false);
        }
      }
    });
  }
}

/** Keeps the tasks that use a local claim on one node, since its volume would be another one on each node. */
export function keepWithClaims(workloads: readonly PodWorkload[], stack: StackBuilder): void {
  const users = new Map<Claim, PodWorkload[]>();
  for (const workload of workloads)
    for (const claim of workload.claims) users.getOrInsert(claim, []).push(workload);
  for (const [{ local }, members] of users) {
    if (local === undefined || (members.length === 1 && !members.some(({ spec }) => hasSeveralTasks(spec))))
      continue;
    const advice = 'bind it to a PersistentVolume with nfs';
    const scattered = members.find(({ spec }) => needsSeveralNodes(spec));
    if (scattered !== undefined) {
      local.origin.warn(
        `${scattered.manifest.field.path} runs on several nodes, and each gets a volume of its own; to share the data, ${advice}`,
      );
      continue;
    }
    const target = targetOf(members, members.map(({ manifest }) => idOf(manifest)).join(' '), stack);
    for (const member of members) addTerm(member, { kind: 'affinity', ...target, required: true });
    // An affinity holds among the tasks that run, so a job that has ended draws nothing to its node.
    const isAnchored =
      members.some(({ spec }) => spec.task.restart.condition === 'any') &&
      !members.some(({ spec }) => spec.mode.kind === 'replicated-job' && spec.schedule === undefined);
    if (members.length > 1 && !isAnchored)
      local.origin.warn(
        `its pods share one node only while one of them runs; give them a nodeSelector for one node, or ${advice}`,
      );
    else if (!local.isForOneNode)
      local.origin.warn(`all its pods run on one node, which has the data; to spread them, ${advice}`);
  }
}

function hasSeveralTasks({ mode, autoscale }: ServiceSpec): boolean {
  if (mode.kind === 'replicated') return Math.max(mode.replicas, autoscale?.max ?? 0) > 1;
  return mode.kind !== 'replicated-job' || mode.totalCompletions > 1;
}

function needsSeveralNodes(spec: ServiceSpec): boolean {
  const { affinities = [], spreadLimits, maxReplicasPerNode } = spec.task.placement;
  const repels = affinities.some(({ kind, required }) => kind === 'anti-affinity' && required);
  const isApart =
    repels || spreadLimits !== undefined || maxReplicasPerNode > 0 || spec.endpoint.ports.length > 0;
  return spec.mode.kind === 'global' || (isApart && hasSeveralTasks(spec));
}
