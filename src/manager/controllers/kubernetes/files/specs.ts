/** What the service of an object from files has beside its translation: pinned images, and what it keeps. */
import { isSameFormerJob, keepFormerTasks } from '../../../../compat/stacks/translations.ts';
import type { FormerTranslation, KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import type { Service } from '../../../../model/objects.ts';
import { mapContainers } from '../../../../model/pod.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import { pinsDigest } from '../../../../model/workload/pull-policy.ts';
import { clusterDigest } from '../../../../model/images/reference.ts';
import { isHookOfFiles } from '../../../../stacks/formats/kubernetes/workloads/helm-hooks.ts';
import { namedSpec } from '../../../records/stacks/snapshot.ts';
import type { StateView } from '../../../state/view.ts';

/** The platforms hold only while the main container has the image that was pinned. */
export function withPins(spec: ServiceSpec, { images = {}, platforms = [] }: KubernetesObject): ServiceSpec {
  const pins = new Map(Object.entries(images));
  const task = mapContainers(spec.task, (one) => {
    const image = pins.get(one.image);
    return image !== undefined && (pinsDigest(one.pullPolicy) || clusterDigest(image) !== null)
      ? { ...one, image }
      : one;
  });
  const isPinned = platforms.length > 0 && pins.has(spec.task.container.image);
  return { ...spec, task: isPinned ? { ...task, placement: { ...task.placement, platforms } } : task };
}

/** Whether it is a Helm hook that has had its turn. A change of what it uses must not run it again. */
export function hasRun(object: KubernetesObject, running: Service | undefined): boolean {
  return running !== undefined && running.spec.task.waitsFor === undefined && isHookOfFiles(object);
}

/** Only files start an install or an upgrade, so any other change leaves the order of their hooks as it is. */
export function withHookOrder(
  spec: ServiceSpec,
  running: Service | undefined,
  derived: ReadonlyMap<string, ServiceSpec>,
): ServiceSpec {
  if (running === undefined) return spec;
  const { dependsOn: _ofUpgrade, ...rest } = spec;
  const dependsOn = (running.spec.dependsOn ?? []).filter(({ service }) => derived.has(service));
  return dependsOn.length === 0 ? rest : { ...rest, dependsOn };
}

/**
 * Without a spec, the service stays as it is.
 * @param contents the derived secrets and configs, by `KIND/NAME`.
 */
export function withFormerTasks(
  view: StateView,
  { service, former }: KubernetesObject,
  spec: ServiceSpec,
  running: Service | undefined,
  contents: ReadonlyMap<string, string>,
): { readonly spec?: ServiceSpec; readonly former?: FormerTranslation } {
  const isFirst = service === undefined;
  if (running === undefined || spec.selector !== undefined || (!isFirst && former === undefined))
    return { spec };
  const stored = (kind: 'secret' | 'config', name: string): string | undefined =>
    view.byName(kind, name)?.spec.data;
  const kept = keepFormerTasks(
    { spec, contentOf: (kind, name) => contents.get(`${kind}/${name}`) ?? stored(kind, name) },
    { spec: namedSpec(view, running.spec), contentOf: stored },
    former,
  );
  return kept ?? (former && isSameFormerJob(spec, running.spec, former) ? { former } : { spec });
}
