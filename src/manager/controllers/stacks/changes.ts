/** Describes a deployment to its caller: what changes, which tasks restart, and the digest of the plan. */
import { createHmac } from 'node:crypto';
import { assertDefined } from '../../../base/assert.ts';
import type { Service, Task } from '../../../model/objects.ts';
import { isJob } from '../../../model/workload/service-mode.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { ObjectChange, StackTarget } from '../../../model/stack/api.ts';
import { isLive } from '../../../model/task-state.ts';
import { payloadFields } from '../../../stacks/plan/fields.ts';
import { fileIdsOf, fileKinds, splitVersion, type StackFile } from '../../../stacks/plan/file-versions.ts';
import {
  passwordFieldsAfter,
  shownServiceFields,
  withoutPasswords,
} from '../../../stacks/plan/password-fields.ts';
import type { DeploymentPlan } from '../../../stacks/plan/plan.ts';
import { unresolveSpec } from '../../../stacks/plan/resolve.ts';
import { restartedAfter } from '../../planning/dependencies/restarts.ts';
import type { StateView } from '../../state/view.ts';
import { dirtyCheck } from '../../planning/update/dirty.ts';
import { deployedSettings, namedSpec } from '../../records/stacks/snapshot.ts';
import { routeFileIds } from '../../../model/routes/files.ts';
import { awaitsPromotion, isCanary } from '../../../model/canary/status.ts';
import { getsNewFiles } from '../../planning/update/live-files.ts';
import { awaitsImageOf } from '../../planning/update/pod-updates.ts';

/**
 * The changes of a plan, compared with the state before it.
 * @param written the services as the plan stores them, by name.
 * @param retried the services after their retry, which restarts no dependant.
 */
export function describeChanges(
  view: StateView,
  plan: DeploymentPlan,
  written: ReadonlyMap<string, Service>,
  pruned: readonly StackFile[],
  retried: ReadonlyMap<string, Service>,
): ObjectChange[] {
  const named = new Map(plan.definition.services.map((spec) => [spec.name, spec]));
  const nextOf = (name: string): Service => assertDefined(written.get(name), 'an updated service is written');
  const restarting = restartedAfter(
    plan.services.flatMap((one) =>
      one.kind === 'update' ? [[one.existing, nextOf(one.spec.name)] as const] : [],
    ),
    plan.definition.services,
  );
  const { name: stack, passwordFields } = plan.definition;
  const hidden = passwordFieldsAfter(view.get('stack', stack)?.passwordFields, passwordFields);
  const services = plan.services.map((change): ObjectChange => {
    const { name } = change.spec;
    if (change.kind === 'create') return { kind: 'service', name, action: 'create', fields: [] };
    const { id, spec } = change.existing;
    const again = retried.get(name);
    const own = again && { restarts: restartsOf(view, change.existing, again) };
    const all = restarting.has(name) ? { restarts: taskNames(view, change.existing, mayRun) } : own;
    if (change.kind === 'unchanged') return { kind: 'service', name, action: 'keep', id, fields: [], ...all };
    const [was, is] = [namedSpec(view, spec), withNamesOf(named.get(name), change.spec)];
    // The plan may keep the stored container although the files have further keys (ignored-keys.ts).
    const { container } = (change.spec.task.container === spec.task.container ? was : is).task;
    const fields = shownServiceFields(was, { ...is, task: { ...is.task, container } }, hidden);
    const restarts = all?.restarts ?? restartsOf(view, change.existing, nextOf(name));
    const rewritten = taskNames(view, change.existing, (task) => getsNewFiles(view, nextOf(name), task));
    const rewrites = [...new Set(rewritten).difference(new Set(restarts))];
    return {
      kind: 'service',
      name,
      action: 'update',
      id,
      fields,
      restarts,
      ...(rewrites.length > 0 && { rewrites }),
    };
  });
  return [
    ...prerequisiteChanges(plan).map((one) => ({
      ...one,
      fields: withoutPasswords(one.fields, splitVersion(one.name).stem, hidden),
    })),
    ...plan.removed.map((service) => serviceRemoval(view, service)),
    ...services,
    ...pruned.map(
      ({ kind, object: { id, spec } }) =>
        ({ kind, name: spec.name, action: 'remove', id, fields: [] }) as const,
    ),
  ];
}

/** The resolved spec with the references of its definition, since the new objects do not exist yet. */
function withNamesOf(named: ServiceSpec | undefined, resolved: ServiceSpec): ServiceSpec {
  const { task, routes } = unresolveSpec(
    assertDefined(named, 'a planned service is defined'),
    () => undefined,
  );
  return {
    ...resolved,
    ...(routes && { routes }),
    task: { ...task, forceUpdate: resolved.task.forceUpdate },
  };
}

