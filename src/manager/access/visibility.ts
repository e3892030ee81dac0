/**
 * The rules for what a method may name and return for a restricted caller: a viewer, or one with stack patterns (ADR 54).
 * Invariants:
 * - Every handler states its visibility, or it does not compile.
 * - A ref is resolved among the visible objects, and the method gets the id.
 * - Rules read `context.view` alone, so they hold for a past state too.
 */
import { createHash } from 'node:crypto';
import { SwarmdError } from '../../base/errors.ts';
import type { Caller } from '../../model/access/caller.ts';
import type { Task } from '../../model/objects.ts';
import type { Annotations } from '../../model/spec.ts';
import { findConfig, findNetwork, findSecret, findService, findTask } from '../calls/lookup.ts';
import { findLogSource, findReachableTask } from '../calls/task-lookup.ts';
import type { NamedTable, StateView } from '../state/view.ts';
import { isRestricted, CallerScope } from './caller-scope.ts';

export interface Rule<P, R> {
  /** Throws unless what the parameters name is in scope. Returns them with ids for refs. */
  readonly params?: (scope: CallerScope, params: P) => P;
  readonly result?: (scope: CallerScope, result: R, params: P) => R;
}

/**
 * - `public`: the method tells nothing of any stack, or of any value.
 * - `self-filtered`: it goes by `context.caller` itself.
 * - `closed`: no role that can be restricted may call it. If its contract says otherwise, the call is denied.
 */
export type Visibility<P, R> = 'public' | 'self-filtered' | 'closed' | Rule<P, R>;

const finders = { service: findService, network: findNetwork, secret: findSecret, config: findConfig };
type Find = (view: StateView, ref: string) => { readonly id: string; readonly spec: Annotations };

export function ownId(scope: CallerScope, table: NamedTable, ref: string): string {
  const object = scope.find(table, ref, finders[table] as Find);
  if (!scope.owns(object)) throw scope.denial(table, ref);
  return object.id;
}

type WithRef = <P extends { readonly ref: string }>(scope: CallerScope, params: P) => P;

/** The ref must be an object of the caller's stacks. */
export function own(table: NamedTable): WithRef {
  return (scope, params) => ({ ...params, ref: ownId(scope, table, params.ref) });
}

/** The ref may also be an object that is shared with them. */
export function seen(table: NamedTable): WithRef {
  return (scope, params) => ({ ...params, ref: scope.find(table, params.ref, finders[table] as Find).id });
}

export const ownTask: WithRef = (scope, params) => ({
  ...params,
  ref: scope.find('task', params.ref, findTask).id,
});

export function ownService<P extends { readonly service: string | null }>(scope: CallerScope, params: P): P {
  return params.service === null ? params : { ...params, service: ownId(scope, 'service', params.service) };
}

export function inScope<P extends { readonly stack: string | null }>(scope: CallerScope, params: P): P {
  if (params.stack !== null) scope.requireStack(params.stack);
  return params;
}

/** The name of a spec that has not been validated yet. */
export function nameOf(spec: unknown): unknown {
  return (spec as { readonly name?: unknown } | null | undefined)?.name;
}

/** The visible objects of a list, each as it is shown. */
export function listOf<T>(
  isVisible: (scope: CallerScope, object: T) => boolean,
  shown: (scope: CallerScope, object: T) => T,
) {
  return (scope: CallerScope, objects: T[]): T[] =>
    objects.filter((object) => isVisible(scope, object)).map((object) => shown(scope, object));
}

export function serviceOrTaskId(view: StateView, ref: string): string {
  try {
    return findService(view, ref).id;
  } catch {
    return findReachableTask(view, ref).id;
  }
}

/** The id of the service or task whose logs `ref` names. Throws unless it is in scope. */
export function logSourceId({ caller, view }: CallContext, ref: string): string {
  if (caller.stacks === null) return ref;
  return new CallerScope(caller, view).find('service or task', ref, findLogSource).id;
}

/** The task to which `ref` opens a channel. Throws unless it is in scope. */
export function reachableTask({ caller, view }: CallContext, ref: string): Task {
  return new CallerScope(caller, view).find('service or task', ref, findReachableTask);
}

interface CallContext {
  readonly caller: Caller;
  readonly view: StateView;
  readonly isPast?: true;
}

/** Runs a method under its rule. Its errors name no neighbour, unless the caller did. */
export async function runVisibly(
  { caller, view, isPast }: CallContext,
  visibility: Visibility<unknown, unknown>,
  params: unknown,
  run: (params: unknown) => unknown,
): Promise<unknown> {
  if (!isRestricted(caller)) return await run(params);
  if (visibility === 'closed') {
    throw new SwarmdError(
      'PERMISSION_DENIED',
      `${caller.name} (${caller.role}) may not make this call: it needs access to all stacks and values`,
    );
  }
  const rule = typeof visibility === 'string' ? {} : visibility;
  const checked = rule.params?.(new CallerScope(caller, view, isPast), params) ?? params;
  let result: unknown;
  try {
    result = await run(checked);
  } catch (error) {
    throw error instanceof SwarmdError ? redactedError(new CallerScope(caller, view), error, params) : error;
  }
  // The call may have changed what is visible.
  return rule.result === undefined ? result : rule.result(new CallerScope(caller, view), result, params);
}

function redactedError(scope: CallerScope, error: SwarmdError, params: unknown): SwarmdError {
  if (!scope.isScoped) return error;
  let words: ReadonlySet<string> | undefined;
  const isKnown = (name: string): boolean =>
    (words ??= new Set(JSON.stringify(params).split(/[^\w.-]+/))).has(name);
  const { message, details } = scope.redact({ message: error.message, details: error.details }, isKnown);
  return new SwarmdError(error.code, message, { details, cause: error });
}

/**
 * The caller's own form of an idempotency key, so that nobody gets or blocks another's result. Admins without an
 * identity keep the key, as managers without roles do.
 */
export function callersKey({ role, stacks, name, identityId }: Caller, key: string): string {
  if (role === 'admin' && identityId === undefined) return key;
  return createHash('sha256')
    .update(JSON.stringify([identityId ?? name, role, stacks, key]))
    .digest('base64url');
}
