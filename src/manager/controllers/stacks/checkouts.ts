/** Remembers which checkouts have deployed a stack, so that `up` notices a renamed project (ADR 169), or another one (ADR 174). */
import { compact } from '../../../base/compact.ts';
import type { SourceSpec } from '../../../model/follow/source.ts';
import type { VolumeLocation } from '../../../model/objects.ts';
import { volumeName } from '../../../model/placement/local-volumes.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { StackTarget } from '../../../model/stack/api.ts';
import { programOf } from '../../../model/stack/environment-guard.ts';
import type { FormerOrigin, Stack } from '../../../model/stack/objects.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import {
  CHECKOUT_MARKS_MAX,
  type EarlierProject,
  type InventoryQuery,
} from '../../../model/stack/project.ts';
import { isBindName } from '../../../model/volumes/directories.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { credentialMarks, variableName } from '../../../stacks/plan/credential-marks.ts';
import { passwordFieldsAfter } from '../../../stacks/plan/password-fields.ts';
import { stackOf } from '../../admission/patterns.ts';
import { objectsOf } from '../../records/stacks/snapshot.ts';
import type { Action } from '../../state/actions.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import { reportsVolume } from '../../state/volume-index.ts';
import { holderOf, placedAt, REPORTED_MS } from '../../state/volume-locations.ts';
import { put } from '../volumes/core/records.ts';

/** The fields of a stack's record after a deployment from a checkout. */
export function checkoutsAfter(
  view: StateView,
  stack: Stack | undefined,
  { checkout: marks = [], deployedFrom, definition }: StackTarget,
): Pick<Stack, 'checkouts' | 'deployedFrom' | 'passwordFields'> {
  if (!clusterSupports(view, 'stackOrigins')) return {};
  const checkouts = [...new Set([...marks, ...(stack?.checkouts ?? [])])].slice(0, CHECKOUT_MARKS_MAX);
  const passwordFields = passwordFieldsAfter(stack?.passwordFields, definition?.passwordFields);
  return {
    ...(marks.length > 0 && { checkouts }),
    ...compact({ deployedFrom }),
    ...(passwordFields.length > 0 && { passwordFields }),
  };
}

function recordsOf(view: StateView, stack: string): VolumeLocation[] {
  return [...view.all('volume')].filter((record) =>
    [volumeName(record), record.user?.service ?? ''].every((name) => name.startsWith(`${stack}_`)),
  );
}

/** @param nowMs if given, a volume also counts while it is too new for its node to have reported it. */
function hasData(view: StateView, record: VolumeLocation, nowMs = Infinity): boolean {
  const node = holderOf(view, record);
  if (record.unused || node === undefined) return false;
  return reportsVolume(node, volumeName(record)) || nowMs - placedAt(record) <= REPORTED_MS;
}

function followedOrigin(spec: SourceSpec): Pick<FormerOrigin, 'repository' | 'followed'> {
  const { url, branch, tag, composeFiles, envFiles } = spec;
  return { repository: url, followed: { ref: { branch, tag }, composeFiles, envFiles } };
}

/** `run` records no origin, and `create` may bring back only some services, so the `earlier` origin fills the gaps. */
function originOf(view: StateView, stack: string, earlier?: FormerOrigin): FormerOrigin | undefined {
  const source = view.get('source', stack);
  const from = source === undefined ? view.get('stack', stack)?.deployedFrom : followedOrigin(source.spec);
  if (from === undefined) return earlier;
  const { services, secrets } = objectsOf(view, stack);
  const specs = services.flatMap(({ spec }) => (isOneOff(spec) ? [] : spec));
  const marks = credentialMarks(
    specs,
    secrets.map(({ spec }) => spec),
  );
  const filled = <T>(now: readonly T[], before: readonly T[] = [], key: (one: T) => string): T[] => {
    const known = new Set(now.map(key));
    return [...now, ...before.filter((one) => !known.has(key(one)))];
  };
  const programs = specs.map((spec) => programOf(spec));
  return {
    ...from,
    services: filled(programs, earlier?.services, ({ service }) => service),
    credentials: filled(marks, earlier?.credentials, variableName),
  };
}

