/** The `reach` grants that come and go with a Kubernetes stack (ADR 118). */
import {
  type Authority,
  type Caller,
  includesRole,
  isInScope,
  matchesPattern,
} from '../../model/access/caller.ts';
import { patternsOverlap } from '../../model/access/quota.ts';
import { NEW_META } from '../../model/meta.ts';
import type { Action, Change } from '../state/actions.ts';
import { REACH_PREFIX, reachPatterns } from '../state/reach-index.ts';
import type { StateView } from '../state/view.ts';

const WARNINGS_MAX = 5;

/** The action that makes `allows` the grants of the pattern; none if they already are. */
export function grantActions(view: StateView, id: string, allows: readonly string[]): Action[] {
  const current = view.get('grant', id);
  if (allows.length === (current?.allows.length ?? 0)) return [];
  if (current === undefined)
    return [{ kind: 'create', table: 'grant', object: { id, meta: NEW_META, allows } }];
  const expect = current.meta.version;
  if (allows.length === 0) return [{ kind: 'delete', table: 'grant', id, expect }];
  return [{ kind: 'update', table: 'grant', object: { ...current, allows }, expect }];
}

/** The patterns of everyone who has some, and may deploy the stack. */
export function deployersOf(
  view: StateView,
  stack: string,
  ...callers: readonly Authority[]
): (readonly string[])[] {
  const groups = [...view.all('provider')]
    .flatMap((provider) => provider.groups)
    .map(({ role, stacks }): Authority => ({ role, stacks: stacks.length === 0 ? null : stacks }));
  const identities = [...view.all('identity')].filter(({ kind }) => kind !== 'revocation');
  return [...callers, ...identities, ...view.all('trust'), ...groups].flatMap((one) =>
    one.stacks !== null && includesRole(one.role, 'deployer') && isInScope(one, stack) ? [one.stacks] : [],
  );
}

/** Whether each stack that `pattern` matches is one of `patterns`. */
function isWithin(pattern: string, patterns: readonly string[]): boolean {
  return patterns.some((own) => matchesPattern(own, pattern));
}

/**
 * For the commit that gives a stack its first stored workload or Service; `view` is the state before it. The stack reaches
 * what all of its deployers may deploy anyway. Nothing if it has had such objects before, or an admin has chosen its reach.
 */
export function reachActions(view: StateView, stack: string, caller: Authority): Action[] {
  const allows = view.get('grant', stack)?.allows ?? [];
  if (view.get('stack', stack)?.isReachGiven === true || reachPatterns(allows).length > 0) return [];
  const deployers = deployersOf(view, stack, caller);
  const common = ['*', ...new Set(deployers.flat())].filter((pattern) =>
    deployers.every((patterns) => isWithin(pattern, patterns)),
  );
  const patterns = common.includes('*') ? ['*'] : common.length > 0 ? common : [stack];
  return grantActions(view, stack, [...allows, ...patterns.map((one) => REACH_PREFIX + one)].sort());
}

/** For the commit that removes the stack. */
export function reachRemovals(view: StateView, stack: string): Action[] {
  const allows = view.get('grant', stack)?.allows ?? [];
  return grantActions(
    view,
    stack,
    allows.filter((text) => !text.startsWith(REACH_PREFIX)),
  );
}

/** For a new deployer: the grants by which the pods of its stacks connect to stacks that are not its own. */
export function widerReachWarnings(view: StateView, { role, stacks }: Authority): string[] {
  if (stacks === null || !includesRole(role, 'deployer')) return [];
  const wider = [...view.all('grant')]
    .filter(({ id }) => stacks.some((own) => patternsOverlap(own, id)))
    .sort((a, b) => (a.id < b.id ? -1 : 1))
    .flatMap(({ id, allows }) =>
      reachPatterns(allows).flatMap((pattern) => (isWithin(pattern, stacks) ? [] : { id, pattern })),
    );
  const warnings = wider
    .slice(0, WARNINGS_MAX)
    .map(
      ({ id, pattern }) =>
        `whoever deploys stack ${id} can connect to the pods of ${pattern === '*' ? 'all Kubernetes stacks' : `the stacks ${pattern}`}; to end that: swarmd grant rm '${id}' '${REACH_PREFIX}${pattern}'`,
    );
  const more = wider.length - warnings.length;
  return more === 0 ? warnings : [...warnings, `${more} more grants reach as far; see: swarmd grant ls`];
}

/** Whether the change only takes reach from one of the caller's stacks, or gives it some within the caller's own. */
export function isOwnReach(caller: Caller, change: Extract<Change, { table: 'grant' }>): boolean {
  const [before, after] = [new Set(change.before?.allows), new Set(change.after?.allows)];
  return (
    !change.id.includes('*') &&
    isInScope(caller, change.id) &&
    [...before.symmetricDifference(after)].every((text) => text.startsWith(REACH_PREFIX)) &&
    reachPatterns([...after.difference(before)]).every((one) => isWithin(one, caller.stacks ?? ['*']))
  );
}
