/** What a deployment of files would do to running services without their author knowing: it is refused, or warned of. */
import {
  keyOf,
  type KubernetesObject,
  objectId,
  type ObjectName,
} from '../../../../model/kubernetes/objects.ts';
import { SwarmdError } from '../../../../base/errors.ts';
import { type Caller, isInScope } from '../../../../model/access/caller.ts';
import type { Service } from '../../../../model/objects.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import type { ManifestsOutcome } from '../../../../model/stack/manifests.ts';
import { isOneOff } from '../../../../model/stack/one-off.ts';
import { NAME_LENGTH_MAX } from '../../../../model/validation/names.ts';
import { isJob } from '../../../../model/workload/service-mode.ts';
import { partsLost } from '../../../../compat/stacks/partial-files.ts';
import type { FileObject } from '../../../../stacks/formats/kubernetes/apply/file-objects.ts';
import { workloadKinds } from '../../../../stacks/formats/kubernetes/kinds.ts';
import { idOf } from '../../../../stacks/formats/kubernetes/manifests.ts';
import { fitName } from '../../../../stacks/formats/kubernetes/names.ts';
import { NAMESPACE_LABEL } from '../../../../stacks/formats/kubernetes/objects.ts';
import { undeployable } from '../../../../stacks/plan/diff.ts';
import { stackOf } from '../../../admission/patterns.ts';
import { objectsOf } from '../../../records/stacks/snapshot.ts';
import { kubernetesIndex } from '../../../state/kubernetes-index.ts';
import type { StateView } from '../../../state/view.ts';
import type { DeploymentRequest } from '../../stacks/request.ts';
import { storageOf } from '../../stacks/volume-secrets.ts';
import { placeOf } from './places.ts';

interface Applied {
  readonly objects: readonly FileObject[];
  readonly workloads: ManifestsOutcome['workloads'];
  readonly removals: readonly KubernetesObject[];
}

function namespaceOf({ task, selector }: ServiceSpec): string | undefined {
  return (selector?.labels ?? task.container.labels)[NAMESPACE_LABEL];
}

/** Whether a client has translated it from manifests, as those of 0.2.0 do. */
export function isFormer(view: StateView, { spec, pendingDelete }: Service): boolean {
  return (
    !pendingDelete &&
    !isOneOff(spec) &&
    namespaceOf(spec) !== undefined &&
    view.derived(kubernetesIndex).ownerOf(spec.name) === undefined
  );
}

function fits(kind: string, spec: ServiceSpec): boolean {
  return (
    (spec.selector !== undefined) === (kind === 'Service') &&
    (spec.identity !== undefined) === (kind === 'StatefulSet') &&
    (spec.mode.kind === 'global') === (kind === 'DaemonSet') &&
    isJob(spec) === kind.endsWith('Job') &&
    (spec.schedule !== undefined) === (kind === 'CronJob')
  );
}

/** The services without a stored object that a client may have made of this one, depending on its other files. */
export function formerServices(view: StateView, stack: string, object: ObjectName): Service[] {
  const { kind, namespace } = object;
  return [keyOf(object, false), keyOf(object, true)]
    .flatMap((key) => (kind === 'Service' ? `${key}-svc` : [`${key}-${kind.toLowerCase()}`, key]))
    .flatMap(
      (key) => view.byName('service', `${stack}_${fitName(key, NAME_LENGTH_MAX - stack.length - 1)}`) ?? [],
    )
    .filter((one) => stackOf(one.spec) === stack && isFormer(view, one))
    .filter(({ spec }) => namespaceOf(spec) === namespace && fits(kind, spec));
}

/** Clients of the API do not see a workload of 0.2.0, and would start a second one beside it, on empty volumes. */
export function requireNoFormer(view: StateView, caller: Caller, object: ObjectName): void {
  if (object.kind !== 'Service' && !workloadKinds.has(object.kind)) return;
  for (const { id: stack } of view.all('stack')) {
    const [former] = isInScope(caller, stack) ? formerServices(view, stack, object) : [];
    if (former === undefined) continue;
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      `it runs as the service ${former.spec.name}, whose objects are not stored yet; deploy all files of stack ${stack} once with \`swarmd stack deploy\`, and then repeat this`,
    );
  }
}

