/** Keeps services with their data, as they are under Compose, where there is only one machine. */
import type { Service } from '../../model/objects.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { type ConstraintNode, parseConstraint } from '../../model/placement/constraint.ts';
import { localVolumeSources } from '../../model/placement/local-volumes.ts';
import type { StackPlan } from './load-stack.ts';

const PIN = 'node.id==';

/**
 * Makes `required` the default volume affinity, and constrains the services that have relative binds to `nodeId`, the
 * node of the machine that has the files.
 */
export function stayWithData(plan: StackPlan, nodeId: string): StackPlan {
  const bound = new Set(plan.relativeBinds.map(({ service }) => service));
  const services = plan.services.map((spec): ServiceSpec => {
    let { placement } = spec.task;
    if (needsVolumeAffinity(spec)) placement = { ...placement, volumeAffinity: 'required' };
    if (bound.has(spec.name))
      placement = { ...placement, constraints: [...placement.constraints, PIN + nodeId] };
    return { ...spec, task: { ...spec.task, placement } };
  });
  return { ...plan, services };
}

/** An error for each service whose relative binds are on `node`, while one of its constraints excludes that node. */
export function bindConflicts({ services, relativeBinds }: StackPlan, node: ConstraintNode): string[] {
  const binds = Map.groupBy(relativeBinds, ({ service }) => service);
  return services.flatMap(({ name, task }) => {
    const [bind] = binds.get(name) ?? [];
    if (bind === undefined) return [];
    const unmet = task.placement.constraints.find((text) => {
      const constraint = parseConstraint(text);
      return constraint.ok && !constraint.value.holds(node);
    });
    if (unmet === undefined) return [];
    return `${bind.origin}: ${bind.source} is on this node (${node.description.hostname}), which the constraint ${unmet} excludes. Use a config, a named volume or an absolute path on the nodes, or change the constraint`;
  });
}

/** The services with relative binds that an earlier deployment kept on another node than `nodeId`. */
export function leavingTheirData(
  { relativeBinds }: StackPlan,
  deployed: readonly Service[],
  nodeId: string,
): string[] {
  const bound = new Set(relativeBinds.map(({ service }) => service));
  const isElsewhere = (constraint: string): boolean =>
    constraint.startsWith(PIN) && constraint !== PIN + nodeId;
  return deployed.flatMap(({ spec: { name, task } }) =>
    bound.has(name) && task.placement.constraints.some(isElsewhere) ? name : [],
  );
}

function needsVolumeAffinity({ mode, task }: ServiceSpec): boolean {
  if (mode.kind === 'global' || mode.kind === 'global-job') return false;
  return task.placement.volumeAffinity === undefined && localVolumeSources(task).length > 0;
}
