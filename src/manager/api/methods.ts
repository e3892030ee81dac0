/** The table of API methods. Any manager serves reads; all other calls are forwarded to the leader. */
import { SwarmdError } from '../../base/errors.ts';
import { authorize } from '../../model/access/permissions.ts';
import type { ApiMethod, ApiParams, ApiResult } from '../../model/api.ts';
import { methodShapes, parseParams } from '../../model/validation/api-schema.ts';
import type { PortConfig } from '../../model/spec.ts';
import { identityMethods, lostTokenError } from './identities.ts';
import { callersKey, runVisibly } from '../access/visibility.ts';
import { grantMethods } from './grants.ts';
import { withAdmission } from '../admission/admission.ts';
import { withAudit } from '../records/audit/changes.ts';
import { listAudit } from '../records/audit/list.ts';
import { contextAt, diffHistory } from '../records/history/methods.ts';
import { lookUpForCaller } from '../controllers/follow/image-lookup.ts';
import { inspectImage, listImages } from '../controllers/images/records.ts';
import type { Claims } from '../calls/keyed-lock.ts';
import { joinTokenMethods } from '../cluster/membership/join-tokens.ts';
import { oidcMethods } from './sign-in.ts';
import type { Outcome } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';
import { atMostOnce, type IdempotencyKey, idempotencyKey } from '../calls/idempotency.ts';
import { connectContainer, disconnectContainer } from './containers.ts';
import { deployServices } from './deploy.ts';
import { examineCluster } from './doctor.ts';
import { explainServiceOf, explainTaskOf, forecastNodesOf, forecastService } from './forecasts.ts';
import { findConfig, findNetwork, findSecret } from '../calls/lookup.ts';
import {
  inspectCluster,
  inspectNode,
  joinTokens,
  listNodes,
  removeNode,
  unlockKey,
  updateCluster,
  updateNode,
} from './nodes.ts';
import type { NodeApiContext } from '../calls/context.ts';
import { createNetwork, ofStack, removeNetwork } from './objects.ts';
import { configMethods, secretMethods, withoutData } from './payloads.ts';
import { rotateRoot } from './root-rotation.ts';
import {
  createService,
  inspectService,
  inspectTask,
  listAutoscaling,
  listServices,
  listTasks,
  removeService,
  promoteService,
  rollbackService,
  runService,
  updateService,
} from './services.ts';
import { listEvents } from '../records/events/list.ts';
import { timelineOf } from '../records/events/timeline.ts';
import { followSource, syncSourceNow, unfollowSource } from '../controllers/follow/sources.ts';
import { untagImage } from '../controllers/images/untag.ts';
import { frameworkMethods } from '../controllers/frameworks/methods.ts';
import { quotaMethods } from './quotas.ts';
import { listReferences } from './references.ts';
import { listVolumes } from './volume-list.ts';
import { applyStack, forecastStack, planStack, removeStack } from '../controllers/stacks/methods.ts';
import {
  inspectRevision,
  inspectStack,
  listStacks,
  repeatedResult,
  stackHistory,
} from '../controllers/stacks/views.ts';
import { summarizeCluster } from '../records/summary/summarize.ts';
import { certificateMethods } from '../controllers/certificates/methods.ts';
import { createdWebhook, webhookMethods } from '../controllers/webhooks/methods.ts';
import { sampleMethods } from '../records/samples/methods.ts';
import { taskStats } from './stats.ts';
import { listRoutes } from './routes.ts';
import { abandonVolume } from './volumes.ts';

/** Methods that the daemon serves itself instead of the leader. */
export type LocalMethod =
  | 'info'
  | 'whoami'
  | 'node.init'
  | 'node.join'
  | 'node.leave'
  | 'node.unlock'
  | 'node.doctor'
  | 'image.push'
  | 'cluster.snapshot';
export type LeaderMethod = Exclude<ApiMethod, LocalMethod>;

type Method<M extends ApiMethod> = (
  context: NodeApiContext,
  params: ApiParams<M>,
  signal: AbortSignal,
) => Promise<ApiResult<M>> | ApiResult<M>;

