/**
 * Turns a change of a stack's Kubernetes objects into one deployment (ADR 116).
 * Invariants:
 * - A service is written only if its object is, or if its derivation has changed.
 * - The loss of something that a workload uses replaces none of its tasks.
 * - What has waited takes effect within the rights of whoever wrote it, not of whoever ends the wait.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { hasCode, type SwarmdError } from '../../../base/errors.ts';
import { SetMap } from '../../../base/set-map.ts';
import { type Caller, OWN_CALLER } from '../../../model/access/caller.ts';
import {
  DERIVED_LABEL,
  type KubernetesObject,
  objectId,
  type ObjectName,
} from '../../../model/kubernetes/objects.ts';
import { type Service, STACK_LABEL } from '../../../model/objects.ts';
import type { ConfigSpec, ServiceSpec } from '../../../model/spec.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';
import type { ManifestsOutcome } from '../../../model/stack/manifests.ts';
import type { StackWarning } from '../../../stacks/compose/yaml/reader.ts';
import { STORED } from '../../../stacks/formats/kubernetes/derive.ts';
import { mapServiceFiles } from '../../../stacks/plan/resolve.ts';
import { admitDelegated, admitPlanning } from '../../admission/confinement.ts';
import { reachActions } from '../../admission/reach-grants.ts';
import { objectWrite } from '../../records/stacks/kubernetes-objects.ts';
import { pageSnapshots } from '../../records/stacks/pages.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import type { Action } from '../../state/actions.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { DerivedState, StateView } from '../../state/view.ts';
import { storesClaims } from '../../state/volume-claims.ts';
import { type Deployment, prepareDeployment } from '../stacks/deployment.ts';
import type { DeploymentContext, DeploymentRequest } from '../stacks/request.ts';
import { ClaimBinder } from './claims/binding.ts';
import { requireTargets, withPolicy } from './claims/policies.ts';
import { dependentClaims, objectRelease, remainderOf, withDeletions } from './claims/removal.ts';
import { withRollbackMark } from './claims/rollback.ts';
import { changedPolicies, protectionWarnings } from './claims/warnings.ts';
import { type Change, type Derived, deriveServices } from './derivation.ts';
import { formerKeysAfter, type ObjectChanges, objectsAfter, writtenObjects } from './drafts.ts';
import { networkWarnings } from './network-warnings.ts';
import { type ObjectPlan, planObject } from './object-plan.ts';
import { withUpdaterRights } from './overrides/keep.ts';
import { checkPodSecurity, checkRemoval } from './pod-security.ts';
import { scopeOf } from './scope.ts';
import { existingFor } from './surroundings.ts';

export interface ObjectDeployment extends Deployment {
  /** Of the written objects, with their images as they name them. */
  readonly derived: Pick<ManifestsOutcome, 'workloads'> & {
    readonly warnings: readonly StackWarning[];
    readonly claimPolicies: NonNullable<ManifestsOutcome['claimPolicies']>;
    readonly claimWarnings: readonly string[];
  };
}

/**
 * Throws if the objects cannot be deployed. With `request.prune`, services that no object derives are removed too.
 * @param isScoped whether to derive, plan and record only what the change affects (ADR 167).
 */
