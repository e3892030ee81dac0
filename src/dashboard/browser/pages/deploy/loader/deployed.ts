/**
 * Takes a deployed project into the editor and back.
 * Invariant: the plan of an export that was not edited changes no service.
 */
import { deepEqual } from '../../../../../base/deep-equal.ts';
import { allMounts } from '../../../../../model/pod.ts';
import type { ServiceSpec } from '../../../../../model/spec.ts';
import { copyAt, copyPartsOf } from '../../../../../model/stack/file-copies.ts';
import { isPinnedTo, PIN, pinsOf } from '../../../../../model/stack/project.ts';
import { withDirectoriesOf } from '../../../../../model/volumes/directories.ts';
import { SAFE_UPDATE_LABEL } from '../../../../../model/workload/safe-update.ts';
import type { ProjectPlan } from '../../../../../projects/load.ts';

/** Leaves out an order of updates that the planner chose. It chooses again, since an edit may add a volume. */
export function withoutChosenOrder(spec: ServiceSpec): ServiceSpec {
  const { [SAFE_UPDATE_LABEL]: isChosen, ...labels } = spec.labels;
  const { update, rollback } = spec;
  if (isChosen !== 'true' || update.order !== 'start-first') return spec;
  const order = 'stop-first';
  return { ...spec, labels, update: { ...update, order }, rollback: { ...rollback, order } };
}

/** An `up` on a node stores copies of read-only binds, and names written ones. A file can state neither. */
export function withDeployedBinds(plan: ProjectPlan, deployed: readonly ServiceSpec[]): ProjectPlan {
  const before = new Map(deployed.map((spec) => [spec.name, spec]));
  const services = plan.services.map((spec) => {
    const was = before.get(spec.name);
    if (was === undefined) return spec;
    // On another node, the same path is another directory.
    const directories = deepEqual(pinsOf(spec), pinsOf(was)) ? was.task.placement.directories : [];
    return { ...spec, task: withDirectoriesOf(withCopiesOf(spec.task, was.task), directories ?? []) };
  });
  const parts = services.flatMap(({ task }) => copyPartsOf(task).map(({ name }) => name));
  const secrets = [...new Set([...plan.external.secrets, ...parts])];
  return { ...plan, services, external: { ...plan.external, secrets } };
}

function withCopiesOf(task: ServiceSpec['task'], was: ServiceSpec['task']): ServiceSpec['task'] {
  const binds = allMounts(task).filter(({ type }) => type === 'bind');
  const kept = binds.filter((mount) => allMounts(was).some((one) => deepEqual(one, mount)));
  const copies =
    was.placement.copies?.filter((one) => kept.some((mount) => copyAt(was, mount) === one)) ?? [];
  const home = copies[0]?.home.nodeId;
  if (home === undefined) return task;
  // The export has a pin in place of the copies. A new or changed bind still needs the pin.
  const isFree = !isPinnedTo(was, home) && kept.length === binds.length;
  const constraints = task.placement.constraints.filter((one) => !isFree || one !== PIN + home);
  return { ...task, placement: { ...task.placement, constraints, copies } };
}
