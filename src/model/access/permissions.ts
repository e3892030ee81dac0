/** The one table of who may do what. An operation without an entry is denied. */
import { SwarmdError } from '../../base/errors.ts';
import type { ApiMethod } from '../api.ts';
import { type Authority, type Caller, includesRole, type Role } from './caller.ts';

/** `change` and `reveal` are audited. `reveal` returns something secret, or opens a way to it. */
export type Effect = 'read' | 'change' | 'reveal';

/**
 * The least role that may do it, what it does, and whether it is closed to callers with stack patterns, or open to
 * clients without credentials.
 */
export type Permission = readonly [least: Role, effect: Effect, reach?: 'all stacks' | 'anonymous'];

const methodPermissions: Readonly<Record<ApiMethod, Permission>> = {
  info: ['viewer', 'read'],
  whoami: ['viewer', 'read'],

  'identity.list': ['admin', 'read'],
  'identity.create': ['admin', 'change'],
  'identity.remove': ['admin', 'change'],
  'identity.revoke-legacy': ['admin', 'change'],

  'cluster.inspect': ['viewer', 'read'],
  'cluster.summary': ['viewer', 'read'],
  'cluster.doctor': ['operator', 'read'],
  'cluster.update': ['admin', 'change'],
  'cluster.rotate-root': ['admin', 'change'],
  'cluster.tokens': ['admin', 'reveal'],
  'cluster.unlock-key': ['admin', 'reveal'],
  'cluster.certificate': ['admin', 'reveal'],
  'cluster.snapshot': ['admin', 'reveal'],

  'oidc.set': ['admin', 'change'],
  'oidc.inspect': ['admin', 'read'],
  'oidc.unset': ['admin', 'change'],
  'oidc.status': ['viewer', 'read', 'anonymous'],
  'oidc.begin': ['viewer', 'read', 'anonymous'],
  'oidc.finish': ['viewer', 'change', 'anonymous'],
  'oidc.logout': ['viewer', 'change'],

  'join-token.issue': ['admin', 'change'],
  'join-token.list': ['admin', 'read'],
  'join-token.revoke': ['admin', 'change'],

  'node.list': ['viewer', 'read'],
  'node.inspect': ['viewer', 'read'],
  'node.forecast': ['operator', 'read'],
  'node.doctor': ['operator', 'read'],
  'node.update': ['operator', 'change'],
  'node.remove': ['admin', 'change'],
  'node.init': ['admin', 'change'],
  'node.join': ['admin', 'change'],
  'node.leave': ['admin', 'change'],
  'node.unlock': ['admin', 'change'],

  'route.list': ['viewer', 'read'],
  'reference.list': ['viewer', 'read'],
  'volume.list': ['viewer', 'read'],
  'volume.abandon': ['operator', 'change'],

  'service.list': ['viewer', 'read'],
  'service.inspect': ['viewer', 'read'],
  'service.autoscaling': ['viewer', 'read'],
  'service.explain': ['viewer', 'read'],
  'service.forecast': ['deployer', 'read'],
  'service.create': ['deployer', 'change'],
  'service.update': ['deployer', 'change'],
  'service.rollback': ['deployer', 'change'],
  'service.promote': ['deployer', 'change'],
  'service.run': ['deployer', 'change'],
  'service.remove': ['deployer', 'change'],
  'service.deploy': ['deployer', 'change'],

  'event.list': ['viewer', 'read'],
  'event.timeline': ['viewer', 'read'],
  'history.diff': ['viewer', 'read'],

  'task.list': ['viewer', 'read'],
  'task.inspect': ['viewer', 'read'],
  'task.explain': ['viewer', 'read'],
  'task.stats': ['viewer', 'read'],
  'samples.usage': ['viewer', 'read'],
  'samples.traffic': ['viewer', 'read'],

  'stack.list': ['viewer', 'read'],
  'stack.inspect': ['viewer', 'read'],
  'stack.history': ['viewer', 'read'],
  'stack.revision': ['deployer', 'read'],
  'stack.plan': ['deployer', 'read'],
  'stack.forecast': ['deployer', 'read'],
  'stack.apply': ['deployer', 'change'],
  'stack.remove': ['deployer', 'change'],

  'source.follow': ['deployer', 'change'],
  'source.sync': ['deployer', 'change'],
  'source.remove': ['deployer', 'change'],

  'framework.list': ['viewer', 'read'],
  'framework.inspect': ['viewer', 'read'],
  'framework.roles': ['viewer', 'read'],
  'framework.accept': ['deployer', 'change'],
  'framework.decline': ['deployer', 'change'],
  'framework.suppress': ['deployer', 'change'],
  'framework.revive': ['deployer', 'change'],
  'framework.kill': ['deployer', 'change'],
  'framework.acknowledge': ['deployer', 'change'],
  'framework.reconcile': ['deployer', 'change'],
  'framework.teardown': ['deployer', 'change'],
  'framework.remove': ['deployer', 'change'],
  'framework.set-weight': ['operator', 'change'],

  'quota.list': ['viewer', 'read'],
  'quota.set': ['admin', 'change'],
  'quota.remove': ['admin', 'change'],

  'webhook.list': ['admin', 'read'],
  'webhook.create': ['admin', 'change'],
  'webhook.remove': ['admin', 'change'],
  'webhook.test': ['admin', 'change'],

  'certificate.root': ['viewer', 'read'],
  'certificate.retry': ['deployer', 'change'],

  'network.list': ['viewer', 'read'],
  'network.inspect': ['viewer', 'read'],
  'network.create': ['deployer', 'change'],
  'network.remove': ['deployer', 'change'],
  'network.connect': ['admin', 'change'],
  'network.disconnect': ['admin', 'change'],

  'grant.list': ['viewer', 'read'],
  'grant.add': ['admin', 'change'],
  'grant.remove': ['admin', 'change'],

  'secret.list': ['deployer', 'read'],
  'secret.inspect': ['deployer', 'read'],
  'secret.create': ['deployer', 'change'],
  'secret.update': ['deployer', 'change'],
  'secret.remove': ['deployer', 'change'],

  'config.list': ['viewer', 'read'],
  'config.inspect': ['viewer', 'read'],
  'config.create': ['deployer', 'change'],
  'config.update': ['deployer', 'change'],
  'config.remove': ['deployer', 'change'],

  'audit.list': ['deployer', 'read'],

  'image.list': ['viewer', 'read'],
  'image.inspect': ['viewer', 'read'],
  'image.lookup': ['deployer', 'read'],
  'image.push': ['admin', 'change'],
  'image.untag': ['admin', 'change'],
};