export function prepareObjects(
  context: DeploymentContext,
  request: DeploymentRequest,
  changes: ObjectChanges,
  isScoped = false,
): ObjectDeployment {
  const { view } = context;
  const { stack } = request;
  const written = new Set(changes.writes.map((one) => objectId(stack, one)));
  const orphans = orphansOf(view, stack).filter(({ id }) => !written.has(id));
  const removals = [...new Set([...changes.removals, ...orphans])];
  const drafts = writtenObjects(context, stack, { ...changes, removals }, request.by).map((one) =>
    withRollbackMark(view, withPolicy(one), Boolean(request.manifests)),
  );
  const remainders = removals.flatMap((one) => remainderOf(view, one) ?? []);
  const refusals = new Map<string, string>();
  const rivals: KubernetesObject[] = [];
  for (;;) {
    const stored = isScoped
      ? scopeOf(view, stack, [...drafts, ...rivals], removals)
      : view.derived(kubernetesIndex).ofStack(stack);
    const unplaced = objectsAfter(stored, drafts, removals);
    const binder = storesClaims(view)
      ? new ClaimBinder(view, stack, [...unplaced, ...remainders])
      : undefined;
    const objects = unplaced.map((one) => withUpdaterRights(view, binder?.placed(one) ?? one));
    const change: Change = {
      ...changes,
      removals,
      view,
      stack,
      objects,
      written,
      refusals,
      binder,
      isScoped,
    };
    const derived = deriveServices(change);
    const missed = ownersOutside(view, stored, derived);
    rivals.push(...missed);
    if (missed.length > 0) continue;
    const { deployment, next } = prepareChange(context, request, change, derived);
    const refused = refusedObjects(change, next, deployment.objectActions());
    if (refused.length === 0) return deployment;
    for (const [id, reason] of refused) refusals.set(id, reason);
  }
}

/** The objects whose services' names the translator has given away, because they were not in its scope. */
function ownersOutside(
  view: StateView,
  scope: readonly KubernetesObject[],
  { whole }: Derived,
): KubernetesObject[] {
  const ids = new Set(scope.map(({ id }) => id));
  return whole.services
    .flatMap(({ name }) => view.derived(kubernetesIndex).ownerOf(name) ?? [])
    .filter(({ id, stack }) => stack === whole.name && !ids.has(id));
}

/** Derives the stack again after a change outside it. */
export function upkeepActions(context: DeploymentContext, stack: string): readonly Action[] {
  const request = { stack, definition: null, revision: null, prune: false };
  return prepareObjects(context, request, { writes: [], removals: [] }).unrecordedActions();
}

/** By stack, the objects that have changed, or whose services have, since they were last seen with them. */
function possibleOrphans(view: StateView): DerivedState & { readonly ids: SetMap<string> } {
  const [ids, index] = [new SetMap<string>(), view.derived(kubernetesIndex)];
  for (const { stack, id } of view.all('kubernetesObject')) ids.set(stack, id, true);
  return {
    ids,
    changed({ table, id, before, after }) {
      if (table === 'kubernetesObject') ids.set((after ?? before)?.stack ?? '', id, after !== null);
      const owner = table === 'service' && before && index.ownerOf(before.spec.name);
      if (owner) ids.set(owner.stack, owner.id, true);
    },
  };
}

/** The objects whose services were removed by other commands. They go too. */
export function orphansOf(view: StateView, stack: string): KubernetesObject[] {
  const { ids } = view.derived(possibleOrphans);
  return [...ids.get(stack)].sort().flatMap((id) => {
    const object = view.get('kubernetesObject', id);
    if (object?.service !== undefined && view.byName('service', object.service) === undefined) return object;
    ids.set(stack, id, false);
    return [];
  });
}

/** @returns with the deployment, the objects as it stores them. */
function prepareChange(
  context: DeploymentContext,
  request: DeploymentRequest,
  change: Change,
  derived: Derived,
): { readonly deployment: ObjectDeployment; readonly next: readonly KubernetesObject[] } {
  const plans = change.objects.map((object) =>
    planObject(change, derived, object, Boolean(request.manifests)),
  );
  const next = plans.map(({ object }) => object);
  const checkWarnings = checkChange(change, request.by ?? OWN_CALLER, next);
  const deployment = deployPlans(context, request, change, derived, plans);
  return { deployment: { ...deployment, derived: reportOf(change, derived, plans, checkWarnings) }, next };
}

