/**
 * Turns a change of a stack's Kubernetes objects into one deployment (ADR 116).
 * Invariants:
 * - A service is written only if its object is, or if its derivation has changed.
 * - The loss of something that a workload uses replaces none of its tasks.
 * - What has waited takes effect within the rights of whoever wrote it, not of whoever ends the wait.
 */
import { createHash } from 'node:crypto';
import { compact } from '../../../base/compact.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import { OWN_CALLER } from '../../../model/access/caller.ts';
import { withExactImages } from '../../../model/images/resolve.ts';
import {
  DERIVED_LABEL,
  isDerivedFrom,
  type KubernetesObject,
  objectId,
  type ObjectName,
} from '../../../model/kubernetes/objects.ts';
import { type Service, STACK_LABEL } from '../../../model/objects.ts';
import type { ConfigSpec, ServiceSpec } from '../../../model/spec.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';
import type { ManifestsOutcome } from '../../../model/stack/manifests.ts';
import { toDefinition } from '../../../stacks/compose/definition.ts';
import type { StackWarning } from '../../../stacks/compose/yaml/reader.ts';
import {
  type Derivation,
  type DerivationInput,
  deriveStack,
  STORED,
} from '../../../stacks/formats/kubernetes/derive.ts';
import { mapServiceFiles } from '../../../stacks/plan/resolve.ts';
import { reachActions } from '../../admission/reach-grants.ts';
import { admitDelegated, admitPlanning } from '../../admission/confinement.ts';
import { objectWrite } from '../../records/stacks/kubernetes-objects.ts';
import { namedSpec, objectsOf } from '../../records/stacks/snapshot.ts';
import type { Action } from '../../state/actions.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { DerivedState, StateView } from '../../state/view.ts';
import { type Deployment, prepareDeployment } from '../stacks/deployment.ts';
import type { DeploymentContext, DeploymentRequest } from '../stacks/request.ts';
import { formerKeysAfter, type ObjectChanges, objectsAfter, writtenObjects } from './drafts.ts';
import { isOfTask, keepOverrides, type Kept, withUpdaterRights } from './overrides/keep.ts';
import { networkWarnings } from './network-warnings.ts';
import { hasRun, withFormerTasks, withHookOrder, withPins } from './files/specs.ts';
import { checkPodSecurity, checkRemoval } from './pod-security.ts';
import { pullCredentials, pullSecretsOf } from './pull-secrets.ts';
import { existingFor, podSpecOf, sharedObjects, surroundingsOf, templateOf } from './surroundings.ts';
import { ClaimBinder } from './claims/binding.ts';
import { requireTargets, withPolicy } from './claims/policies.ts';
import { dependentClaims, objectRelease, remainderOf, withDeletions } from './claims/removal.ts';
import { storesClaims } from '../../state/volume-claims.ts';
import { withRollbackMark } from './claims/rollback.ts';
import { changedPolicies, protectionWarnings } from './claims/warnings.ts';
import { scopeOf } from './scope.ts';
import { pageSnapshots } from '../../records/stacks/pages.ts';
import { SetMap } from '../../../base/set-map.ts';

export interface ObjectDeployment extends Deployment {
  /** Of the written objects, with their images as they name them. */
  readonly derived: Pick<ManifestsOutcome, 'workloads'> & {
    readonly warnings: readonly StackWarning[];
    readonly claimPolicies: NonNullable<ManifestsOutcome['claimPolicies']>;
    readonly claimWarnings: readonly string[];
  };
}

