/**
 * Turns a target into the actions of one deployment, and its description.
 * Invariant: planning and applying run the same code, so a plan finds every error that applying would.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { withRejectedDigest } from '../../../model/follow/auto-update.ts';
import { newId, type NetworkId, type ServiceId } from '../../../model/ids.ts';
import { NEW_META } from '../../../model/meta.ts';
import type { Network, Service } from '../../../model/objects.ts';
import type { StackChanges } from '../../../model/stack/api.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';
import type { StoredRevision } from '../../../model/stack/objects.ts';
import { undeployable } from '../../../stacks/plan/diff.ts';
import { type StackFile, unusedFiles } from '../../../stacks/plan/file-versions.ts';
import { type DeploymentPlan, planDeployment } from '../../../stacks/plan/plan.ts';
import { type DeploymentLogins, deploymentLogins } from '../../calls/stack-logins.ts';
import { requireNoCycle } from '../../admission/service-conflicts.ts';
import { withUpdater } from '../../admission/spec-checks.ts';
import { cancelRemovals } from '../../planning/dependencies/networks.ts';
import { passthroughWarnings } from '../../planning/forecast/passthrough-warnings.ts';
import { requireNoRestore, reservedServiceId } from '../../state/stack-operations.ts';
import { skipDependants } from '../../planning/dependencies/restarts.ts';
import type { Action } from '../../state/actions.ts';
import { serviceStopWarnings } from '../../planning/forecast/stop-warnings.ts';
import { hostnameWarnings } from '../../planning/forecast/hostname-warnings.ts';
import { sharingWith } from '../../state/former-writers.ts';
import type { StateView } from '../../state/view.ts';
import { withWithdrawal } from '../../planning/orchestrator/hold.ts';
import { asStorable } from '../../planning/update/storable.ts';
import { startUpdate } from '../../planning/update/start.ts';
import { outlivedFileWarnings, withMarkedVolumes } from '../../planning/update/undone-files.ts';
import { describeChanges, planDigest } from './changes.ts';
import { conflictsOf } from './checks.ts';
import { hasFailedVersion } from './last-working.ts';
import {
  objectPartsOf,
  retainPayload,
  revisionOf,
  revisionsOf,
  servicesOf,
} from '../../records/stacks/revisions.ts';
import { removal, serviceOf } from '../../calls/service-specs.ts';
import { newUid } from '../../../model/kubernetes/objects.ts';
import {
  restoreObjects,
  undoneWriteWarnings,
  dropLaterHelmRecords,
} from '../../records/stacks/kubernetes-objects.ts';
import { restored, undoneFileWarnings, withoutPastStops } from './restored.ts';
import { pausedUpdateWarnings, resumedServices, retriedServices, retriedSlots } from './retries.ts';
import { withPermittedHttps } from './virtual-hosts.ts';
import { secretWarnings } from './volume-secrets.ts';
import { withRollbackWarnings } from '../../../model/status/texts.ts';
import { leftAnonymousWarnings } from '../../planning/update/anonymous-warnings.ts';
import { higherKeepWarnings, policyWarnings } from '../../planning/update/policy-warnings.ts';
import { adoptionWarnings, withKeysAdopted } from '../../../compat/controllers/adopted-keys.ts';
import { restoredSecurityWarnings } from '../../state/pod-security.ts';
import { checkoutsAfter } from './checkouts.ts';
import { leftVolumeWarnings, takenVolumeWarnings } from './left-volumes.ts';
import { stackAction, withRevisions } from './recording.ts';
import type { DeploymentContext, DeploymentRequest } from './request.ts';

export interface Deployment {
  readonly plan: StackChanges;
  /** The result once the actions are applied. */
  applied(): StackChanges;
  /** The changes of services, networks, secrets and configs, which are all that a plan needs. */
  objectActions(): readonly Action[];
  /** The first action writes the stack. */
  actions(): readonly Action[];
  /** The same without a revision, which would end the watch of an atomic deployment and push users' revisions out. */
  unrecordedActions(): readonly Action[];
}