/** Throws if `writer` may not write or remove these objects. Returns the warnings about the written ones. */
function checkChange(
  { view, stack, writes, written, removals }: Change,
  writer: Caller,
  next: readonly KubernetesObject[],
): StackWarning[] {
  for (const one of removals) checkRemoval(writer, one, next);
  const removed = new Set(removals.map(({ id }) => id));
  const has = (name: ObjectName): boolean => {
    const id = objectId(stack, name);
    return written.has(id) || (!removed.has(id) && view.get('kubernetesObject', id) !== undefined);
  };
  const networkWarningsOf = networkWarnings({ view, stack, has, writer });
  const marks = new Map(writes.map((one) => [objectId(stack, one), one.node?.mark]));
  return next
    .filter(({ id }) => written.has(id))
    .flatMap((one) => {
      requireTargets(view, one);
      const { file = STORED, line = 1 } = marks.get(one.id) ?? {};
      const messages = [...checkPodSecurity(view, writer, one, next), ...networkWarningsOf(one)];
      return messages.map((message) => ({ file, line, key: `${one.kind}/${one.name}`, message }));
    });
}

/** One deployment that writes the plans' services and objects, and removes the services that lost their object. */
function deployPlans(
  context: DeploymentContext,
  request: DeploymentRequest,
  change: Change,
  { whole, impliedClaims }: Derived,
  plans: readonly ObjectPlan[],
): Deployment {
  const { view, stack, removals } = change;
  const next = plans.map(({ object }) => object);
  const writes = plans.flatMap(({ write }) => write ?? []);
  const deployed = deployedServices(change, next);
  const definition = {
    ...definitionFor(view, whole, writes.map(({ spec }) => spec).sort(byName)),
    disabledServices: sparedFromPruning(view, deployed, next, request.prune),
  };
  if (request.by !== undefined) admitPlanning(view, request.by, { ...request, definition });
  const logins = plans.flatMap(({ login }) => (login ? [login] : []));
  const overrides = new Map(writes.map((write) => [write.spec.name, write.overrides]));
  const hasServices = next.some(({ service }) => service !== undefined);
  const objectActions = (planned: ReadonlyMap<string, Service>): Action[] =>
    withDeletions(
      [
        ...removals.flatMap((one) => objectRelease(view, one)),
        ...next.flatMap((one) => objectWrite(view, one, planned, context.nowMs())),
        ...(hasServices ? reachActions(view, stack, request.by ?? OWN_CALLER) : []),
      ],
      dependentClaims(view, removals),
      context.nowMs(),
    );
  return prepareDeployment(context, {
    ...request,
    definition,
    prune: true,
    registryAuth: { ...Object.fromEntries(logins), ...request.registryAuth },
    with: {
      objectActions,
      rescaled: rescaledServices(change),
      amend: (spec) => overrides.get(spec.name)?.amend(spec) ?? spec,
      ...(change.isScoped && {
        part: {
          existing: existingFor(view, definition, deployed),
          snapshots: (current, actions) => pageSnapshots(view, stack, current, actions),
        },
      }),
      stack: {
        ...formerKeysAfter(view.get('stack', stack), [...removals, ...impliedClaims]),
        ...(hasServices && { isReachGiven: true }),
      },
    },
  });
}

const byName = (a: ServiceSpec, b: ServiceSpec): number => (a.name < b.name ? -1 : 1);

/** The existing services that the change can affect. */
function deployedServices(
  { view, stack, objects, removals, isScoped }: Change,
  next: readonly KubernetesObject[],
): readonly Service[] {
  if (!isScoped) return objectsOf(view, stack).services;
  const names = new Set([...removals, ...objects, ...next].flatMap(({ service }) => service ?? []));
  return [...names].flatMap((name) => view.byName('service', name) ?? []);
}

/** The names of the services that an object still derives and, unless `prunes`, of those that no object has derived. */
function sparedFromPruning(
  view: StateView,
  deployed: readonly Service[],
  next: readonly KubernetesObject[],
  prunes: boolean,
): string[] {
  const index = view.derived(kubernetesIndex);
  const stillDerived = new Set(next.map(({ service }) => service));
  return deployed
    .map(({ spec }) => spec.name)
    .filter((name) => stillDerived.has(name) || (!prunes && index.ownerOf(name) === undefined));
}

