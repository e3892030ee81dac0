/**
 * What each method may name and return for a restricted caller: a viewer, or one with stack patterns (ADR 54).
 * Invariants:
 * - Every method has a rule, or this file does not compile.
 * - A ref is resolved among the visible objects, and the method gets the id.
 * - Rules read `context.view` alone, so they hold for a past state too.
 */
import { createHash } from 'node:crypto';
import { SwarmdError } from '../../base/errors.ts';
import type { Caller } from '../../model/access/caller.ts';
import type { ApiMethod, ApiParams, ApiResult } from '../../model/api.ts';
import type { Task } from '../../model/objects.ts';
import type { Annotations } from '../../model/spec.ts';
import type { StackTarget } from '../../model/stack/api.ts';
import { findConfig, findNetwork, findSecret, findService, findTask } from '../calls/lookup.ts';
import { findLogSource, findReachableTask } from '../calls/task-lookup.ts';
import { findStack } from '../controllers/stacks/views.ts';
import type { NamedTable, StateView } from '../state/view.ts';
import {
  shownChanges,
  shownEvent,
  shownForecast,
  shownImage,
  shownNetwork,
  shownNode,
  shownPayload,
  shownRoute,
  shownService,
  shownStack,
  shownTask,
} from './shown.ts';
import { isRestricted, CallerScope } from './caller-scope.ts';

interface Rule<P, R> {
  /** Throws unless what the parameters name is in scope. Returns them with ids for refs. */
  readonly params?: (scope: CallerScope, params: P) => P;
  readonly result?: (scope: CallerScope, result: R, params: P) => R;
}

/** The method tells nothing of any stack, or of any value. */
const PUBLIC = {};
/** The method goes by `context.caller` itself. */
const SELF_FILTERED = {};
/** No role that can be restricted may call it. If the table of permissions says otherwise, the call is denied. */
const CLOSED = {
  params({ caller }: CallerScope): never {
    throw new SwarmdError(
      'PERMISSION_DENIED',
      `${caller.name} (${caller.role}) may not make this call: it needs access to all stacks and values`,
    );
  },
};

const finders = { service: findService, network: findNetwork, secret: findSecret, config: findConfig };
type Find = (view: StateView, ref: string) => { readonly id: string; readonly spec: Annotations };

function ownId(scope: CallerScope, table: NamedTable, ref: string): string {
  const object = scope.find(table, ref, finders[table] as Find);
  if (!scope.owns(object)) throw scope.denial(table, ref);
  return object.id;
}

type WithRef = <P extends { readonly ref: string }>(scope: CallerScope, params: P) => P;

/** The ref must be an object of the caller's stacks. */
function own(table: NamedTable): WithRef {
  return (scope, params) => ({ ...params, ref: ownId(scope, table, params.ref) });
}

/** The ref may also be an object that is shared with them. */
function seen(table: NamedTable): WithRef {
  return (scope, params) => ({ ...params, ref: scope.find(table, params.ref, finders[table] as Find).id });
}

const ownTask: WithRef = (scope, params) => ({ ...params, ref: scope.find('task', params.ref, findTask).id });

function ownService<P extends { readonly service: string | null }>(scope: CallerScope, params: P): P {
  return params.service === null ? params : { ...params, service: ownId(scope, 'service', params.service) };
}

function inScope<P extends { readonly stack: string | null }>(scope: CallerScope, params: P): P {
  if (params.stack !== null) scope.requireStack(params.stack);
  return params;
}

/** Its NOT_FOUND suggests no neighbour. */
function existingStack<P extends { readonly stack: string }>(scope: CallerScope, params: P): P {
  scope.requireStack(params.stack);
  if (scope.isScoped) findStack(scope.visible, params.stack);
  return params;
}

/** The name of a spec that has not been validated yet. */
function nameOf(spec: unknown): unknown {
  return (spec as { readonly name?: unknown } | null | undefined)?.name;
}

/** A plan compares with the objects of the same names, so it would tell of a neighbour's. */
function ownTarget<P extends StackTarget>(scope: CallerScope, params: P): P {
  scope.requireStack(params.stack);
  for (const table of ['service', 'network', 'secret', 'config'] as const) {
    const specs: unknown = params.definition?.[`${table}s`];
    if (Array.isArray(specs)) for (const spec of specs) scope.requireNotNeighbours(table, nameOf(spec));
  }
  // These are compared with the payloads too.
  const guesses: unknown = params.definition?.formerPayloads;
  for (const guess of Array.isArray(guesses) ? guesses : [])
    scope.requireNotNeighbours(guess?.kind === 'config' ? 'config' : 'secret', nameOf(guess));
  return params;
}

