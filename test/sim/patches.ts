/**
 * The means to patch a defect into the code under test. Each returns the function that undoes it. None
 * depends on the text of the source, so a mutant outlasts a restructuring.
 */
import { planners } from '../../src/manager/planning/planners.ts';
import type { Action } from '../../src/manager/state/actions.ts';
import { Store } from '../../src/manager/state/store.ts';
import type { Planner } from '../../src/manager/state/planner.ts';
import type { DerivedState, StateView } from '../../src/manager/state/view.ts';
import type { Service, TableName, Tables } from '../../src/model/objects.ts';
import type { ServiceSpec } from '../../src/model/spec.ts';

type Undo = () => void;

/** By table, what a planner sees in place of each object. */
export type Distortion = { readonly [T in TableName]?: (object: Tables[T], view: StateView) => Tables[T] };

/** Replaces a method of a class until the run ends. */
export function patch<T extends object, K extends keyof T & string>(
  prototype: T,
  method: K,
  replace: (old: T[K]) => T[K],
): Undo {
  const old = prototype[method];
  prototype[method] = replace(old);
  return () => {
    prototype[method] = old;
  };
}

export function together(...undos: readonly Undo[]): Undo {
  return () => {
    for (const undo of undos.toReversed()) undo();
  };
}

/** Wraps the planners with these names, or all of them. */
export function wrapPlanners(names: readonly string[] | 'all', wrap: (plan: Planner) => Planner): Undo {
  const chosen = (names === 'all' ? planners.map(({ name }) => name) : names).map((name) => {
    const planner = planners.find((each) => each.name === name);
    if (planner === undefined) throw new Error(`there is no planner ${name}`);
    return planner as { plan: Planner };
  });
  return together(...chosen.map((planner) => patch(planner, 'plan', wrap)));
}

/** Gives planners a distorted view of the state. */
export function planWith(names: readonly string[] | 'all', distortion: Distortion): Undo {
  return wrapPlanners(names, (plan) => (view, context) => plan(distorted(view, distortion), context));
}

/** Has planners misread the specs of services. A service that they write keeps its true spec. */
export function planWithSpecs(
  names: readonly string[] | 'all',
  change: (spec: ServiceSpec) => ServiceSpec,
): Undo {
  const originals = new WeakMap<ServiceSpec, ServiceSpec>();
  const misread = (service: Service): Service => {
    const spec = change(service.spec);
    originals.set(spec, service.spec);
    return { ...service, spec };
  };
  const restored = (action: Action): Action => {
    if (action.kind !== 'update' || action.table !== 'service') return action;
    const { object } = action;
    return { ...action, object: { ...object, spec: originals.get(object.spec) ?? object.spec } };
  };
  return wrapPlanners(names, (plan) => (view, context) => {
    const result = plan(distorted(view, { service: misread }), context);
    return { ...result, actions: result.actions.map(restored) };
  });
}

/**
 * Changes or drops the actions of every entry, alike on all replicas. It reaches the API and the controllers.
 */
export function rewriteActions(change: (action: Action) => Action | readonly Action[]): Undo {
  return patch(Store.prototype, 'apply', (apply) => {
    return function (this: Store, index, batch) {
      return apply.call(this, index, { ...batch, actions: batch.actions.flatMap(change) });
    };
  });
}

export function distorted(view: StateView, distortion: Distortion): StateView {
  // Planners compare objects by identity, so each object is distorted once.
  const objects = new Map<object, unknown>();
  const derivedStates = new Map<unknown, DerivedState>();
  const seen = <T extends TableName>(table: T, object: Tables[T]): Tables[T] =>
    objects.getOrInsertComputed(object, () => distortion[table]?.(object, view) ?? object) as Tables[T];
  const changed: StateView = {
    index: view.index,
    get: (table, id) => {
      const object = view.get(table, id);
      return object && seen(table, object);
    },
    all: (table) => [...view.all(table)].map((object) => seen(table, object)),
    count: (table) => view.count(table),
    byName: (table, name) => {
      const object = view.byName(table, name);
      return object && seen(table, object);
    },
    tasksOfService: (id) => [...view.tasksOfService(id)].map((task) => seen('task', task)),
    tasksOfNode: (id) => [...view.tasksOfNode(id)].map((task) => seen('task', task)),
    outcome: (key) => view.outcome(key),
    derived: (create) =>
      derivedStates.getOrInsertComputed(create, () => create(changed)) as ReturnType<typeof create>,
  };
  return changed;
}