/** As in Kubernetes, a write through the API sets the count of an autoscaled workload. Files keep it. */
function rescaledServices({ view, stack, writes }: Change): Set<string> {
  return new Set(
    writes.flatMap((one) =>
      one.fromFiles === undefined ? (view.get('kubernetesObject', objectId(stack, one))?.service ?? []) : [],
    ),
  );
}

/** The definition of these services alone. Its secrets and configs are labelled, so that unused ones are found. */
function definitionFor(
  view: StateView,
  whole: StackDefinition,
  services: readonly ServiceSpec[],
): StackDefinition {
  const used = new Set<string>();
  for (const spec of services)
    mapServiceFiles(spec, (kind, reference) => {
      used.add(`${kind}/${reference.name}`);
      return reference;
    });
  const files = (kind: 'secret' | 'config'): ConfigSpec[] =>
    whole[`${kind}s`]
      .filter(({ name }) => used.has(`${kind}/${name}`))
      .map((spec) => ({ ...spec, labels: { ...spec.labels, [DERIVED_LABEL]: 'true' } }));
  // No manifest has options for a network, so one that was created for the stack, such as an encrypted one, keeps its own.
  const networks = whole.networks.map((spec) => {
    const found = view.byName('network', spec.name)?.spec;
    return found?.labels[STACK_LABEL] === whole.name ? found : spec;
  });
  return { ...whole, networks, services, secrets: files('secret'), configs: files('config') };
}

/** The report of the change for its writer. */
function reportOf(
  { view, objects, written, binder }: Change,
  { whole }: Derived,
  plans: readonly ObjectPlan[],
  checkWarnings: readonly StackWarning[],
): ObjectDeployment['derived'] {
  const specs = new Map(whole.services.map((spec) => [spec.name, spec]));
  const stored = plans.map(({ object }) => object).filter(({ id }) => written.has(id));
  const workloads = stored.flatMap(({ kind, namespace, name, service = '' }) => {
    const spec = specs.get(service);
    return spec === undefined ? [] : { kind, namespace, name, spec };
  });
  return {
    workloads: workloads.sort((a, b) => byName(a.spec, b.spec)),
    warnings: [...plans.flatMap(({ warnings }) => warnings), ...checkWarnings],
    claimWarnings: [
      ...objects.flatMap((one) => (written.has(one.id) && binder?.warnings(one)) || []),
      ...plans.flatMap(({ write }) => write?.overrides?.warnings ?? []),
      ...protectionWarnings(view, stored),
    ],
    claimPolicies: changedPolicies(view, stored),
  };
}

/** The objects that this change would let take effect beyond the rights of their writers, with the refusals. */
function refusedObjects(
  { view, objects, written, refusals }: Change,
  next: readonly KubernetesObject[],
  actions: readonly Action[],
): [id: string, reason: string][] {
  const writes = actions.filter((one) => one.kind === 'create' || one.kind === 'update');
  const used = writes.filter(({ table }) => table === 'network' || table === 'secret' || table === 'config');
  const services = writes.filter((one) => one.table === 'service');
  const writesByName = Map.groupBy(services, ({ object }) => object.spec.name);
  const selectors = services.filter(({ object }) => object.spec.selector !== undefined);
  return objects.flatMap(({ id, kind, by, pending, service }, i): [string, string][] => {
    if (by === undefined || kind === 'Service' || written.has(id) || refusals.has(id)) return [];
    // A route has no service of its own.
    const isRoute = kind === 'Ingress' || kind === 'HTTPRoute';
    const hasWaited = isRoute && pending !== undefined && !deepEqual(pending, next[i]?.pending);
    const effects = service === undefined ? (hasWaited ? selectors : []) : (writesByName.get(service) ?? []);
    try {
      if (effects.length > 0) admitDelegated(view, by, [...used, ...effects]);
      return [];
    } catch (error) {
      if (!hasCode(error, 'PERMISSION_DENIED')) throw error;
      return [[id, (error as SwarmdError).message]];
    }
  });
}