/** One change, with the objects of its stack or its scope after it. */
interface Change extends ObjectChanges {
  readonly view: StateView;
  readonly stack: string;
  readonly objects: readonly KubernetesObject[];
  /** The ids of the written objects. */
  readonly written: ReadonlySet<string>;
  /** Why an object may not take effect, by its id. */
  readonly held: Map<string, string>;
  readonly isScoped?: boolean;
  readonly binder?: ClaimBinder | undefined;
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
  const own = writtenObjects(context, stack, { ...changes, removals }, request.by).map((one) =>
    withRollbackMark(view, withPolicy(one), Boolean(request.manifests)),
  );
  const remainders = removals.flatMap((one) => remainderOf(view, one) ?? []);
  const held = new Map<string, string>();
  const rivals: KubernetesObject[] = [];
  for (;;) {
    const stored = isScoped
      ? scopeOf(view, stack, [...own, ...rivals], removals)
      : view.derived(kubernetesIndex).ofStack(stack);
    const drafted = objectsAfter(stored, own, removals);
    const binder = storesClaims(view) ? new ClaimBinder(view, stack, [...drafted, ...remainders]) : undefined;
    const objects = drafted.map((one) => withUpdaterRights(view, binder?.placed(one) ?? one));
    const change: Change = { ...changes, removals, view, stack, objects, written, held, binder, isScoped };
    const derived = deriveServices(change);
    const missed = ownersOutside(view, stored, derived);
    rivals.push(...missed);
    if (missed.length > 0) continue;
    const { deployment, next } = prepareChange(context, request, change, derived);
    const refused = refusedObjects(change, next, deployment.objectActions());
    if (refused.length === 0) return deployment;
    for (const [id, reason] of refused) held.set(id, reason);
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

/** Throws COMPOSE for errors in the objects. */
export function derive({
  view,
  stack,
  objects,
  writes,
  removals,
  held,
  binder,
}: Omit<Change, 'written'>): Derivation & Pick<DerivationInput, 'borrow'> {
  const nodes = new Map(
    writes.flatMap((one) => (one.node ? [[objectId(stack, one), one.node] as const] : [])),
  );
  const own = objects.filter((one) => isDerivedFrom(one) && (one.service !== undefined || !held.has(one.id)));
  const { facts, ...outside } = surroundingsOf(view, stack);
  const record = view.get('stack', stack);
  const { formerKeys } = { ...record, ...formerKeysAfter(record, removals) };
  const derivation = deriveStack({
    stack,
    objects: [...sharedObjects(view, stack), ...own],
    nodes,
    facts: { ...facts, formerKeys: new Map(formerKeys) },
    claimsOf: (workload) => binder?.claimsOf(workload),
    ...outside,
  });
  return { ...derivation, borrow: outside.borrow };
}

interface DerivedService {
  readonly spec: ServiceSpec | undefined;
  readonly auth: string | undefined;
  readonly uses: readonly string[];
  readonly derivation: string | undefined;
}

export interface Derived extends Omit<Derivation, 'plan'> {
  readonly whole: StackDefinition;
  /** Of the secrets and configs, by `KIND/NAME`. */
  readonly contents: ReadonlyMap<string, string>;
  readonly serviceOf: (object: KubernetesObject, deploysFiles: boolean) => DerivedService;
}

/** Like {@link derive}, with what each service has beside its translation. */
export function deriveServices(change: Omit<Change, 'written'>): Derived {
  const { view, objects } = change;
  const { plan, outcomes, impliedClaims, borrow } = derive(change);
  const byId = new Map(objects.map((one) => [one.id, one]));
  const whole = toDefinition(plan);
  const specs = new Map(whole.services.map((spec) => [spec.name, spec]));
  const contents = new Map([
    ...whole.secrets.map(({ name, data }) => [`secret/${name}`, data] as const),
    ...whole.configs.map(({ name, data }) => [`config/${name}`, data] as const),
  ]);
  const serviceOf = (object: KubernetesObject, deploysFiles: boolean): DerivedService => {
    const { service = '', uses = [] } = outcomes.get(object.id) ?? {};
    const derived = specs.get(service);
    const pinned = derived && withPins(derived, object);
    const spec =
      pinned && (deploysFiles ? pinned : withHookOrder(pinned, view.byName('service', service), specs));
    const pull = pullSecretsOf(object, byId, borrow);
    const auth = spec && pullCredentials(view, pull.secrets, spec);
    return { spec, auth, uses: [...uses, ...pull.uses], derivation: spec && digestOf(spec, contents, auth) };
  };
  return { whole, contents, outcomes, impliedClaims, serviceOf };
}

function prepareChange(
  context: DeploymentContext,
  request: DeploymentRequest,
  change: Change,
  { whole, contents, outcomes, impliedClaims, serviceOf }: Derived,
): { readonly deployment: ObjectDeployment; readonly next: readonly KubernetesObject[] } {
  const { view, stack, objects, written, held, removals } = change;
  const specs = new Map(whole.services.map((spec) => [spec.name, spec]));
  const overridden = new Map<string, Kept>();
  const amend = (spec: ServiceSpec): ServiceSpec => overridden.get(spec.name)?.amend(spec) ?? spec;
  const services: ServiceSpec[] = [];
  const registryAuth: Record<string, string> = {};
  const warnings: StackWarning[] = [];
  const next = objects.map((object): KubernetesObject => {
    const outcome = outcomes.get(object.id);
    const reason = held.get(object.id);
    if (reason !== undefined) {
      const key = `${object.kind}/${object.name}`;
      warnings.push({ file: STORED, line: 1, key, message: `it stays as it is, because ${reason}` });
      return { ...object, pending: [reason] };
    }
    if (outcome === undefined) return object;
    const running = view.byName('service', outcome.service ?? '');
    const { spec, auth, uses, derivation } = serviceOf(object, Boolean(request.manifests));
    const isWritten = written.has(object.id);
    let { former } = object;
    if (spec !== undefined && (isWritten || (derivation !== object.derivation && !hasRun(object, running)))) {
      requireOwn(view, object, running);
      const isFromFiles = isWritten && Boolean(request.manifests);
      const stated = specToWrite(change, object, spec, running, isFromFiles);
      const kept = withFormerTasks(view, object, stated, running, contents);
      if (kept.spec !== undefined && clusterSupports(view, 'kubernetesWrites')) {
        const keepsTask = kept.former !== undefined || stated.task.waitsFor !== spec.task.waitsFor;
        const isCopied = (path: string): boolean =>
          path === 'dependsOn' ? !request.manifests : keepsTask && isOfTask(path);
        overridden.set(
          spec.name,
          keepOverrides(view, { object, spec: kept.spec, contents, isFromFiles, isCopied }),
        );
      }
      if (kept.spec !== undefined) services.push(amend(kept.spec));
      former = kept.former;
      if (auth !== undefined) registryAuth[spec.name] = auth;
    }
    // Another object has taken one of its ports, or has left one.
    const hasMoved =
      spec &&
      running &&
      derivation !== object.derivation &&
      !deepEqual(spec.endpoint.ports, running.spec.endpoint.ports);
    if (isWritten || hasMoved === true) warnings.push(...outcome.warnings);
    return compact({
      ...(overridden.get(outcome.service ?? '')?.object ?? object),
      isAhead: undefined,
      service: outcome.service,
      derivation,
      former,
      boundTo: outcome.boundTo ?? object.boundTo,
      pending: outcome.waits.length === 0 ? undefined : outcome.waits.map((one) => `waits for ${one}`),
      uses: uses.length === 0 ? undefined : uses,
    }) as KubernetesObject;
  });
  const writer = request.by ?? OWN_CALLER;
  for (const one of removals) checkRemoval(writer, one, next);
  const leaving = new Set(removals.map(({ id }) => id));
  const has = (name: ObjectName): boolean => {
    const id = objectId(stack, name);
    return written.has(id) || (!leaving.has(id) && view.get('kubernetesObject', id) !== undefined);
  };
  const warningsOf = networkWarnings({ view, stack, has, writer });
  const marks = new Map(change.writes.map((one) => [objectId(stack, one), one.node?.mark]));
  for (const one of next.filter(({ id }) => written.has(id))) {
    requireTargets(view, one);
    const { file = STORED, line = 1 } = marks.get(one.id) ?? {};
    warnings.push(
      ...[...checkPodSecurity(view, writer, one, next), ...warningsOf(one)].map((message) => ({
        file,
        line,
        key: `${one.kind}/${one.name}`,
        message,
      })),
    );
  }
  const index = view.derived(kubernetesIndex);
  const owned = new Set(next.map(({ service }) => service));
  const names = new Set([...removals, ...objects, ...next].flatMap(({ service }) => service ?? []));
  const deployed = change.isScoped
    ? [...names].flatMap((name) => view.byName('service', name) ?? [])
    : objectsOf(view, stack).services;
  const staying = deployed
    .map(({ spec }) => spec.name)
    .filter((name) => owned.has(name) || (!request.prune && index.ownerOf(name) === undefined));
  const hasServices = next.some(({ service }) => service !== undefined);
  const objectActions = (planned: ReadonlyMap<string, Service>): Action[] =>
    withDeletions(
      [
        ...removals.flatMap((one) => objectRelease(view, one)),
        ...next.flatMap((one) => objectWrite(view, one, planned, context.nowMs())),
        ...(hasServices ? reachActions(view, stack, writer) : []),
      ],
      dependentClaims(view, removals),
      context.nowMs(),
    );
  services.sort((a, b) => (a.name < b.name ? -1 : 1));
  const definition = { ...definitionFor(view, whole, services), disabledServices: staying };
  if (request.by !== undefined) admitPlanning(view, request.by, { ...request, definition });
  const deployment = prepareDeployment(context, {
    ...request,
    definition,
    prune: true,
    registryAuth: { ...registryAuth, ...request.registryAuth },
    with: {
      objectActions,
      rescaled: rescaledServices(change),
      amend,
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
  const workloads = next.flatMap(({ id, kind, namespace, name, service = '' }) => {
    const spec = written.has(id) ? specs.get(service) : undefined;
    return spec === undefined ? [] : { kind, namespace, name, spec };
  });
  const claimWarnings = objects.flatMap((one) => (written.has(one.id) && change.binder?.warnings(one)) || []);
  const own = next.filter(({ id }) => written.has(id));
  claimWarnings.push(...overridden.values().flatMap((one) => one.warnings), ...protectionWarnings(view, own));
  const derived = {
    workloads: workloads.sort((a, b) => (a.spec.name < b.spec.name ? -1 : 1)),
    warnings,
    claimWarnings,
    claimPolicies: changedPolicies(view, own),
  };
  return { deployment: { ...deployment, derived }, next };
}

/** As in Kubernetes, a write through the API sets the count of an autoscaled workload. Files keep it. */
function rescaledServices({ view, stack, writes }: Change): Set<string> {
  return new Set(
    writes.flatMap((one) =>
      one.fromFiles === undefined ? (view.get('kubernetesObject', objectId(stack, one))?.service ?? []) : [],
    ),
  );
}

/** Only files may adopt a service: those of a stack that an earlier release deployed. */
function requireOwn(view: StateView, object: KubernetesObject, running: Service | undefined): void {
  if (running === undefined || object.fromFiles !== undefined) return;
  if (view.derived(kubernetesIndex).ownerOf(running.spec.name) !== undefined) return;
  throw new SwarmdError(
    'ALREADY_EXISTS',
    `${object.kind} ${object.name} would replace the service ${running.spec.name}, which has no stored object; deploy the files of its stack once with \`swarmd stack deploy\`, or choose another name`,
  );
}

function digestOf(spec: ServiceSpec, contents: ReadonlyMap<string, string>, auth = ''): string {
  const hash = createHash('sha256').update(JSON.stringify([spec, auth]));
  mapServiceFiles(spec, (kind, reference) => {
    hash.update(`${contents.get(`${kind}/${reference.name}`)} `);
    return reference;
  });
  return hash.digest('base64url');
}

function specToWrite(
  { view, written }: Change,
  object: KubernetesObject,
  derived: ServiceSpec,
  running: Service | undefined,
  isDeployed: boolean,
): ServiceSpec {
  const before = view.get('kubernetesObject', object.id);
  let spec = derived;
  if (view.count('image') > 0) {
    // Scaling is no rollout: only files, or a new template, take up a newer build.
    const keepsBuilds =
      !isDeployed && before !== undefined && deepEqual(templateOf(before), templateOf(object));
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

/** The objects that this change would let take effect beyond the rights of their writers, with the refusals. */
function refusedObjects(
  { view, objects, written, held }: Change,
  next: readonly KubernetesObject[],
  actions: readonly Action[],
): [id: string, reason: string][] {
  const writes = actions.filter((one) => one.kind === 'create' || one.kind === 'update');
  const used = writes.filter(({ table }) => table === 'network' || table === 'secret' || table === 'config');
  const services = writes.filter((one) => one.table === 'service');
  const byName = Map.groupBy(services, ({ object }) => object.spec.name);
  const selectors = services.filter(({ object }) => object.spec.selector !== undefined);
  return objects.flatMap(({ id, kind, by, pending, service }, i): [string, string][] => {
    if (by === undefined || kind === 'Service' || written.has(id) || held.has(id)) return [];
    // A route has no service of its own.
    const isRoute = kind === 'Ingress' || kind === 'HTTPRoute';
    const hasWaited = isRoute && pending !== undefined && !deepEqual(pending, next[i]?.pending);
    const own = service === undefined ? (hasWaited ? selectors : []) : (byName.get(service) ?? []);
    try {
      if (own.length > 0) admitDelegated(view, by, [...used, ...own]);
      return [];
    } catch (error) {
      if (!hasCode(error, 'PERMISSION_DENIED')) throw error;
      return [[id, (error as SwarmdError).message]];
    }
  });
}