/** Returns warnings. Throws FAILED_PRECONDITION for what must not happen. */
export function checkWorkloads(view: StateView, request: DeploymentRequest, applied: Applied): string[] {
  const { stack, prune } = request;
  const places = new Map(applied.objects.map((one) => [idOf(one), placeOf(one)]));
  const derived = new Set(applied.workloads.map(({ spec }) => spec.name));
  // The files of a followed repository are all that its stack had.
  const isWhole = prune || (request.isFromSource === true && view.get('source', stack) !== undefined);
  const [former, problems, warnings]: [string[], string[], string[]] = [[], [], []];
  for (const workload of applied.workloads) {
    const { spec, kind } = workload;
    const place = places.get(idOf(workload));
    const running = view.byName('service', spec.name);
    const isAdopted = running !== undefined && isFormer(view, running);
    const renamed = running
      ? []
      : formerServices(view, stack, workload).filter((one) => !derived.has(one.spec.name));
    for (const one of renamed)
      former.push(`${place}: its service ${one.spec.name} would become ${spec.name}`);
    const lost = isAdopted && !isWhole ? partsLost(running.spec, spec, namespaceOf) : [];
    if (lost.length > 0) former.push(`${place}: ${spec.name} would lose ${lost.join(', ')}`);
    const earlier = running ?? replacedService(view, workload, applied.removals);
    const move = earlier && volumeMove(earlier.spec, spec);
    if (move !== undefined && isAdopted && !isWhole) former.push(`${place}: ${move}`);
    else if (move !== undefined && kind === 'StatefulSet' && running !== undefined)
      problems.push(
        `${place}: ${move}; keep the names of its claims, or remove it first: swarmd service rm ${spec.name}`,
      );
    else if (move !== undefined) warnings.push(`${place}: ${move}; the data stays in the old one`);
    if (spec.task.waitsFor !== undefined && request.atomicTimeoutMs !== undefined)
      problems.push(`${place}: it ${spec.task.waitsFor}, so an atomic deployment could only fail`);
  }
  const advice = `the managers do not have the other objects of this stack yet; deploy all its files once, as they were${isWhole ? '' : ', or add --prune if these are all'}`;
  if (former.length > 0) throw undeployable(stack, [advice, ...former]);
  if (problems.length > 0) throw undeployable(stack, problems);
  const others = objectsOf(view, stack)
    .services.filter((one) => isFormer(view, one) && !isJob(one.spec) && !derived.has(one.spec.name))
    .map(({ spec }) => spec.name);
  if (others.length > 0 && !prune)
    warnings.push(
      `the objects of ${others.sort().join(', ')} are not stored yet, so no Secret, ConfigMap, policy or route of these files applies to them; deploy all files of the stack once`,
    );
  return warnings;
}

/** The service of a pruned namesake in another namespace. */
function replacedService(
  view: StateView,
  { kind, name }: ObjectName,
  removals: readonly KubernetesObject[],
): Service | undefined {
  return view.byName(
    'service',
    removals.find((one) => one.kind === kind && one.name === name)?.service ?? '',
  );
}

/** Undefined unless the service leaves a volume and gets another. A claim that is waited for has none yet. */
function volumeMove(before: ServiceSpec, after: ServiceSpec): string | undefined {
  if (before.task.waitsFor !== undefined || after.task.waitsFor !== undefined) return undefined;
  const sourcesOf = (spec: ServiceSpec): Set<string> =>
    new Set(
      storageOf(spec)
        .values()
        .map((name) => name.replace('{{.Task.Ordinal}}', 'N')),
    );
  const [was, is] = [sourcesOf(before), sourcesOf(after)];
  const [left, added] = [
    [...was.difference(is)],
    [...is.difference(was)].filter((name) => !name.startsWith('/')),
  ];
  if (left.length === 0 || added.length === 0) return undefined;
  return `${after.name} would move from ${left.join(', ')} to the volume ${added.join(', ')}, which may be empty`;
}

/** Helm and kubectl go on changing their own object, so the two would drift apart. */
export function namesakeWarnings(
  view: StateView,
  { stack, by }: DeploymentRequest,
  objects: readonly FileObject[],
): string[] {
  const index = view.derived(kubernetesIndex);
  return objects.flatMap((object) => {
    if (object.kind === 'Namespace' || view.get('kubernetesObject', objectId(stack, object))) return [];
    const other = index
      .namesakes(object)
      .find(
        (one) =>
          one.fromFiles === undefined && one.stack !== '' && (by === undefined || isInScope(by, one.stack)),
      );
    if (other === undefined) return [];
    return `${placeOf(object)}: stack ${other.stack} has an object of this name from kubectl or Helm, and this is a second one; to change that one, deploy to ${other.stack}`;
  });
}
