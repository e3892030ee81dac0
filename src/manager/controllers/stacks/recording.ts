/**
 * Records a deployment: its revisions, and the stack's record with its atomic watch.
 * Invariants:
 * - A deployment that changes nothing makes no revision, unless only a `compose run` had deployed that.
 * - What ran before a deployment is a revision: if the current one does not describe it, it is adopted first.
 */
import { deepEqual } from '../../../base/deep-equal.ts';
import { newId } from '../../../model/ids.ts';
import { NEW_META } from '../../../model/meta.ts';
import type { Service } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { REVISIONS_MAX } from '../../../model/stack/limits.ts';
import type { Stack, StoredRevision } from '../../../model/stack/objects.ts';
import { releases } from '../../../model/stack/releases.ts';
import type { StackFile } from '../../../stacks/plan/file-versions.ts';
import type { DeploymentPlan } from '../../../stacks/plan/plan.ts';
import { rejectionError } from '../../calls/commit.ts';
import type { Action } from '../../state/actions.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import {
  addRevisions,
  hasServices,
  type NewRevision,
  packageOf,
  revisionOf,
  revisionsOf,
  servicesOf,
  versionedOf,
} from '../../records/stacks/revisions.ts';
import {
  differingServices,
  objectsOf,
  packageIn,
  packageRevisionNumber,
  type StackSnapshot,
  type TakeSnapshot,
  takeSnapshot,
} from '../../records/stacks/snapshot.ts';
import { formerKeysAfter } from '../kubernetes/drafts.ts';
import { checkoutsAfter } from './checkouts.ts';
import { failuresOf } from './last-working.ts';
import type { DeploymentContext, DeploymentRequest } from './request.ts';

/** Adds the stack and its new revisions to the changes of objects. */
export function withRevisions(
  context: DeploymentContext,
  request: DeploymentRequest,
  plan: DeploymentPlan,
  pruned: readonly StackFile[],
  actions: readonly Action[],
): Action[] {
  const { view, random } = context;
  const { stack: name } = request;
  const stack = view.get('stack', name);
  const current = revisionOf(view, name, stack?.revision ?? 0);
  const takePart = request.with?.part?.snapshots(current, actions);
  const { before, adoptedAs } = stateBefore(view, name, current, takePart);
  const take = (): StackSnapshot => (takePart ?? takeSnapshot)(view, plan.definition);
  const after = actions.length === 0 ? take() : snapshotAfter(context, take, actions);
  const recorded = servicesOf(view, current, before);
  const hasRun = hasServices(view, current, before);
  // What a failed deployment left behind is not worth returning to.
  const adopts =
    hasRun &&
    request.failure === undefined &&
    (current === undefined ||
      (actions.length > 0 && differingServices(recorded, before.services).length > 0));
  const added: NewRevision[] = [];
  const failures = (specs: readonly ServiceSpec[], next: StackSnapshot) =>
    failuresOf(view, specs, next.services, context.nowMs());
  if (adopts) {
    const note = current === undefined ? '' : 'changed by other commands';
    added.push({
      number: adoptedAs,
      cause: 'adopted',
      note,
      ...failures(recorded, before),
      snapshot: before,
    });
  }
  const last = added[0]?.number ?? current?.number ?? (before.package === undefined ? 0 : adoptedAs);
  const isForRun = request.isForRun === true && clusterSupports(view, 'runRevisions');
  const isNew =
    actions.length > 0 ||
    (current?.isForRun === true && !isForRun && request.with === undefined) ||
    request.failure !== undefined ||
    !deepEqual(before.package, after.package) ||
    (!adopts && differingServices(recorded, after.services).length > 0);
  if (isNew)
    added.push({
      number: last + 1,
      ...causeOf(request),
      ...(isForRun && { isForRun }),
      ...credentialsOf(view, plan.removed),
      ...failures(adopts ? before.services : recorded, after),
      snapshot: after,
    });
  const revision = added.at(-1)?.number;
  if (revision === undefined) return [];
  const { atomic: earlier, ...rest } = stack ?? { id: name, meta: NEW_META, revision };
  const released =
    current?.isForRun && !adopts ? (releases(revisionsOf(view, name)).at(-1)?.number ?? 0) : last;
  const previous = hasRun ? released : 0;
  const atomic =
    actions.length === 0 && request.failure === undefined
      ? earlier
      : atomicOf(context, request, earlier, { revision, previous });
  const leaving = actions.flatMap((one) =>
    one.kind === 'delete' && one.table === 'kubernetesObject' ? (view.get(one.table, one.id) ?? []) : [],
  );
  const object: Stack = {
    ...rest,
    ...formerKeysAfter(stack, leaving),
    ...checkoutsAfter(view, stack, request),
    ...request.with?.stack,
    revision,
    ...(atomic === undefined ? {} : { atomic }),
  };
  const removed = pruned.map((file) => file.object);
  return [
    stackAction(stack, object),
    ...actions,
    ...addRevisions(view, name, added, removed, () => newId(random)),
  ];
}