/** The visible objects of a list, each as it is shown. */
function listOf<T>(
  isVisible: (scope: CallerScope, object: T) => boolean,
  shown: (scope: CallerScope, object: T) => T,
) {
  return (scope: CallerScope, objects: T[]): T[] =>
    objects.filter((object) => isVisible(scope, object)).map((object) => shown(scope, object));
}

const rules: { readonly [M in ApiMethod]: Rule<ApiParams<M>, ApiResult<M>> } = {
  info: PUBLIC,
  whoami: PUBLIC,
  'audit.list': SELF_FILTERED,

  'identity.list': CLOSED,
  'identity.create': CLOSED,
  'identity.remove': CLOSED,
  'identity.revoke-legacy': CLOSED,

  'cluster.inspect': PUBLIC,
  'cluster.summary': SELF_FILTERED,
  'cluster.doctor': CLOSED,
  'cluster.update': CLOSED,
  'cluster.rotate-root': CLOSED,
  'cluster.tokens': CLOSED,
  'cluster.unlock-key': CLOSED,
  'cluster.certificate': CLOSED,
  'cluster.snapshot': CLOSED,

  'oidc.set': CLOSED,
  'oidc.inspect': CLOSED,
  'oidc.unset': CLOSED,
  'oidc.status': PUBLIC,
  'oidc.begin': PUBLIC,
  'oidc.finish': PUBLIC,
  'oidc.logout': PUBLIC,

  'join-token.issue': CLOSED,
  'join-token.list': CLOSED,
  'join-token.revoke': CLOSED,

  'grant.list': SELF_FILTERED,
  'grant.add': CLOSED,
  'grant.remove': CLOSED,

  'framework.list': SELF_FILTERED,
  'framework.inspect': SELF_FILTERED,
  'framework.roles': SELF_FILTERED,
  'framework.accept': SELF_FILTERED,
  'framework.decline': SELF_FILTERED,
  'framework.suppress': SELF_FILTERED,
  'framework.revive': SELF_FILTERED,
  'framework.kill': SELF_FILTERED,
  'framework.acknowledge': SELF_FILTERED,
  'framework.reconcile': SELF_FILTERED,
  'framework.teardown': SELF_FILTERED,
  'framework.remove': SELF_FILTERED,
  'framework.set-weight': CLOSED,

  'quota.list': SELF_FILTERED,
  'quota.set': CLOSED,
  'quota.remove': CLOSED,

  'webhook.list': CLOSED,
  'webhook.create': CLOSED,
  'webhook.remove': CLOSED,
  'webhook.test': CLOSED,

  'certificate.root': PUBLIC,
  'certificate.retry': SELF_FILTERED,

  'node.list': { result: listOf(() => true, shownNode) },
  'node.inspect': { result: shownNode },
  'node.forecast': CLOSED,
  'node.doctor': CLOSED,
  'node.update': CLOSED,
  'node.remove': CLOSED,
  'node.init': CLOSED,
  'node.join': CLOSED,
  'node.leave': CLOSED,
  'node.unlock': CLOSED,

  'service.list': { params: inScope, result: listOf((scope, service) => scope.owns(service), shownService) },
  'service.inspect': { params: own('service'), result: shownService },
  'service.autoscaling': {
    result: (scope, byId) =>
      Object.fromEntries(
        Object.entries(byId).filter(([id]) => scope.visible.get('service', id) !== undefined),
      ),
  },
  'service.explain': {
    params: own('service'),
    result: (scope, result) =>
      scope.messages({ serviceId: scope.view.byName('service', result.service)?.id ?? '' }, result),
  },
  'service.forecast': { params: ownService, result: shownForecast },
  'service.create': { result: shownService },
  'service.update': { params: own('service'), result: shownService },
  'service.rollback': { params: own('service'), result: shownService },
  'service.promote': { params: own('service'), result: shownService },
  'service.run': { params: own('service'), result: shownService },
  'service.remove': { params: own('service') },
  'service.deploy': {
    params(scope, params) {
      for (const service of params.services) scope.requireNotNeighbours('service', nameOf(service?.spec));
      return { ...params, remove: params.remove.map((ref) => ownId(scope, 'service', String(ref))) };
    },
  },

  'route.list': {
    params: (scope, params) => ownService(scope, inScope(scope, params)),
    result: listOf((scope, { stack }) => scope.seesStack(stack || undefined), shownRoute),
  },

  // The methods select the events. Their messages quote errors, which may name a neighbour.
  'event.list': {
    result: (scope, page) => ({ ...page, events: page.events.map((event) => shownEvent(scope, event)) }),
  },
  'event.timeline': {
    result: (scope, story) => ({
      ...story,
      lines: story.lines.map((line) => ({ ...line, message: scope.redact(line.message) })),
    }),
  },
  // It also goes by `context.caller` itself, because it compares two states.
  'history.diff': { params: inScope },

  'task.list': {
    params: (scope, params) => ownService(scope, inScope(scope, params)),
    result: listOf((scope, task) => scope.ownsTask(task), shownTask),
  },
  'task.inspect': { params: ownTask, result: shownTask },
  'task.explain': {
    params: ownTask,
    result: (scope, result) => scope.messages(scope.view.get('task', result.task.taskId) ?? {}, result),
  },
  'task.stats': {
    params: (scope, { service: ref }) => ({
      service: ref === null ? null : scope.find('service or task', ref, serviceOrTaskId),
    }),
    result: (scope, { tasks, missing }) => ({
      tasks: tasks.filter(({ serviceId }) => scope.visible.get('service', serviceId) !== undefined),
      missing,
    }),
  },

  // They also answer for objects that are no longer in the state.
  'samples.usage': SELF_FILTERED,
  'samples.traffic': SELF_FILTERED,

  'stack.list': { result: listOf((scope, { id }) => scope.seesStack(id), shownStack) },
  'stack.inspect': { params: existingStack, result: shownStack },
  'stack.history': {
    params: existingStack,
    result: (scope, result, { stack }) => scope.messages({ stack }, result),
  },
  'stack.revision': { params: existingStack },
  'stack.plan': { params: ownTarget, result: shownChanges },
  'stack.forecast': { params: ownTarget, result: shownForecast },
  'stack.apply': { params: ownTarget, result: shownChanges },
  'stack.remove': { params: existingStack, result: shownChanges },

  'source.follow': {
    params(scope, params) {
      scope.requireStack(params.stack);
      // The manager sends this secret to the repository's host before anything is proposed.
      const secret = scope.view.byName('secret', String(params.spec.credentials));
      if (secret !== undefined && !scope.sees('secret', secret))
        throw scope.denial('secret', secret.spec.name);
      return params;
    },
    result: (scope, result) => ({
      ...result,
      changes: shownChanges(scope, result.changes),
      ...(result.forecast && { forecast: shownForecast(scope, result.forecast) }),
    }),
  },
  'source.sync': {
    params: inScope,
    result: (scope, result) => ({
      ...result,
      changes: result.changes && shownChanges(scope, result.changes),
    }),
  },
  'source.remove': { params: inScope },

  'network.list': {
    params: inScope,
    result: listOf((scope, one) => scope.sees('network', one), shownNetwork),
  },
  'network.inspect': { params: seen('network'), result: shownNetwork },
  'network.create': { result: shownNetwork },
  'network.remove': { params: own('network') },
  'network.connect': CLOSED,
  'network.disconnect': CLOSED,

  'reference.list': SELF_FILTERED,
  'volume.list': SELF_FILTERED,
  'volume.abandon': CLOSED,

  'secret.list': { params: inScope, result: listOf((scope, one) => scope.sees('secret', one), shownPayload) },
  'secret.inspect': { params: seen('secret'), result: shownPayload },
  'secret.create': { result: shownPayload },
  'secret.update': { params: own('secret'), result: shownPayload },
  'secret.remove': { params: own('secret') },

  'config.list': { params: inScope, result: listOf((scope, one) => scope.sees('config', one), shownPayload) },
  'config.inspect': { params: seen('config'), result: shownPayload },
  'config.create': { result: shownPayload },
  'config.update': { params: own('config'), result: shownPayload },
  'config.remove': { params: own('config') },

  'image.list': { result: (scope, images) => images.flatMap((image) => shownImage(scope, image) ?? []) },
  'image.inspect': {
    result(scope, image, { ref }) {
      const shown = shownImage(scope, image);
      if (shown === null) throw scope.denial('image', ref);
      return shown;
    },
  },
  'image.lookup': {},
  'image.push': CLOSED,
  'image.untag': CLOSED,
};

function serviceOrTaskId(view: StateView, ref: string): string {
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

/** Whether restricted callers are denied the method whatever their role. */
export function isClosed(name: ApiMethod): boolean {
  return rules[name] === CLOSED;
}

interface CallContext {
  readonly caller: Caller;
  readonly view: StateView;
}

/** Runs a method under its rule. Its errors name no neighbour, unless the caller did. */
export async function runVisibly(
  { caller, view }: CallContext,
  name: ApiMethod,
  params: unknown,
  run: (params: unknown) => unknown,
): Promise<unknown> {
  if (!isRestricted(caller)) return await run(params);
  const rule = rules[name] as Rule<unknown, unknown>;
  const checked = rule.params?.(new CallerScope(caller, view), params) ?? params;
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
