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
import { findConfig, findNetwork, findSecret, findService, findTask } from '../api/lookup.ts';
import { findLogSource, findReachableTask } from '../api/task-lookup.ts';
import { findStack } from '../stacks/views.ts';
import type { NamedTable, StateView } from '../state/view.ts';
import {
  shownChanges,
  shownEvent,
  shownForecast,
  shownImage,
  shownNetwork,
  shownNode,
  shownPayload,
  shownService,
  shownStack,
  shownTask,
} from './shown.ts';
import { isRestricted, Sight } from './sight.ts';

interface Rule<P, R> {
  /** Throws unless what the parameters name is in scope. Returns them with ids for refs. */
  readonly params?: (sight: Sight, params: P) => P;
  readonly result?: (sight: Sight, result: R, params: P) => R;
}

/** The method tells nothing of any stack, or of any value. */
const PUBLIC = {};
/** The method goes by `context.caller` itself. */
const SELF_FILTERED = {};
/** No role that can be restricted may call it. If the table of permissions says otherwise, the call is denied. */
const CLOSED = {
  params({ caller }: Sight): never {
    throw new SwarmdError(
      'PERMISSION_DENIED',
      `${caller.name} (${caller.role}) may not make this call: it needs access to all stacks and values`,
    );
  },
};

const finders = { service: findService, network: findNetwork, secret: findSecret, config: findConfig };
type Find = (view: StateView, ref: string) => { readonly id: string; readonly spec: Annotations };

function ownId(sight: Sight, table: NamedTable, ref: string): string {
  const object = sight.find(table, ref, finders[table] as Find);
  if (!sight.owns(object)) throw sight.denial(table, ref);
  return object.id;
}

type WithRef = <P extends { readonly ref: string }>(sight: Sight, params: P) => P;

/** The ref must be an object of the caller's stacks. */
function own(table: NamedTable): WithRef {
  return (sight, params) => ({ ...params, ref: ownId(sight, table, params.ref) });
}

/** The ref may also be an object that is shared with them. */
function seen(table: NamedTable): WithRef {
  return (sight, params) => ({ ...params, ref: sight.find(table, params.ref, finders[table] as Find).id });
}

const ownTask: WithRef = (sight, params) => ({ ...params, ref: sight.find('task', params.ref, findTask).id });

function ownService<P extends { readonly service: string | null }>(sight: Sight, params: P): P {
  return params.service === null ? params : { ...params, service: ownId(sight, 'service', params.service) };
}

function inScope<P extends { readonly stack: string | null }>(sight: Sight, params: P): P {
  if (params.stack !== null) sight.requireStack(params.stack);
  return params;
}

/** Its NOT_FOUND suggests no neighbour. */
function existingStack<P extends { readonly stack: string }>(sight: Sight, params: P): P {
  sight.requireStack(params.stack);
  if (sight.isScoped) findStack(sight.visible, params.stack);
  return params;
}

/** The name of a spec that has not been validated yet. */
function nameOf(spec: unknown): unknown {
  return (spec as { readonly name?: unknown } | null | undefined)?.name;
}

/** A plan compares with the objects of the same names, so it would tell of a neighbour's. */
function ownTarget<P extends StackTarget>(sight: Sight, params: P): P {
  sight.requireStack(params.stack);
  for (const table of ['service', 'network', 'secret', 'config'] as const) {
    const specs: unknown = params.definition?.[`${table}s`];
    if (Array.isArray(specs)) for (const spec of specs) sight.requireNotNeighbours(table, nameOf(spec));
  }
  // These are compared with the payloads too.
  const guesses: unknown = params.definition?.formerPayloads;
  for (const guess of Array.isArray(guesses) ? guesses : [])
    sight.requireNotNeighbours(guess?.kind === 'config' ? 'config' : 'secret', nameOf(guess));
  return params;
}

function redacted<R>(sight: Sight, result: R): R {
  return sight.redact(result);
}

