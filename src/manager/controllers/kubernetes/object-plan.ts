/** What a change does to one Kubernetes object, and to the service that it derives. */
import { compact } from '../../../base/compact.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { withExactImages } from '../../../model/images/resolve.ts';
import type { KubernetesObject } from '../../../model/kubernetes/objects.ts';
import type { Service } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { StackWarning } from '../../../stacks/compose/yaml/reader.ts';
import { STORED } from '../../../stacks/formats/kubernetes/derive.ts';
import { namedSpec } from '../../records/stacks/snapshot.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';
import type { Change, Derived } from './derivation.ts';
import { hasRun, withFormerTasks } from './files/specs.ts';
import { isOfTask, keepOverrides, type Kept } from './overrides/keep.ts';
import { podSpecOf, templateOf } from './surroundings.ts';

export interface ObjectPlan {
  /** The object as it will be stored. */
  readonly object: KubernetesObject;
  /** Absent: its service stays as it is, or it has none. */
  readonly write?: ServiceWrite | undefined;
  /** The credentials with which its service pulls its image. */
  readonly login?: readonly [service: string, auth: string] | undefined;
  readonly warnings: readonly StackWarning[];
}

interface ServiceWrite {
  readonly spec: ServiceSpec;
  /** What other commands have changed in the service. `spec` includes it. */
  readonly overrides?: Kept;
}

/** @param deploysFiles whether the change comes from files, and not through Kubernetes' API. */
export function planObject(
  change: Change,
  derived: Derived,
  object: KubernetesObject,
  deploysFiles: boolean,
): ObjectPlan {
  const refusal = change.refusals.get(object.id);
  if (refusal !== undefined) return refusedPlan(object, refusal);
  const outcome = derived.outcomes.get(object.id);
  if (outcome === undefined) return { object, warnings: [] };
  const running = change.view.byName('service', outcome.service ?? '');
  const { spec, auth, uses, derivation } = derived.serviceOf(object, deploysFiles);
  const isWritten = change.written.has(object.id);
  const isRederived = derivation !== object.derivation;
  const isDue = spec !== undefined && (isWritten || (isRederived && !hasRun(object, running)));
  const { write, former }: ServicePlan = isDue
    ? planService(change, derived, { object, derivedSpec: spec, running, deploysFiles })
    : { former: object.former };
  // Another object has taken one of its ports, or has left one.
  const hasOtherPorts =
    isRederived && spec && running && !deepEqual(spec.endpoint.ports, running.spec.endpoint.ports);
  return {
    object: compact({
      ...(write?.overrides?.object ?? object),
      isAhead: undefined,
      service: outcome.service,
      derivation,
      former,
      boundTo: outcome.boundTo ?? object.boundTo,
      pending: outcome.waits.length === 0 ? undefined : outcome.waits.map((one) => `waits for ${one}`),
      uses: uses.length === 0 ? undefined : uses,
    }) as KubernetesObject,
    write,
    login: isDue && auth !== undefined ? [spec.name, auth] : undefined,
    warnings: isWritten || hasOtherPorts === true ? outcome.warnings : [],
  };
}

function refusedPlan(object: KubernetesObject, reason: string): ObjectPlan {
  const key = `${object.kind}/${object.name}`;
  const warning = { file: STORED, line: 1, key, message: `it stays as it is, because ${reason}` };
  return { object: { ...object, pending: [reason] }, warnings: [warning] };
}

interface ServiceChange {
  readonly object: KubernetesObject;
  readonly derivedSpec: ServiceSpec;
  readonly running: Service | undefined;
  readonly deploysFiles: boolean;
}

interface ServicePlan {
  readonly write?: ServiceWrite;
  /** Present while the service keeps the tasks that an earlier release translated. */
  readonly former: KubernetesObject['former'];
}

/** Adds to the derived spec what the running service keeps: its count and image, its earlier tasks, and its overrides. */
function planService(
  change: Change,
  { contents }: Derived,
  { object, derivedSpec, running, deploysFiles }: ServiceChange,
): ServicePlan {
  const { view } = change;
  refuseAdoption(view, object, running);
  const isFromFiles = deploysFiles && change.written.has(object.id);
  const continued = withRunningState(change, object, derivedSpec, running, isFromFiles);
  const { spec, former } = withFormerTasks(view, object, continued, running, contents);
  if (spec === undefined) return { former };
  if (!clusterSupports(view, 'kubernetesWrites')) return { write: { spec }, former };
  const keepsTask = former !== undefined || continued.task.waitsFor !== derivedSpec.task.waitsFor;
  const isCopied = (path: string): boolean =>
    path === 'dependsOn' ? !deploysFiles : keepsTask && isOfTask(path);
  const overrides = keepOverrides(view, { object, spec, contents, isFromFiles, isCopied });
  return { write: { spec: overrides.amend(spec), overrides }, former };
}

/** Only files may adopt a service: those of a stack that an earlier release deployed. */
function refuseAdoption(view: StateView, object: KubernetesObject, running: Service | undefined): void {
  if (running === undefined || object.fromFiles !== undefined) return;
  if (view.derived(kubernetesIndex).ownerOf(running.spec.name) !== undefined) return;
  throw new SwarmdError(
    'ALREADY_EXISTS',
    `${object.kind} ${object.name} would replace the service ${running.spec.name}, which has no stored object; deploy the files of its stack once with \`swarmd stack deploy\`, or choose another name`,
  );
}

/** The derived spec with the image, the task or the count of the running service, where that keeps them. */
function withRunningState(
  { view, written }: Change,
  object: KubernetesObject,
  derived: ServiceSpec,
  running: Service | undefined,
  isFromFiles: boolean,
): ServiceSpec {
  const before = view.get('kubernetesObject', object.id);
  let spec = derived;
  if (view.count('image') > 0) {
    // Scaling is no rollout: only files, or a new template, take up a newer build.
    const keepsBuilds =
      !isFromFiles && before !== undefined && deepEqual(templateOf(before), templateOf(object));
    spec = withExactImages(derived, [...view.all('image')], running && { spec: running.spec, keepsBuilds });
  }
  if (running === undefined || before === undefined) return spec;
  const hasLost = spec.task.waitsFor !== undefined && running.spec.task.waitsFor === undefined;
  const keepsTask = hasLost && deepEqual(podSpecOf(before), podSpecOf(object));
  // `service scale` lasts until the workload itself is applied.
  const keepsCount =
    !written.has(object.id) && spec.mode.kind === 'replicated' && spec.autoscale === undefined;
  return {
    ...spec,
    ...(keepsTask && { task: namedSpec(view, running.spec).task }),
    ...(keepsCount && { mode: running.spec.mode }),
  };
}
