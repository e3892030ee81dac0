/**
 * Records since when access has been held, and finds that for a caller (ADR 186).
 *
 * Invariant: new access reaches back to the oldest service of each stack that is deployed, and no further. So it covers
 * no log, chart, event, audit record or past state of a team that had the name before.
 */
import { type Authority, type Caller, isInScope } from '../../model/access/caller.ts';
import { authorityOfGroups, type OidcProvider, type OidcSettings } from '../../model/access/oidc.ts';
import { heldSince, type Tenure, type WithTenures } from '../../model/access/tenure.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import { clusterSupports } from './feature-levels.ts';
import type { StateView } from './view.ts';

type Holder = Pick<Authority, 'stacks'> & WithTenures;

function tenuresOf(holder: Holder | undefined): readonly Tenure[] {
  if (holder === undefined) return [];
  return holder.tenures ?? (holder.stacks ?? ['*']).map((pattern) => ({ pattern, at: 0 }));
}

/** For a record that gets `stacks` now. It keeps the tenures that it had `before` within them. */
export function tenuresFor(
  view: StateView,
  { stacks }: Pick<Authority, 'stacks'>,
  nowMs: number,
  before?: Holder,
): WithTenures {
  if (stacks === null || !clusterSupports(view, 'keptLogs')) return {};
  const earlier = tenuresOf(before);
  const granted = stacks.map((pattern) => ({ pattern, at: Math.min(nowMs, heldSince(earlier, pattern)) }));
  const deployed = [...view.all('service')]
    .filter(({ pendingDelete }) => !pendingDelete)
    .map(({ spec, meta }) => ({ pattern: spec.labels[STACK_LABEL] ?? '', at: meta.createdAt }));
  // With one tenure for each pattern, the same grant gives the same record again.
  const since = new Map(granted.map(({ pattern, at }) => [pattern, at]));
  for (const { pattern, at } of [...earlier, ...deployed])
    if (isInScope({ stacks }, pattern) && at < (since.get(pattern) ?? heldSince(granted, pattern)))
      since.set(pattern, at);
  const tenures = Array.from(since, ([pattern, at]) => ({ pattern, at }));
  return tenures.every(({ at }) => at === 0) ? {} : { tenures };
}

/** Of all the group's mappings, because each role may read logs. Undefined if it has none. */
function groupOf(provider: Pick<OidcProvider, 'groups' | 'groupTenures'>, group: string): Holder | undefined {
  const asViewers = provider.groups.map((mapping) => ({ ...mapping, role: 'viewer' as const }));
  const authority = authorityOfGroups(asViewers, [group]);
  return authority === null
    ? undefined
    : { ...authority, ...provider.groupTenures?.find((one) => one.group === group) };
}

/** {@link tenuresFor} each group of new settings. */
export function groupTenuresFor(
  view: StateView,
  { groups }: OidcSettings,
  nowMs: number,
  before?: OidcProvider,
): Pick<OidcProvider, 'groupTenures'> {
  const groupTenures = [...new Set(groups.map(({ group }) => group))].flatMap((group) => {
    const now = groupOf({ groups }, group) ?? { stacks: null };
    const { tenures } = tenuresFor(view, now, nowMs, before && groupOf(before, group));
    return tenures === undefined ? [] : { group, tenures };
  });
  return groupTenures.length === 0 ? {} : { groupTenures };
}

/** A sign-in has the tenures of its rule or groups. Null if the caller reads logs of any age. */
export function callerTenures(view: StateView, caller: Caller): readonly Tenure[] | null {
  if (caller.stacks === null) return null;
  if (caller.identityId === undefined) return tenuresOf(caller);
  const identity = view.get('identity', caller.identityId);
  if (identity?.origin === undefined) return tenuresOf(identity);
  const { trust, groups } = identity.origin;
  if (trust !== undefined) return tenuresOf(view.get('trust', trust));
  return [...view.all('provider')].flatMap((provider) =>
    groups.flatMap((group) => tenuresOf(groupOf(provider, group))),
  );
}

/** Tests whether the caller has a stack, and already had it at a time. `view` is the present state. */
export function tenureTest(
  view: StateView,
  caller: Caller,
): (stack: string | undefined, atMs: number) => boolean {
  const tenures = callerTenures(view, caller);
  if (tenures === null) return () => true;
  return (stack = '', atMs) => isInScope(caller, stack) && heldSince(tenures, stack) <= atMs;
}

/** The caller with only those of its stacks that it already had at a time. `view` is the present state. */
export function callerAt(view: StateView, caller: Caller, atMs: number): Caller {
  const tenures = callerTenures(view, caller);
  if (tenures === null) return caller;
  const hadStack = tenureTest(view, caller);
  const patterns = new Set([...(caller.stacks ?? []), ...tenures.map(({ pattern }) => pattern)]);
  return { ...caller, stacks: [...patterns].filter((pattern) => hadStack(pattern, atMs)) };
}