/** The visible objects of a list, each as it is shown. */
function listOf<T>(isVisible: (sight: Sight, object: T) => boolean, shown: (sight: Sight, object: T) => T) {
  return (sight: Sight, objects: T[]): T[] =>
    objects.filter((object) => isVisible(sight, object)).map((object) => shown(sight, object));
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
  'oidc.begin': PUBLIC,
  'oidc.finish': PUBLIC,
  'oidc.logout': PUBLIC,

  'join-token.issue': CLOSED,
  'join-token.list': CLOSED,
  'join-token.revoke': CLOSED,

  'grant.list': SELF_FILTERED,
  'grant.add': CLOSED,
  'grant.remove': CLOSED,

  'quota.list': SELF_FILTERED,
  'quota.set': CLOSED,
  'quota.remove': CLOSED,

  'webhook.list': CLOSED,
  'webhook.create': CLOSED,
  'webhook.remove': CLOSED,
  'webhook.test': CLOSED,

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

  'service.list': { params: inScope, result: listOf((sight, service) => sight.owns(service), shownService) },
  'service.inspect': { params: own('service'), result: shownService },
  'service.autoscaling': {
    result: (sight, byId) =>
      Object.fromEntries(
        Object.entries(byId).filter(([id]) => sight.visible.get('service', id) !== undefined),
      ),
  },
  'service.explain': { params: own('service'), result: redacted },
  'service.forecast': { params: ownService, result: shownForecast },
  'service.create': { result: shownService },
  'service.update': { params: own('service'), result: shownService },
  'service.rollback': { params: own('service'), result: shownService },
  'service.run': { params: own('service'), result: shownService },
  'service.remove': { params: own('service') },
  'service.deploy': {
    params(sight, params) {
      for (const service of params.services) sight.requireNotNeighbours('service', nameOf(service?.spec));
      return { ...params, remove: params.remove.map((ref) => ownId(sight, 'service', String(ref))) };
    },
  },

  // The methods select the events. Their messages quote errors, which may name a neighbour.
  'event.list': {
    result: (sight, page) => ({ ...page, events: page.events.map((event) => shownEvent(sight, event)) }),
  },
  'event.timeline': {
    result: (sight, story) => ({
      ...story,
      lines: story.lines.map((line) => ({ ...line, message: sight.redact(line.message) })),
    }),
  },
  // It also goes by `context.caller` itself, because it compares two states.
  'history.diff': { params: inScope },

  'task.list': {
    params: (sight, params) => ownService(sight, inScope(sight, params)),
    result: listOf((sight, task) => sight.ownsTask(task), shownTask),
  },
  'task.inspect': { params: ownTask, result: shownTask },
  'task.explain': { params: ownTask, result: redacted },
  'task.stats': {
    params: (sight, { service: ref }) => ({
      service: ref === null ? null : sight.find('service or task', ref, serviceOrTaskId),
    }),
    result: (sight, { tasks, missing }) => ({
      tasks: tasks.filter(({ serviceId }) => sight.visible.get('service', serviceId) !== undefined),
      missing,
    }),
  },

  'stack.list': { result: listOf((sight, { id }) => sight.seesStack(id), shownStack) },
  'stack.inspect': { params: existingStack, result: shownStack },
  'stack.history': { params: existingStack, result: redacted },
  'stack.revision': { params: existingStack },
  'stack.plan': { params: ownTarget, result: shownChanges },
  'stack.apply': { params: ownTarget, result: shownChanges },
  'stack.remove': { params: existingStack, result: shownChanges },

  'source.follow': {
    params(sight, params) {
      sight.requireStack(params.stack);
      // The manager sends this secret to the repository's host before anything is proposed.
      const secret = sight.view.byName('secret', String(params.spec.credentials));
      if (secret !== undefined && !sight.sees('secret', secret))
        throw sight.denial('secret', secret.spec.name);
      return params;
    },
    result: (sight, result) => ({ ...result, changes: shownChanges(sight, result.changes) }),
  },
  'source.sync': {
    params: inScope,
    result: (sight, result) => ({
      ...result,
      changes: result.changes && shownChanges(sight, result.changes),
    }),
  },
  'source.remove': { params: inScope },

  'network.list': {
    params: inScope,
    result: listOf((sight, one) => sight.sees('network', one), shownNetwork),
  },
  'network.inspect': { params: seen('network'), result: shownNetwork },
  'network.create': { result: shownNetwork },
  'network.remove': { params: own('network') },
  'network.connect': CLOSED,
  'network.disconnect': CLOSED,

  'secret.list': { params: inScope, result: listOf((sight, one) => sight.sees('secret', one), shownPayload) },
  'secret.inspect': { params: seen('secret'), result: shownPayload },
  'secret.create': { result: shownPayload },
  'secret.update': { params: own('secret'), result: shownPayload },
  'secret.remove': { params: own('secret') },

  'config.list': { params: inScope, result: listOf((sight, one) => sight.sees('config', one), shownPayload) },
  'config.inspect': { params: seen('config'), result: shownPayload },
  'config.create': { result: shownPayload },
  'config.update': { params: own('config'), result: shownPayload },
  'config.remove': { params: own('config') },

  'image.list': { result: (sight, images) => images.flatMap((image) => shownImage(sight, image) ?? []) },
  'image.inspect': {
    result(sight, image, { ref }) {
      const shown = shownImage(sight, image);
      if (shown === null) throw sight.denial('image', ref);
      return shown;
    },
  },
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
  return new Sight(caller, view).find('service or task', ref, findLogSource).id;
}

/** The task to which `ref` opens a channel. Throws unless it is in scope. */
export function reachableTask({ caller, view }: CallContext, ref: string): Task {
  return new Sight(caller, view).find('service or task', ref, findReachableTask);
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
  const checked = rule.params?.(new Sight(caller, view), params) ?? params;
  let result: unknown;
  try {
    result = await run(checked);
  } catch (error) {
    throw error instanceof SwarmdError ? redactedError(new Sight(caller, view), error, params) : error;
  }
  // The call may have changed what is visible.
  return rule.result === undefined ? result : rule.result(new Sight(caller, view), result, params);
}

function redactedError(sight: Sight, error: SwarmdError, params: unknown): SwarmdError {
  if (!sight.isScoped) return error;
  let words: ReadonlySet<string> | undefined;
  const isKnown = (name: string): boolean =>
    (words ??= new Set(JSON.stringify(params).split(/[^\w.-]+/))).has(name);
  const { message, details } = sight.redact({ message: error.message, details: error.details }, isKnown);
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