const methods: { readonly [M in LeaderMethod]: Method<M> } = {
  'cluster.inspect': (context) => inspectCluster(context.view),
  'cluster.summary': summarizeCluster,
  'cluster.update': updateCluster,
  'cluster.tokens': joinTokens,
  'cluster.unlock-key': unlockKey,
  'cluster.rotate-root': rotateRoot,
  ...identityMethods,
  'cluster.doctor': examineCluster,
  ...joinTokenMethods,
  ...oidcMethods,
  'node.list': (context) => listNodes(context),
  'node.inspect': (context, { ref }) => inspectNode(context, ref),
  'node.update': updateNode,
  'node.remove': removeNode,
  'node.forecast': forecastNodesOf,
  'service.create': createService,
  'service.list': (context, { stack }) => listServices(context, stack),
  'service.inspect': (context, { ref }) => inspectService(context, ref),
  'service.autoscaling': ({ view, autoscaling }) => listAutoscaling(view, autoscaling()),
  'service.explain': explainServiceOf,
  'service.forecast': forecastService,
  'service.update': updateService,
  'service.rollback': rollbackService,
  'service.promote': promoteService,
  'service.run': runService,
  'service.remove': removeService,
  'service.deploy': deployServices,
  'route.list': listRoutes,
  'stack.plan': planStack,
  'stack.forecast': forecastStack,
  'stack.apply': applyStack,
  'stack.list': ({ view }) => listStacks(view),
  'stack.inspect': ({ view }, { stack }) => inspectStack(view, stack),
  'stack.history': ({ view }, { stack }) => stackHistory(view, stack),
  'stack.revision': ({ view }, { stack, revision }) => inspectRevision(view, stack, revision),
  'stack.remove': removeStack,
  'source.follow': followSource,
  'source.sync': syncSourceNow,
  'source.remove': unfollowSource,
  ...quotaMethods,
  ...frameworkMethods,
  ...webhookMethods,
  ...certificateMethods,
  ...grantMethods,
  'event.list': listEvents,
  'event.timeline': timelineOf,
  'history.diff': diffHistory,
  'task.list': (context, params) => listTasks(context.view, params),
  'task.inspect': (context, { ref }) => inspectTask(context.view, ref),
  'task.explain': explainTaskOf,
  'task.stats': taskStats,
  ...sampleMethods,
  'network.create': createNetwork,
  'network.list': (context, { stack }) => ofStack(context.view.all('network'), stack),
  'network.inspect': (context, { ref }) => findNetwork(context.view, ref),
  'network.remove': removeNetwork,
  'network.connect': connectContainer,
  'network.disconnect': disconnectContainer,
  'reference.list': ({ view, caller }, { kind }) => listReferences(view, caller, kind),
  'volume.list': ({ view, caller }, { name }) => listVolumes(view, caller, name),
  'volume.abandon': abandonVolume,
  'audit.list': listAudit,
  'image.list': ({ view }) => listImages(view),
  'image.inspect': ({ view }, { ref }) => inspectImage(view, ref),
  'image.lookup': lookUpForCaller,
  'image.untag': untagImage,
  'secret.create': secretMethods.create,
  'secret.list': (context, { stack }) => ofStack(context.view.all('secret'), stack).map(withoutData),
  'secret.inspect': (context, { ref }) => withoutData(findSecret(context.view, ref)),
  'secret.update': secretMethods.update,
  'secret.remove': secretMethods.remove,
  'config.create': configMethods.create,
  'config.list': (context, { stack, data = true }) => {
    const configs = ofStack(context.view.all('config'), stack);
    return data ? configs : configs.map(withoutData);
  },
  'config.inspect': (context, { ref }) => findConfig(context.view, ref),
  'config.update': configMethods.update,
  'config.remove': configMethods.remove,
};

/** How a method differs from what its name implies. */
interface Traits {
  /** @see isRead */
  readonly isRead?: boolean;
  /** @see claimsOf */
  readonly claims?: Claims;
  /** It runs without admission, and records its change itself. */
  readonly isUnguarded?: true;
  /** The result of a call that is repeated with its idempotency key. */
  readonly repeated?: (view: StateView, outcome: Outcome) => unknown;
}

const traits: { readonly [M in LeaderMethod]?: Traits } = {
  'cluster.summary': { isRead: true },
  'event.timeline': { isRead: true },
  'history.diff': { isRead: true },
  'samples.usage': { isRead: true },
  'samples.traffic': { isRead: true },
  'stack.plan': { isRead: true },
  'stack.forecast': { isRead: true },
  'stack.history': { isRead: true },
  'stack.revision': { isRead: true },
  'certificate.root': { isRead: true },
  'certificate.retry': { repeated: () => null },
  'volume.abandon': { repeated: () => null },
  // A change that is in flight when the first quota is set has reserved no room.
  'quota.set': { claims: 'all' },
  'service.remove': { claims: [] },
  // Only the leader knows the streams and offers.
  'framework.list': { isRead: false },
  'framework.inspect': { isRead: false },
  'framework.remove': { claims: [] },
  'oidc.status': { isRead: true },
  // It stores nothing, and only the manager that received it knows the origins of its dashboard.
  'oidc.begin': { isRead: true },
  // Its caller is anonymous. The change is recorded under the name that the provider vouches for.
  'oidc.finish': { isUnguarded: true },
  'identity.create': {
    repeated(_view, { objectId }) {
      throw lostTokenError(objectId);
    },
  },
  'webhook.create': { repeated: createdWebhook },
};

/** Names of every method the leader serves. */
export const leaderMethodNames = Object.keys(methods) as readonly LeaderMethod[];