export function stackAction(current: Stack | undefined, object: Stack): Action {
  if (current === undefined) return { kind: 'create', table: 'stack', object };
  return { kind: 'update', table: 'stack', object, expect: current.meta.version };
}

/** What runs now, and the number that it would get as a revision. */
export function stateBefore(
  view: StateView,
  name: string,
  current: StoredRevision | undefined,
  takePart?: TakeSnapshot,
  deployed?: readonly Service[],
): { readonly before: StackSnapshot; readonly adoptedAs: number } {
  // The last revision that 0.1.0 recorded of a package is what runs, so adoption keeps its number.
  const [legacy] = (current === undefined ? objectsOf(view, name).configs : [])
    .filter((config) => packageRevisionNumber(config) > 0)
    .sort((a, b) => packageRevisionNumber(b) - packageRevisionNumber(a));
  const from = legacy === undefined ? packageOf(view, current) : packageIn(legacy);
  const none = { networks: [], secrets: [], configs: [] };
  const declared = {
    name,
    ...none,
    external: none,
    versioned: current && !takePart ? versionedOf(view, current) : { secrets: [], configs: [] },
    origins: current?.origins ?? {},
    ...(from === undefined ? {} : { package: from }),
  };
  return {
    before: takePart ? takePart(view, declared) : takeSnapshot(view, declared, deployed),
    adoptedAs: legacy === undefined ? (current?.number ?? 0) + 1 : packageRevisionNumber(legacy),
  };
}

function snapshotAfter(
  context: DeploymentContext,
  take: () => StackSnapshot,
  actions: readonly Action[],
): StackSnapshot {
  const snapshots: StackSnapshot[] = [];
  context.view.tentatively(context.nowMs(), (apply) => {
    const refusal = apply(actions);
    if (refusal !== null) throw rejectionError(refusal);
    snapshots.push(take());
  });
  return snapshots[0] as StackSnapshot;
}

function causeOf({
  revision,
  note,
  failure,
  isRollback = false,
}: DeploymentRequest): Pick<NewRevision, 'cause' | 'note'> {
  if (revision === null && failure === undefined)
    return { cause: isRollback ? 'rollback' : 'deploy', note: note ?? '' };
  // A backup's services have no number if they are those of no revision.
  const earlier = revision === 0 ? 'to earlier services' : `to revision ${revision}`;
  const target = revision === null ? 'services removed' : earlier;
  const reason = failure ?? note ?? '';
  return { cause: 'rollback', note: reason === '' ? target : `${target}: ${reason}` };
}

/** The registry credentials of the services, which a rollback needs again once they are removed. */
export function credentialsOf(
  view: StateView,
  services: readonly Service[],
): Pick<NewRevision, 'credentials'> {
  const entries = services.flatMap(({ id, spec }) => {
    const auths = view.get('credential', id)?.auths;
    return auths === undefined ? [] : [[spec.name, auths] as const];
  });
  return entries.length === 0 ? {} : { credentials: Object.fromEntries(entries) };
}

/** The stack's watch after a deployment. A newer deployment ends the watch of an older one. */
function atomicOf(
  context: DeploymentContext,
  { failure, failureWarnings: warnings, revision: target, atomicTimeoutMs, isLenient, by }: DeploymentRequest,
  earlier: Stack['atomic'],
  revisions: { readonly revision: number; readonly previous: number },
): Stack['atomic'] {
  if (failure !== undefined && earlier !== undefined)
    return {
      ...earlier,
      previous: target ?? earlier.previous,
      state: 'rolled-back',
      message: failure,
      ...(warnings && { warnings }),
    };
  if (atomicTimeoutMs === undefined) return undefined;
  // An undecided deployment is not worth returning to, as long as the revision before it is kept.
  const inherits = earlier?.state === 'watching' && revisions.revision - earlier.previous < REVISIONS_MAX;
  const previous = inherits ? earlier.previous : revisions.previous;
  return {
    ...revisions,
    previous,
    state: 'watching',
    deadline: context.nowMs() + atomicTimeoutMs,
    message: '',
    ...(isLenient && { isLenient }),
    ...(by === undefined ? {} : { by }),
  };
}