/** Throws if the target cannot be deployed. Use the result before the state changes. */
export function prepareDeployment(context: DeploymentContext, request: DeploymentRequest): Deployment {
  const { view, random } = context;
  const { stack } = request;
  if (request.restored === undefined) requireNoRestore(view, stack);
  const target = (): StoredRevision => request.restored ?? findRevision(view, stack, request.revision);
  const isOfBackup = request.restored?.backup !== undefined;
  const existing = request.with?.part?.existing ?? {
    services: [...view.all('service')],
    networks: [...view.all('network')],
    secrets: [...view.all('secret')],
    configs: [...view.all('config')],
  };
  const earlier = (): StackDefinition => {
    const definition = restored(view, target());
    // A failed atomic deployment leaves everything as it found it.
    return request.failure === undefined ? withoutPastStops(view, definition, request.restored) : definition;
  };
  const wanted = request.definition ?? sparing(view, earlier(), request.spared);
  // A restore brings the files back with the data.
  const marked = request.restored ? wanted : withMarkedVolumes(view, wanted, request.definition === null);
  const permitted = withPermittedHttps(view, marked, request.by);
  const planned = planDeployment(permitted.definition, existing, {
    prune: request.prune,
    isRevision: request.definition === null,
    newId: () => newId(random),
    rescaled: request.with?.rescaled,
    amend: request.with?.amend,
  });
  if (!planned.ok) throw undeployable(stack, planned.reason);
  const plan = planned.value;
  const networks = plan.networks.map(({ id, spec }) => ({
    id: id as NetworkId,
    meta: NEW_META,
    spec,
    subnet: '',
    vni: 0,
  }));
  const conflicts = conflictsOf(view, plan, networks);
  if (conflicts.length > 0) throw undeployable(stack, conflicts);
  // A removed service ends every chain that leads to it.
  const removed = plan.removed.map(({ spec }) => ({ ...spec, dependsOn: [] }));
  requireNoCycle(view, [...removed, ...plan.definition.services]);
  const updated = writtenServices(context, plan, request);
  const isFile = request.definition !== null && !request.with && request.isFromSource !== true;
  const retried =
    request.retry === true
      ? retriedServices(view, plan, updated, context.nowMs(), request.skipDependencies)
      : isFile
        ? resumedServices(view, plan, context.nowMs())
        : new Map<string, Service>();
  const changed = withSharedData(request, plan, new Map([...updated, ...retried]));
  const all = [...withKeysAdopted(view, plan, changed, request.definition === null)];
  const written = new Map(all.filter(([name, { adoptsKeys }]) => updated.has(name) || adoptsKeys));
  const retries = all.flatMap(([name, object]): Action[] =>
    written.has(name) ? [] : [{ kind: 'update', table: 'service', object, expect: object.meta.version }],
  );
  if (request.retry === true) retries.push(...retriedSlots(view, plan));
  const pruned =
    plan.superseded.length === 0
      ? []
      : unusedFiles(plan.superseded, [...view.all('service')], [...view.all('task')]);
  const stated = request.definition === null ? servicesOf(view, target()) : [];
  const left = [...written.values()].flatMap((one) => leftAnonymousWarnings(view, one));
  if (request.definition === null && !request.restored)
    left.push(...undoneFileWarnings(view, target(), plan));
  const parts = request.definition === null ? objectPartsOf(view, target()) : null;
  const described: StackChanges = {
    stack,
    revision: view.get('stack', stack)?.revision ?? 0,
    digest: planDigest(view, request, plan),
    changes: describeChanges(view, plan, updated, pruned, retried),
    warnings: [
      ...plan.warnings,
      ...permitted.warnings,
      ...passthroughWarnings(view, [...written.values()]),
      ...adoptionWarnings(view, written.values()),
      ...volumeWarnings(view, request, plan.definition),
      ...followWarnings(view, request),
      ...(isFile && request.retry !== true ? pausedUpdateWarnings(plan, retried) : []),
      ...serviceStopWarnings(view, [...written.values()], plan.removed),
      ...left,
      ...higherKeepWarnings(view, stated, plan.definition.services),
      ...hostnameWarnings(view, [...written.values()]),
      ...(request.restored ? [] : secretWarnings(view, request, [...written.values()], plan.secrets)),
      ...(parts === null ? [] : undoneWriteWarnings(view, stack, parts, isOfBackup)),
      ...(parts ?? []).flatMap((part) => restoredSecurityWarnings(view, part)),
    ],
  };
  const { failure } = request;
  const failureWarnings =
    failure === undefined
      ? []
      : [
          ...policyWarnings(view, [...written.values()], plan.removed),
          ...left,
          ...[...written.values()].flatMap((one) => outlivedFileWarnings(view, one)),
        ];
  const recorded =
    failure === undefined || failureWarnings.length === 0
      ? request
      : { ...request, failure: withRollbackWarnings(failure, failureWarnings), failureWarnings };
  const changes = (): Action[] => [
    ...objectActions(view, request, plan, { networks, written, pruned }),
    ...(isOfBackup ? dropLaterHelmRecords(view, stack, parts ?? []) : []),
    ...(parts !== null
      ? restoreObjects(view, stack, parts, written, {
          nowMs: context.nowMs(),
          newUid: () => newUid(random),
        })
      : []),
    ...(request.with?.objectActions(written) ?? []),
  ];
  return {
    plan: described,
    applied: () => ({
      ...described,
      revision: view.get('stack', stack)?.revision ?? 0,
      changes: described.changes.map((change) => {
        const id = change.id ?? view.byName(change.kind, change.name)?.id;
        return id === undefined ? change : { ...change, id };
      }),
      specVersions: specVersionsOf(plan, new Map(all)),
    }),
    objectActions: () => [...changes(), ...retries],
    actions: () =>
      withRenewals(
        context,
        request,
        plan,
        withRevisions(context, recorded, plan, pruned, changes()),
        retries,
      ),
    unrecordedActions: () => {
      const retained = pruned.flatMap(({ object }) => retainPayload(view, object));
      return withRenewals(context, request, plan, [...changes(), ...retained], retries);
    },
  };
}

