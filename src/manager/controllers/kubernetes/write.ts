/** The method `kubernetes.write`. Its caller holds the lock on everything. */
import { hasCode, invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { type Caller, isInScope } from '../../../model/access/caller.ts';
import type { ObjectWrite, WriteResult } from '../../../model/kubernetes/api.ts';
import { type KubernetesDocument, listAt, valueAt } from '../../../model/kubernetes/document.ts';
import {
  documentOf,
  documentVersion,
  isDerivedFrom,
  type KubernetesObject,
  objectId,
} from '../../../model/kubernetes/objects.ts';
import { isKubernetesPod } from '../../../model/network/reach.ts';
import type { Service } from '../../../model/objects.ts';
import { STORED } from '../../../stacks/formats/kubernetes/derive.ts';
import { whyInert } from '../../../stacks/formats/kubernetes/kinds.ts';
import { admit } from '../../admission/admission.ts';
import { delegationOf } from '../../admission/confinement.ts';
import type { StackContext } from '../../calls/context.ts';
import { objectRemoval, objectWrite } from '../../records/stacks/kubernetes-objects.ts';
import { deployedServices, objectsOf } from '../../records/stacks/snapshot.ts';
import type { Action } from '../../state/actions.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';
import { commitPrepared } from '../stacks/staging.ts';
import { planRemoval } from '../stacks/removal.ts';
import { prepareObjects } from './deployment.ts';
import { derive } from './derivation.ts';
import { checkObjectName, type ObjectChanges, writtenObjects } from './drafts.ts';
import { requireNoFormer } from './files/checks.ts';
import { stackFor } from './home.ts';
import { runRemoval } from './run-removal.ts';
import {
  dependentMetadataActions,
  overlookedLabelWarnings,
  podMetadataActions,
  relabelledTasks,
} from './pod-labels.ts';
import { SHARED_KINDS } from './surroundings.ts';
import { CLAIM } from '../../../model/kubernetes/claims.ts';
import { storesClaims } from '../../state/volume-claims.ts';
import { isInUse, remainderOf, withDeletions } from './claims/removal.ts';
import { requireTargets, withPolicy } from './claims/policies.ts';
import { Report } from '../../../stacks/formats/report.ts';
import { warningTexts } from './warning-texts.ts';
import { protectionWarnings } from './claims/warnings.ts';

interface Planned {
  readonly actions: readonly Action[];
  readonly warnings: readonly string[];
}

export async function writeObject(
  context: StackContext,
  write: ObjectWrite,
  signal: AbortSignal,
): Promise<WriteResult> {
  checkObjectName(write);
  if ((write.verb === 'delete') !== (write.document === null))
    throw invalidArgument('a creation and an update need a document, and a deletion has none');
  const prepare = (): { actions: readonly Action[]; result(): WriteResult } => {
    const { id, before, actions, warnings } = planWrite(context, write);
    // The first action is the subject of the call's idempotency key.
    const own = actions.find(
      (one) => 'table' in one && ('id' in one ? one.id : 'object' in one && one.object.id) === id,
    );
    const planned =
      own?.kind === 'create' || own?.kind === 'update' ? (own.object as KubernetesObject) : before;
    const result = (): WriteResult => {
      const object = (write.dryRun ? undefined : context.view.get('kubernetesObject', id)) ?? planned;
      const meta = object && { ...object.meta, createdAt: object.meta.createdAt || context.nowMs() };
      return { document: object && meta ? documentOf({ ...object, meta }) : bareDocument(write), warnings };
    };
    return { actions: own === undefined ? actions : [own, ...actions.filter((one) => one !== own)], result };
  };
  try {
    // The planners write the specs of tasks too, and would bring a Pod's former labels back.
    if (!write.dryRun && write.kind === 'Pod' && write.verb === 'update')
      return await context.withoutPlanning(() =>
        commitPrepared({ ...context, withoutPlanning: (run) => run() }, prepare, signal),
      );
    if (!write.dryRun) return await commitPrepared(context, prepare, signal);
    const { actions, result } = prepare();
    admit(context, actions);
    return result();
  } catch (error) {
    throw asInvalid(error);
  }
}

function bareDocument({ kind, name }: ObjectWrite): KubernetesDocument {
  return { apiVersion: 'v1', kind, metadata: { name } };
}

function planWrite(
  context: StackContext,
  write: ObjectWrite,
): Planned & { readonly id: string; readonly before: KubernetesObject | undefined } {
  const { view, caller } = context;
  const { verb, kind, namespace, name, document } = write;
  if (write.podMetadata !== undefined) {
    if (verb !== 'update' || (kind === 'Pod') !== (write.dependent === undefined))
      throw invalidArgument('podMetadata is for the update of a Pod, or of a dependent');
    const plan = kind === 'Pod' ? podMetadataActions : dependentMetadataActions;
    const actions = plan(view, caller, write, write.podMetadata);
    return { id: '', before: undefined, actions, warnings: [] };
  }
  const found = view.derived(kubernetesIndex).find(write, caller);
  const ofRun = found === undefined ? runRemoval(context, write) : undefined;
  if (ofRun !== undefined) return { id: '', before: undefined, actions: ofRun, warnings: [] };
  // A deployer's object in a foreign namespace does not keep that namespace's users from the name.
  const isSquatter = found?.isPrivate === true && caller.stacks === null;
  const before = verb === 'create' && isSquatter ? undefined : found;
  const stack = before?.stack ?? stackFor(view, caller, write);
  requireReach(caller, stack, write);
  requireCurrent(view, write, before);
  if (verb === 'create') requireKubernetesStack(view, stack);
  if (verb === 'create') requireNoFormer(view, caller, write);
  const id = objectId(stack, write);
  if (document === null) {
    const planned =
      kind === 'Namespace'
        ? planNamespaceRemoval(context, name)
        : planDeletion(context, stack, [before as KubernetesObject]);
    const actions = write.foreground ? inForeground(context, planned.actions) : planned.actions;
    return { id, before, actions, warnings: [...planned.warnings, ...otherClaims(context, stack, write)] };
  }
  const notice = `${kind} ${name} belongs to stack ${stack}, whose deployer has no rights in this namespace`;
  if (before !== undefined && isSquatter && (kind === 'Secret' || kind === 'ConfigMap'))
    throw new SwarmdError(
      'PERMISSION_DENIED',
      `${notice}, and would get its values; create your own, or deploy that stack`,
    );
  const { actions, warnings } = planChanges(context, stack, {
    writes: [{ kind, namespace, name, document }],
    removals: [],
  });
  return {
    id,
    before,
    actions: [...actions, ...(before?.kind === 'Pod' ? relabelledTasks(view, before, actions) : [])],
    warnings: [
      ...(before !== undefined && isSquatter ? [notice] : []),
      ...deletionWarnings(document),
      ...overlookedLabelWarnings(view, stack, document, actions),
      ...warnings,
    ],
  };
}

/** A client sees one claim of each name, and would take the next for the one that it has deleted. */
function otherClaims({ view, caller }: StackContext, stack: string, claim: ObjectWrite): string[] {
  return (claim.kind === CLAIM ? view.derived(kubernetesIndex).namesakes(claim) : [])
    .filter((one) => one.stack !== stack && isInScope(caller, one.stack))
    .map((one) => `this deletes the claim of stack ${stack}; stack ${one.stack} has another of this name`);
}

/** Clients go on seeing the workload while the service that these actions remove has pods. */
function inForeground({ view, nowMs }: StackContext, actions: readonly Action[]): readonly Action[] {
  if (!clusterSupports(view, 'kubernetesWrites')) return actions;
  return actions.map((one) =>
    one.kind === 'update' && one.table === 'service' && one.object.pendingDelete
      ? { ...one, object: { ...one.object, foregroundDeletedAt: nowMs() } }
      : one,
  );
}

/** Kubernetes' own finalizers are left out, because exports have them. */
function deletionWarnings(document: KubernetesDocument): string[] {
  const isAdded = (name: unknown): boolean => !String(name).startsWith('kubernetes.io/');
  return [
    listAt(document, 'metadata', 'finalizers').some(isAdded) &&
      'metadata.finalizers: ignored: swarmd deletes an object at once',
    listAt(document, 'metadata', 'ownerReferences').length > 0 &&
      'metadata.ownerReferences: the object stays when its owner is deleted',
  ].filter((warning) => warning !== false);
}

function requireReach(caller: Caller, stack: string, { kind, namespace }: ObjectWrite): void {
  if (stack === '' && SHARED_KINDS.has(kind) && caller.role !== 'admin')
    throw new SwarmdError(
      'PERMISSION_DENIED',
      `${caller.name} (${caller.role}) may not change a ${kind}, because the pods of all stacks can get it; ask an admin`,
    );
  if (isInScope(caller, stack)) return;
  const what = stack === '' ? `a ${kind}, which has no namespace` : `namespace ${namespace || stack}`;
  throw new SwarmdError(
    'PERMISSION_DENIED',
    `${caller.name} (${caller.role}) may not change ${what}; its stacks are ${caller.stacks?.join(', ')}`,
  );
}

/** A revision has one format, and a network of pods is open to other stacks. */
function requireKubernetesStack(view: StateView, stack: string): void {
  if (stack === '' || view.derived(kubernetesIndex).has(stack)) return;
  const isOther = ({ spec }: Service): boolean => spec.selector === undefined && !isKubernetesPod(spec.task);
  if (deployedServices(objectsOf(view, stack)).some(isOther))
    throw new SwarmdError(
      'PERMISSION_DENIED',
      `the objects of this namespace belong to stack ${stack}, which is not from Kubernetes manifests; use another namespace`,
    );
}

function requireCurrent(view: StateView, write: ObjectWrite, before: KubernetesObject | undefined): void {
  const { verb, kind, name, resourceVersion = Infinity, uid, currentReplicas } = write;
  if (before === undefined) {
    // A namespace exists as soon as it is used.
    if (verb === 'create' || kind === 'Namespace') return;
    throw new SwarmdError('NOT_FOUND', `${kind} ${name} not found`);
  }
  if (verb === 'create') throw new SwarmdError('ALREADY_EXISTS', `${kind} ${name} already exists`);
  const mode = view.byName('service', before.service ?? '')?.spec.mode;
  // The keeper is about to remove the object of a removed service.
  if (verb === 'update' && before.service !== undefined && mode === undefined)
    throw new SwarmdError('NOT_FOUND', `${kind} ${name} not found`);
  const isScaled = mode?.kind === 'replicated' && (currentReplicas ?? mode.replicas) !== mode.replicas;
  if (isScaled || resourceVersion < documentVersion(before) || (uid ?? before.uid) !== before.uid)
    throw new SwarmdError('CONFLICT', `${kind} ${name} has changed; read it again and repeat the change`);
}

function planChanges(context: StackContext, stack: string, changes: ObjectChanges): Planned {
  const { view, caller } = context;
  const { writes, removals } = changes;
  const { by } = delegationOf(caller);
  const written = writtenObjects(context, stack, changes, by);
  const former = written.flatMap(({ id }) => view.get('kubernetesObject', id) ?? []);
  const derives = [...written, ...former, ...removals].some(isDerivedFrom);
  if (derives && stack !== '') {
    const note = [...writes, ...removals].map(({ kind, name }) => `${kind} ${name}`).join(', ');
    const request = { stack, definition: null, revision: null, prune: false, note, ...delegationOf(caller) };
    const deployment = prepareObjects(context, request, changes, clusterSupports(view, 'kubernetesWrites'));
    const actions = deployment.actions();
    const endsWatch = actions.length > 0 && view.get('stack', stack)?.atomic?.state === 'watching';
    return {
      actions,
      warnings: [
        ...warningTexts(deployment.derived.warnings, former[0], written[0]),
        ...deployment.derived.claimWarnings,
        ...deployment.plan.warnings,
        ...(endsWatch
          ? [
              `this ends the watch of an atomic deployment of stack ${stack}, which is then not rolled back if it fails`,
            ]
          : []),
      ].map(withoutPlace),
    };
  }
  // Objects outside stacks are only checked here. The stacks that use them follow.
  const outcomes = derives
    ? [...derive({ view, stack, objects: written, writes, removals, refusals: new Map() }).outcomes.values()]
    : [];
  const report = new Report();
  const checked = written.map((one) => withPolicy(one, report));
  report.throwErrors();
  for (const one of checked) requireTargets(view, one);
  const stored = checked.flatMap((one) => objectWrite(view, one, new Map(), context.nowMs()));
  return {
    actions: [...removals.map(objectRemoval), ...stored],
    warnings: [
      ...warningTexts(
        [...report.warnings, ...outcomes.flatMap((one) => one.warnings)],
        former[0],
        written[0],
      ),
      ...protectionWarnings(view, checked),
      ...written.flatMap(inertWarnings),
    ],
  };
}

function inertWarnings({ kind }: KubernetesObject): string[] {
  if (kind === 'LimitRange' || kind === 'ResourceQuota')
    return [`a ${kind} is stored, but not enforced; limit a stack with \`swarmd quota\``];
  const why = whyInert(kind);
  return why === undefined ? [] : [`the ${kind} is stored without effect: ${why}`];
}

/** Whether it is a claim whose deletion the keeper must end. */
function lingers(view: StateView, object: KubernetesObject): boolean {
  if (object.kind !== CLAIM || !storesClaims(view)) return false;
  return object.deletedAt !== undefined || remainderOf(view, object) !== undefined || isInUse(view, object);
}

export function deletionActions(context: StackContext, object: KubernetesObject): readonly Action[] {
  return planDeletion(context, object.stack, [object]).actions;
}

function planDeletion(context: StackContext, stack: string, objects: readonly KubernetesObject[]): Planned {
  const { view } = context;
  const claims = objects.filter((one) => lingers(view, one));
  const removals = objects.filter((one) => !claims.includes(one));
  const { actions, warnings } = planChanges(context, stack, { writes: [], removals });
  return {
    actions: withDeletions(actions, claims, context.nowMs()),
    warnings: [...warnings, ...(storesClaims(view) ? [] : keptVolumes(removals))],
  };
}

/** Until all managers are upgraded, the data does not go with its claim. */
function keptVolumes(removals: readonly KubernetesObject[]): string[] {
  return removals
    .filter(({ boundTo }) => boundTo === '')
    .map(
      ({ stack, key, name }) =>
        `the data of claim ${name} stays, and a new claim of that name gets it; to delete it: swarmd volume rm ${stack}_${key}`,
    );
}

/** Removes the namespace's objects from the caller's stacks, and the stacks that have nothing else. */
function planNamespaceRemoval(context: StackContext, namespace: string): Planned {
  const { view, caller } = context;
  if (namespace === 'default')
    throw new SwarmdError('PERMISSION_DENIED', 'this namespace may not be deleted');
  const index = view.derived(kubernetesIndex);
  const own = index.namesakes({ kind: 'Namespace', namespace: '', name: namespace });
  const all = [...own, ...index.ofNamespace(namespace)].filter(({ stack }) => isInScope(caller, stack));
  if (all.length === 0) throw new SwarmdError('NOT_FOUND', `Namespace ${namespace} not found`);
  const plans = [...Map.groupBy(all, ({ stack }) => stack)].map(([stack, removals]): Planned => {
    if (hasMore(view, stack, removals)) return planDeletion(context, stack, removals);
    const { actions, changes } = planRemoval(view, stack, context.nowMs());
    const kept =
      !storesClaims(view) && removals.some(({ kind, boundTo }) => boundTo === '' || kind === 'StatefulSet');
    const advice = `the volumes of stack ${stack} stay, and workloads of the same names get them; see: swarmd volume ls`;
    return { actions, warnings: [...changes.warnings, ...(changes.notes ?? []), ...(kept ? [advice] : [])] };
  });
  const claims = all.filter((one) => lingers(view, one));
  // Clients wait for the Namespace to go before they create its claims again.
  const last = claims.length === 0 ? [] : all.filter(({ kind }) => kind === 'Namespace');
  const actions = withDeletions(
    plans.flatMap((one) => one.actions),
    [...last, ...claims],
    context.nowMs(),
  );
  // The idempotency key needs an object of this table first.
  const isObjects = (one: Action): boolean => 'table' in one && one.table === 'kubernetesObject';
  return {
    actions: [...actions.filter(isObjects), ...actions.filter((one) => !isObjects(one))],
    warnings: plans.flatMap((one) => one.warnings),
  };
}

/** Whether the stack has anything but these objects and their services. */
function hasMore(view: StateView, stack: string, removals: readonly KubernetesObject[]): boolean {
  const derived = new Set(removals.map(({ service }) => service));
  return (
    view.get('source', stack) !== undefined ||
    view.derived(kubernetesIndex).ofStack(stack).length > removals.length ||
    objectsOf(view, stack).services.some(({ spec }) => !derived.has(spec.name))
  );
}

const withoutPlace = (text: string): string => text.replaceAll(`${STORED}:1: `, '');

/** The refusals of the translator and the planner, as those of an invalid object. */
function asInvalid(error: unknown): unknown {
  if (!hasCode(error, 'COMPOSE') && !hasCode(error, 'FAILED_PRECONDITION')) return error;
  const { message, details } = error as SwarmdError;
  if (hasCode(error, 'FAILED_PRECONDITION') && valueAt(details, 'problems') === undefined) return error;
  const text = withoutPlace(message)
    .replace(/^\d+ errors in the files:\s+/, '')
    .replaceAll(/\n\s*/g, '; ');
  const [, field] = /^\w+\/\S+?\.((?:spec|metadata|data|stringData|binaryData)\b[^\s:]*)/.exec(text) ?? [];
  return new SwarmdError('INVALID_ARGUMENT', text, {
    cause: error,
    details: field === undefined ? {} : { field },
  });
}
