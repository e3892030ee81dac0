/**
 * Moves the constraints of a project's services to the new id of a machine that has rejoined (ADR 97).
 * A host name is no proof: a reinstalled machine would start them on empty directories.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { isOfProject } from '../../../model/stack/project.ts';
import { PIN } from '../../../stacks/plan/project/members.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { engineSuccessor } from '../../state/volume-index.ts';

/** One action for each service. Its rollback target stays, and moves too. */
export function followRejoined(view: StateView): Action[] {
  const successors = new Map<string, string>();
  const successorOf = (id: string): string =>
    successors.getOrInsertComputed(id, () => engineSuccessor(view, id)?.id ?? id);
  const moved = (spec: ServiceSpec): ServiceSpec => {
    const { placement } = spec.task;
    const constraints = placement.constraints.map((one) =>
      one.startsWith(PIN) ? PIN + successorOf(one.slice(PIN.length)) : one,
    );
    if (deepEqual(constraints, placement.constraints)) return spec;
    return { ...spec, task: { ...spec.task, placement: { ...placement, constraints } } };
  };
  return [...view.all('service')].flatMap((service): Action[] => {
    if (service.pendingDelete || !isOfProject(service.spec)) return [];
    const spec = moved(service.spec);
    if (spec === service.spec) return [];
    const { updateStatus: _superseded, ...rest } = service;
    const { previousSpec, specVersion, meta } = service;
    const object = {
      ...rest,
      spec,
      specVersion: specVersion + 1,
      ...(previousSpec && { previousSpec: moved(previousSpec) }),
    };
    return [{ kind: 'update', table: 'service', object, expect: meta.version }];
  });
}