/** The services of one file share their data. A revision does not count, because it may be adopted from a rename. */
function withSharedData(
  request: DeploymentRequest,
  plan: DeploymentPlan,
  changed: ReadonlyMap<string, Service>,
): ReadonlyMap<string, Service> {
  if (request.definition === null || request.with) return changed;
  const existing = plan.services.flatMap((one) => (one.kind === 'create' ? [] : one.existing));
  const ids = existing.map(({ id }) => id);
  const shared = new Map(changed);
  for (const stored of existing) {
    const before = changed.get(stored.spec.name) ?? stored;
    const after = sharingWith(before, ids);
    if (after !== before) shared.set(stored.spec.name, after);
  }
  return shared;
}

/** Taken from the plan, because the state may have a later change by the time that the result is built. */
function specVersionsOf(plan: DeploymentPlan, written: ReadonlyMap<string, Service>): Record<string, number> {
  return Object.fromEntries(
    plan.services.map((one) => [
      one.spec.name,
      written.get(one.spec.name)?.specVersion ?? (one.kind === 'create' ? 1 : one.existing.specVersion),
    ]),
  );
}

/** Adds the retries and new registry credentials of the services that keep their specs, and a new checkout. Those alone make no revision. */
function withRenewals(
  { view, nowMs }: DeploymentContext,
  request: DeploymentRequest,
  plan: DeploymentPlan,
  actions: readonly Action[],
  retries: readonly Action[],
): Action[] {
  const { stack: name, isLenient, atomicTimeoutMs = 0 } = request;
  const logins = loginsFor(view, request, plan);
  const written = new Set(actions.map((one) => one.kind === 'update' && one.object.id));
  const planned = new Set([...plan.services, ...plan.removed].map(({ spec }) => spec.name));
  const renewals = [
    ...plan.services.flatMap((one) => (one.kind === 'unchanged' ? one.existing : [])),
    ...logins.holders.filter(({ spec, pendingDelete }) => !planned.has(spec.name) && !pendingDelete),
  ].flatMap((service) => (written.has(service.id) ? [] : logins.actionsFor(service)));
  renewals.push(...retries);
  const stack = view.get('stack', name);
  if (actions.length > 0 || stack === undefined) return [...actions, ...renewals];
  const marked = { ...stack, ...checkoutsAfter(view, stack, request) };
  const isKnown =
    new Set(marked.checkouts).isSubsetOf(new Set(stack.checkouts)) &&
    deepEqual([marked.deployedFrom, marked.passwordFields], [stack.deployedFrom, stack.passwordFields]);
  if (renewals.length === 0 && isKnown) return [];
  // A project's failed first commit has stayed. If its services are started again, they are watched again.
  const failed = isLenient && retries.length > 0 && stack.atomic?.state === 'rollback-failed' && stack.atomic;
  const watch = { state: 'watching', message: '', deadline: nowMs() + atomicTimeoutMs } as const;
  return [stackAction(stack, failed ? { ...marked, atomic: { ...failed, ...watch } } : marked), ...renewals];
}

/** A request `with` more is about Kubernetes' objects, whose logins are those of single pods. */
function loginsFor(view: StateView, request: DeploymentRequest, plan: DeploymentPlan): DeploymentLogins {
  return deploymentLogins(view, request, request.with ? [] : plan.definition.services);
}

/** A restore brings the data that belongs to its revision. */
function volumeWarnings(
  view: StateView,
  request: DeploymentRequest,
  { services }: StackDefinition,
): string[] {
  if (request.with) return [];
  if (request.definition !== null) return leftVolumeWarnings(view, services);
  return request.restored ? [] : takenVolumeWarnings(view, services);
}

function followWarnings(view: StateView, { stack, isFromSource }: DeploymentRequest): string[] {
  const source = view.get('source', stack);
  if (source === undefined || isFromSource === true) return [];
  return [
    `stack ${stack} follows ${source.spec.url}, and the next commit that changes it replaces this; to stop that: swarmd stack unfollow ${stack}`,
  ];
}