/** What is not an API method. */
const otherPermissions = {
  'service.logs': ['viewer', 'read'],
  'cluster.watch': ['viewer', 'read'],
  'framework.subscribe': ['deployer', 'change'],
  'task.channel': ['deployer', 'reveal'],
  /** A `node.update` that promotes or demotes. A manager holds every secret. */
  'node.set-role': ['admin', 'change'],
  openapi: ['viewer', 'read'],
  metrics: ['viewer', 'read', 'all stacks'],
  'docker.events': ['viewer', 'read'],

  'engine.registry': ['deployer', 'read'],
  'engine.read': ['admin', 'read'],
  'engine.change': ['admin', 'change'],
  'engine.reveal': ['admin', 'reveal'],
} as const satisfies Readonly<Record<string, Permission>>;

export type Operation = ApiMethod | keyof typeof otherPermissions;

export const permissions: Readonly<Record<Operation, Permission>> = {
  ...methodPermissions,
  ...otherPermissions,
};

export function isOperation(name: string): name is Operation {
  return Object.hasOwn(permissions, name);
}

export function allowsAnonymous(operation: string): boolean {
  return isOperation(operation) && permissions[operation][2] === 'anonymous';
}

/** Whether the role may do the operation. The objects that it names must be in scope too. */
export function isPermitted(
  { role, stacks, via }: Authority & Partial<Pick<Caller, 'via'>>,
  operation: string,
): boolean {
  if (via === 'none') return allowsAnonymous(operation);
  if (!isOperation(operation)) return false;
  const [least, , reach] = permissions[operation];
  return includesRole(role, least) && (reach !== 'all stacks' || stacks === null);
}

/** A client chooses the names that a denial quotes. */
const QUOTED_LENGTH_MAX = 200;

/** Why the caller may not do the operation; null if it may. `request` is what an engine was to be asked. */
export function denialOf(caller: Caller, operation: string, request?: string): SwarmdError | null {
  if (isPermitted(caller, operation)) return null;
  const action = request === undefined ? `call ${operation}` : `use the node's engine (${request})`;
  const text = `${caller.name} (${caller.role}) may not ${action.slice(0, QUOTED_LENGTH_MAX)}`;
  return new SwarmdError('PERMISSION_DENIED', `${text}: ${needOf(caller, operation)}`);
}

function needOf({ role }: Authority, operation: string): string {
  if (!isOperation(operation)) return 'no role may call it';
  const [least] = permissions[operation];
  return includesRole(role, least) ? 'it needs access to all stacks' : `it needs the role ${least}`;
}

/** Throws PERMISSION_DENIED unless the caller's role may do the operation. */
export function authorize(caller: Caller, operation: string): void {
  const denial = denialOf(caller, operation);
  if (denial !== null) throw denial;
}