function prerequisiteChanges(plan: DeploymentPlan): ObjectChange[] {
  const updated = plan.services.flatMap((one) => (one.kind === 'update' ? [one.existing.spec] : []));
  const inUse = new Set([...fileIdsOf(updated.map(({ task }) => task)), ...updated.flatMap(routeFileIds)]);
  const created = new Set([...plan.networks, ...plan.secrets, ...plan.configs].map(({ id }) => id));
  const change = (kind: 'network' | 'secret' | 'config', name: string): ObjectChange => {
    const id = assertDefined(plan.ids[`${kind}s`].get(name), 'a planned object has an id');
    return { kind, name, ...(created.has(id) ? { action: 'create' } : { action: 'keep', id }), fields: [] };
  };
  const files = fileKinds.flatMap((kind) =>
    plan.definition[`${kind}s`].map((spec) => {
      const own = change(kind, spec.name);
      const others = plan.otherVersions.get(`${kind}/${spec.name}`) ?? [];
      const used = others.find(({ object }) => inUse.has(object.id));
      const former = used ?? (own.action === 'create' ? others[0] : undefined);
      return former === undefined ? own : { ...own, fields: payloadFields(kind, former.object.spec, spec) };
    }),
  );
  return [...files, ...plan.definition.networks.map(({ name }) => change('network', name))];
}

export function serviceRemoval(view: StateView, service: Service): ObjectChange {
  const { id, spec } = service;
  const restarts = taskNames(view, service, mayRun);
  return { kind: 'service', name: spec.name, action: 'remove', id, fields: [], restarts };
}

/** A task on a node may have started, whatever its last status says. */
function mayRun(task: Task): boolean {
  return isLive(task) && task.nodeId !== '';
}

/** The tasks that an update replaces, including those that had ended and now run again, such as a migration. */
function restartsOf(view: StateView, before: Service, after: Service): string[] {
  if (isJob(after.spec)) {
    if (after.jobIteration === before.jobIteration) return [];
    return taskNames(view, before, (task) => mayRun(task) || task.jobIteration === before.jobIteration);
  }
  const [wasDirty, isDirty] = [dirtyCheck(view, before), dirtyCheck(view, after)];
  // No old task restarts before the promotion.
  if (awaitsPromotion(after))
    return taskNames(view, before, (task) => mayRun(task) && isCanary(after, task) && isDirty(task));
  const hasEnded = (task: Task): boolean =>
    task.finished === true && task.desiredState !== 'remove' && !wasDirty(task);
  return taskNames(
    view,
    before,
    (task) => (mayRun(task) || hasEnded(task)) && (isDirty(task) || awaitsImageOf(view, after, task)),
  );
}

function taskNames(view: StateView, { id, spec }: Service, isAffected: (task: Task) => boolean): string[] {
  const names = [...view.tasksOfService(id)]
    .filter(isAffected)
    .map(({ slot, nodeId }) => `${spec.name}.${spec.mode.kind.startsWith('global') ? nodeId : slot}`);
  return [...new Set(names)].sort();
}

/**
 * Identifies the target and the specs that it was compared with, so neither tasks nor the progress of an update nor
 * autoscaling change it. The target has secrets, so the hash is keyed.
 */
export function planDigest(view: StateView, target: StackTarget, plan: DeploymentPlan): string {
  const [cluster] = view.all('cluster');
  const { stack, definition, revision, prune } = target;
  const stateOf = ({ id, spec }: Service): unknown => [id, deployedSettings(spec)];
  const referenced = new Set<string>();
  for (const { spec } of plan.services)
    for (const id of [
      ...fileIdsOf([spec.task]),
      ...routeFileIds(spec),
      ...spec.task.networks.map((one) => one.target),
    ])
      referenced.add(id);
  for (const { id } of [...plan.networks, ...plan.secrets, ...plan.configs]) referenced.delete(id);
  const facts = [
    ['stack plan', stack, revision, prune, view.get('stack', stack)?.revision ?? 0],
    // Origins name the files as they were given, which does not change the plan.
    definition === null
      ? null
      : {
          ...definition,
          origins: undefined,
          formerValues: definition.formerValues?.map((one) => ({ ...one, origin: '' })),
          formerPayloads: definition.formerPayloads?.map((one) => ({ ...one, origin: '' })),
        },
    plan.services.map((change) => (change.kind === 'update' ? stateOf(change.existing) : change.kind)),
    plan.removed.map(({ id }) => id).sort(),
    [plan.networks, plan.secrets, plan.configs].map((created) => created.map(({ spec }) => spec.name)),
    [...referenced],
    plan.superseded.map(({ object }) => object.id),
  ];
  const key = assertDefined(cluster, 'a manager has a cluster').rootKeyPem;
  return createHmac('sha256', key).update(JSON.stringify(facts)).digest('hex');
}