/** The stack's revision, or NOT_FOUND. */
export function findRevision(view: StateView, stack: string, number: number | null): StoredRevision {
  const revision = revisionOf(view, stack, number ?? 0);
  if (revision !== undefined) return revision;
  const numbers = revisionsOf(view, stack).map((one) => one.number);
  const kept = numbers.length === 0 ? 'it has no revisions' : `these are kept: ${numbers.join(', ')}`;
  throw new SwarmdError('NOT_FOUND', `stack ${stack} has no revision ${number}; ${kept}`);
}

/** The earlier definition, with the services `names` and what they may use as the current revision has them. */
function sparing(view: StateView, earlier: StackDefinition, names: readonly string[] = []): StackDefinition {
  if (names.length === 0) return earlier;
  const current = restored(
    view,
    findRevision(view, earlier.name, view.get('stack', earlier.name)?.revision ?? 0),
  );
  const spared = new Map(
    current.services.flatMap((spec) => (names.includes(spec.name) ? [[spec.name, spec]] : [])),
  );
  const both = <T extends { readonly name: string }>(of: (one: StackDefinition) => readonly T[]): T[] => [
    ...new Map([...of(current), ...of(earlier)].map((one) => [one.name, one])).values(),
  ];
  const external = (kind: keyof StackDefinition['external']): string[] => [
    ...new Set([...earlier.external[kind], ...current.external[kind]]),
  ];
  return {
    ...earlier,
    services: earlier.services.map((spec) => {
      // The rollback removes new services, so nothing may go on depending on them.
      const { dependsOn: _later, ...kept } = spared.get(spec.name) ?? spec;
      return { ...kept, ...(spec.dependsOn && { dependsOn: spec.dependsOn }) };
    }),
    networks: both(({ networks }) => networks),
    secrets: both(({ secrets }) => secrets),
    configs: both(({ configs }) => configs),
    external: { networks: external('networks'), secrets: external('secrets'), configs: external('configs') },
  };
}

/** The services that the plan creates or updates, by name. */
function writtenServices(
  context: DeploymentContext,
  plan: DeploymentPlan,
  { stack, definition, by, skipDependants: spared }: DeploymentRequest,
): Map<string, Service> {
  const isRollback = definition === null;
  const nowMs = context.nowMs();
  const written = new Map<string, Service>();
  for (const change of plan.services) {
    const { spec } = change;
    if (change.kind === 'create') {
      const id = reservedServiceId(context.view, stack, spec.name) ?? newId(context.random);
      written.set(spec.name, serviceOf(id as ServiceId, spec, nowMs));
    } else if (change.kind === 'update') {
      const { existing } = change;
      const tasks = context.view.tasksOfService(existing.id);
      const isFailed = hasFailedVersion(context.view, existing, nowMs);
      const next = asStorable(context.view, startUpdate(existing, spec, nowMs, isRollback, tasks, isFailed));
      const updated = withUpdater(existing, withWithdrawal(context.view, existing, next), by);
      written.set(spec.name, isRollback ? withRejectedDigest(existing, updated) : updated);
    }
  }
  const { view } = context;
  for (const [name, service] of written) {
    const before = view.get('service', service.id);
    written.set(name, skipDependants(view, before, service, spared));
  }
  return written;
}

interface Writes {
  readonly networks: readonly Network[];
  readonly written: ReadonlyMap<string, Service>;
  readonly pruned: readonly StackFile[];
}

function objectActions(
  view: StateView,
  request: DeploymentRequest,
  plan: DeploymentPlan,
  { networks, written, pruned }: Writes,
): Action[] {
  const { stack, definition, restored: saved } = request;
  const logins = loginsFor(view, request, plan);
  const formerAuths = new Map(
    definition === null
      ? [saved ?? [], revisionsOf(view, stack)]
          .flat()
          .flatMap(({ credentials = {} }) => Object.entries(credentials))
      : [],
  );
  const services = [...written].flatMap(([name, object]): Action[] => {
    const current = view.get('service', object.id);
    const credentials = logins.actionsFor(object, current ? undefined : formerAuths.get(name));
    if (current !== undefined)
      return [{ kind: 'update', table: 'service', object, expect: current.meta.version }, ...credentials];
    return [{ kind: 'create', table: 'service', object }, ...credentials];
  });
  return [
    ...networks.map((object) => ({ kind: 'create', table: 'network', object }) as const),
    ...cancelRemovals(
      view,
      Array.from(written.values(), ({ spec }) => spec),
    ),
    ...(['secret', 'config'] as const).flatMap((table) =>
      plan[`${table}s`].map(
        (one) => ({ kind: 'create', table, object: { ...one, meta: NEW_META } }) as Action,
      ),
    ),
    ...plan.removed.flatMap(({ id }) => removal(view, id)),
    ...services,
    ...pruned.map(
      ({ kind, object }) =>
        ({ kind: 'delete', table: kind, id: object.id, expect: object.meta.version }) as const,
    ),
  ];
}
