/**
 * Helm's hooks, which `helm template` prints with the other objects. Dependencies between services keep their order.
 * Helm itself orders the hooks that it sends through the API.
 */
import { valueAt } from '../../../../model/kubernetes/document.ts';
import { documentOf, type KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import { containersOf } from '../../../../model/pod.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import type { DependencyCondition } from '../../../../model/stack/dependencies.ts';
import { isJob } from '../../../../model/workload/service-mode.ts';
import type { Field } from '../../field.ts';
import type { StackBuilder } from '../../stack-builder.ts';
import type { Manifest, Workload } from '../objects.ts';

type Hookable = Pick<Manifest, 'kind' | 'field'>;

const annotationOf = ({ field }: Hookable, key: string): Field | undefined =>
  field.get('metadata', 'annotations', key);

/** Empty for an object that is not a hook. */
export function hookEvents(object: Hookable): string[] {
  const events = annotationOf(object, 'helm.sh/hook')?.text().split(',') ?? [];
  return events.map((event) => event.trim().toLowerCase()).filter((event) => event !== '');
}

/** Helm waits for these kinds to end. */
const runsToEnd = ({ kind }: Pick<Manifest, 'kind'>): boolean => kind === 'Job' || kind === 'Pod';

const operationOf = (isUpgrade = false): string => (isUpgrade ? 'upgrade' : 'install');

/** Whether a stored object is a hook that runs only in a deployment that has it in its files. */
export function isHookOfFiles(object: KubernetesObject): boolean {
  if (object.fromFiles === undefined || !runsToEnd(object)) return false;
  return valueAt(documentOf(object), 'metadata', 'annotations', 'helm.sh/hook') !== undefined;
}

/** Reports a hook that this deployment leaves out. What an install hook has created for good is kept in an upgrade. */
export function isDeployed(object: Hookable, isUpgrade: boolean | undefined): boolean {
  const events = hookEvents(object);
  const operation = operationOf(isUpgrade);
  const operations = runsToEnd(object) ? [operation] : [operation, 'install'];
  if (events.length === 0 || events.some((event) => operations.some((one) => event.endsWith(`-${one}`))))
    return true;
  const { field } = object;
  if (events.every((event) => event.startsWith('test'))) field.notApplicable('it is a Helm test');
  else if (events.some((event) => /-(?:install|upgrade)$/.test(event)))
    field.notApplicable(`it is a Helm hook for ${events.join(', ')}, and this is an ${operation}`);
  else if (runsToEnd(object)) field.ignore(`swarmd runs no Helm hooks for ${events.join(', ')}`);
  else field.notApplicable(`it is a Helm hook for ${events.join(', ')}`);
  return false;
}

/** Chains the hooks by weight and name: those before the other workloads, and those after them. */
export function orderHooks(all: readonly Workload[], stack: StackBuilder): void {
  const workloads = all.filter(({ manifest }) => manifest.isFromFiles);
  const operation = operationOf(stack.cluster?.isUpgrade);
  const hooksOf = (phase: string): Workload[] =>
    workloads
      .filter(({ manifest }) => hookEvents(manifest).includes(`${phase}-${operation}`))
      .sort(({ manifest: a }, { manifest: b }) => weightOf(a) - weightOf(b) || (a.name < b.name ? -1 : 1));
  const before = hooksOf('pre');
  const early = new Set(before);
  // Its removal would release the workloads that wait for it, even after a failure.
  for (const hook of before) {
    if (hook.spec.job?.ttlMs === undefined) continue;
    const { ttlMs: _ttlMs, ...job } = hook.spec.job;
    hook.spec = { ...hook.spec, job };
  }
  const after = hooksOf('post').filter((hook) => {
    if (early.has(hook))
      hook.manifest.field.warn('the hook runs once, before the other workloads, and not again after them');
    return !early.has(hook);
  });
  const hooks = new Set([...before, ...after]);
  // A stored hook of an earlier operation has had its turn.
  const isPast = ({ manifest }: Workload): boolean => runsToEnd(manifest) && hookEvents(manifest).length > 0;
  const stages = [
    ...before.map((hook) => [hook]),
    workloads.filter((one) => !hooks.has(one) && !isPast(one)),
    ...after.map((hook) => [hook]),
  ];
  let awaited: readonly Workload[] = [];
  for (const stage of stages) {
    const dependsOn = awaited.map((one) => {
      const condition: DependencyCondition =
        hooks.has(one) && runsToEnd(one.manifest) ? 'completed' : 'started';
      return { service: one.spec.name, condition, required: true, restart: false };
    });
    if (dependsOn.length > 0) for (const one of stage) one.spec = { ...one.spec, dependsOn };
    const started = stage.filter(
      (one) => one.spec.schedule === undefined && (hooks.has(one) || startsAlone(one.spec)),
    );
    if (started.length > 0) awaited = started.sort((a, b) => (a.spec.name < b.spec.name ? -1 : 1));
  }
}

/**
 * Without --wait, Helm runs its hooks as soon as the other objects exist. So an init container may wait for a hook, and
 * so may the readiness that the next task of a StatefulSet needs. A hook waits for no such workload.
 */
function startsAlone(spec: ServiceSpec): boolean {
  const { task, identity, mode } = spec;
  const isOrdered = identity?.start === 'ordered' && mode.kind === 'replicated' && mode.replicas > 1;
  const isGated =
    (task.initContainers ?? []).length > 0 || containersOf(task).some(({ hooks }) => hooks?.postStart);
  return !isOrdered && !isGated && !isJob(spec) && mode.kind !== 'global';
}

/** Helm takes a weight that is not a number for 0. */
function weightOf(hook: Manifest): number {
  return Number(annotationOf(hook, 'helm.sh/hook-weight')?.text()) || 0;
}