/** Whether `name` is a method the leader serves. */
export function isLeaderMethod(name: string): name is LeaderMethod {
  return Object.hasOwn(methods, name);
}

/**
 * Whether a method only reads replicated state. Any manager serves these itself, because a list can exceed the size
 * limit of a forwarded response.
 */
export function isRead(name: LeaderMethod): boolean {
  return traits[name]?.isRead ?? /\.(?:list|inspect)$/.test(name);
}

/** Whether the parameters or the result of a forwarded call can exceed the size of an RPC message. */
export function isLarge(name: LeaderMethod): boolean {
  return name === 'stack.apply' || name === 'stack.remove' || name.startsWith('source.');
}

/** Adds an idempotency key from `newKey` to the parameters of a mutating call that has none. */
export function withKey(name: LeaderMethod, params: unknown, newKey: () => string): unknown {
  const takesKey = 'once' in methodShapes[name].parameters && typeof params === 'object' && params !== null;
  if (!takesKey || ('once' in params && params.once !== null)) return params;
  return { ...params, once: newKey() };
}

/** Validates untrusted `params` and runs a method on this manager. */
export async function runMethod(
  context: NodeApiContext,
  name: LeaderMethod,
  params: unknown,
  signal: AbortSignal,
): Promise<unknown> {
  authorize(context.caller, name);
  const { once, at, ...parsed } = parseParams(name, params) as Readonly<Record<string, unknown>>;
  const timed = typeof at === 'number' ? await contextAt(context, at, signal) : context;
  const guarded = traits[name]?.isUnguarded === true ? context : withAdmission(withAudit(timed, name));
  const run = keyedRun(guarded, name, parsed, idempotencyKey(once), signal);
  const claims = claimsOf(name, parsed);
  if (claims === null) return await run();
  return await context.withLocks(claims, async () => {
    if (signal.aborted)
      throw new SwarmdError('CANCELLED', 'the call was cancelled before the change was made');
    return await run();
  });
}

type AnyMethod = (context: NodeApiContext, params: unknown, signal: AbortSignal) => unknown;

/** The method, confined to what the caller may see. */
function visibly(name: LeaderMethod): AnyMethod {
  return (context, params, signal) =>
    runVisibly(context, name, params, (checked) => (methods[name] as AnyMethod)(context, checked, signal));
}

/** Wraps a call so that it applies at most once if it has an idempotency key. */
function keyedRun(
  context: NodeApiContext,
  name: LeaderMethod,
  params: Readonly<Record<string, unknown>>,
  given: IdempotencyKey | null,
  signal: AbortSignal,
): () => Promise<unknown> {
  const method = visibly(name);
  if (given === null) return async () => await method(context, params, signal);
  const call = { ...given, key: callersKey(context.caller, given.key) };
  const [kind, verb] = name.split('.') as [string, string];
  const inspect = visibly(`${kind}.inspect` as LeaderMethod);
  const run = async (): Promise<unknown> => await method({ ...context, call }, params, signal);
  // If the object has been removed since, the repeated call fails with NOT_FOUND.
  const returnsNull = verb === 'remove' || verb === 'deploy';
  const resultFor = (outcome: Outcome): unknown => {
    const repeated = traits[name]?.repeated ?? (kind === 'stack' ? repeatedResult : undefined);
    if (repeated !== undefined) return repeated(context.view, outcome);
    return returnsNull ? null : inspect(context, { ref: outcome.objectId }, signal);
  };
  return () => atMostOnce(context.view, call, kind, run, resultFor);
}

/**
 * The locks of a call that validates against objects other than the one it changes, such as a free port or an unused
 * network. Services conflict only over ports and routes. Null if it needs none: names and versions are checked when a change is
 * applied.
 */
function claimsOf(name: LeaderMethod, { spec, node }: Readonly<Record<string, unknown>>): Claims | null {
  const claims = traits[name]?.claims;
  if (claims !== undefined) return claims;
  // These all write the same node object, and would exhaust each other's retries.
  if (name === 'network.connect' || name === 'network.disconnect') return [`containers of ${String(node)}`];
  const [kind, verb] = name.split('.') as [string, string];
  if (kind === 'node' || !['create', 'update', 'rollback', 'remove', 'deploy', 'apply'].includes(verb))
    return null;
  if (name === 'service.create' || name === 'service.update') return serviceClaims(spec);
  return 'all';
}

/** The published port numbers of a spec that has not been validated yet. A route may conflict with any port or route. */
function serviceClaims(spec: unknown): Claims {
  const { endpoint, routes } = spec as {
    readonly endpoint?: { readonly ports?: unknown } | null;
    readonly routes?: unknown;
  };
  if (Array.isArray(routes) && routes.length > 0) return 'all';
  const ports: readonly unknown[] = Array.isArray(endpoint?.ports) ? endpoint.ports : [];
  return ports.map((port) => String((port as Partial<PortConfig> | null)?.publishedPort));
}