/** The data outlasts the stack's record, and so must the marks and the origin. `checkout` has run `down`. */
export function keepCheckouts(view: StateView, stack: string, checkout?: readonly string[]): Action[] {
  if (!clusterSupports(view, 'checkouts')) return [];
  const marks = view.get('stack', stack)?.checkouts ?? checkout;
  const origin = originOf(view, stack, leftOrigin(stack, dataOf(view, stack)));
  return recordsOf(view, stack).flatMap((record) => {
    const earlier = record.leftBy?.stack === stack ? record.leftBy : undefined;
    if ((marks ?? origin ?? earlier?.origin) === undefined) return [];
    const checkouts = marks ?? earlier?.checkouts ?? [];
    // A node that has just started may not have reported its volumes yet.
    const kept = compact({ origin: origin ?? earlier?.origin });
    return put('volume', { ...record, leftBy: { stack, checkouts, ...kept } });
  });
}

/** A bound directory does not count, because it outlasts `down -v`. */
function dataOf(view: StateView, stack: string, nowMs?: number): VolumeLocation[] {
  return recordsOf(view, stack).filter(
    (record) => !isBindName(volumeName(record)) && hasData(view, record, nowMs),
  );
}

function leftOrigin(stack: string, data: readonly VolumeLocation[]): FormerOrigin | undefined {
  return data.find(({ leftBy }) => leftBy?.stack === stack)?.leftBy?.origin;
}

/** Where the data in a stack's volumes came from, even if the stack or some of its services are removed. */
export function formerOrigin(view: StateView, stack: string, nowMs: number): FormerOrigin | null {
  const data = dataOf(view, stack, nowMs);
  return data.length === 0 ? null : (originOf(view, stack, leftOrigin(stack, data)) ?? null);
}

/** Whether the service belongs to a project that follows no repository, and that no `up` has marked yet. */
export function isUnmarkedProject(view: StateView, spec: ServiceSpec): boolean {
  if (!traitsOf(spec).isCheckedForRenames) return false;
  const name = stackOf(spec);
  const { checkouts, deployedFrom } = view.get('stack', name) ?? {};
  return (checkouts ?? deployedFrom ?? view.get('source', name)) === undefined;
}

/** The projects that no `up` has marked yet. After `down`, only the key of a volume leads to one. */
function unmarkedProjects(view: StateView, { stack, volumes }: CheckoutQuery): string[] {
  const keys = volumes.flatMap((name) => (name.startsWith(`${stack}_`) ? name.slice(stack.length) : []));
  const removed = [...view.all('volume')].flatMap((record) => {
    const name = volumeName(record);
    const key = record.leftBy ? undefined : keys.find((one) => name.endsWith(one));
    return key === undefined ? [] : name.slice(0, -key.length);
  });
  const deployed = [...view.all('service')].flatMap(({ spec }) =>
    isUnmarkedProject(view, spec) ? stackOf(spec) : [],
  );
  // Docker's client deploys a stack without a record.
  const isRemoved = (name: string): boolean =>
    view.get('stack', name) === undefined && objectsOf(view, name).services.length === 0;
  return [...removed.filter(isRemoved), ...deployed];
}

type CheckoutQuery = Required<Pick<InventoryQuery, 'stack' | 'volumes' | 'checkout'>>;

/** The stacks with data that the checkout has deployed, or may have. */
export function earlierProjects(view: StateView, query: CheckoutQuery): EarlierProject[] {
  const isMarked = (some: readonly string[] = []): boolean =>
    some.some((one) => query.checkout.includes(one));
  const names = new Set([
    ...[...view.all('stack')].flatMap(({ id, checkouts }) => (isMarked(checkouts) ? id : [])),
    ...[...view.all('volume')].flatMap(({ leftBy }) =>
      leftBy && isMarked(leftBy.checkouts) ? leftBy.stack : [],
    ),
  ]);
  return Array.from(names.union(new Set(unmarkedProjects(view, query))), (stack) => ({
    stack,
    ...(!names.has(stack) && { isGuess: true as const }),
    isDeployed: view.get('stack', stack) !== undefined,
    data: recordsOf(view, stack)
      .filter((record) => hasData(view, record))
      .map((record) => ({
        name: volumeName(record),
        service: record.user?.service ?? '',
        ...compact({ path: record.directory?.path }),
      })),
  }));
}
