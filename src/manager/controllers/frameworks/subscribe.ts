/** Stores a framework and opens its stream, on the leader. */
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { SCHEDULING_LEVEL } from '../../../base/feature-level.ts';
import { authorize } from '../../../model/access/permissions.ts';
import { DEFAULT_ROLE, SUBSCRIBE_METHOD, type SubscribeParams } from '../../../model/frameworks/api.ts';
import {
  FAILOVER_TIMEOUT_MS_MAX,
  FRAMEWORK_NAME_LENGTH_MAX,
  FRAMEWORK_ROLES_MAX,
  FRAMEWORKS_MAX,
} from '../../../model/frameworks/limits.ts';
import type { Framework } from '../../../model/frameworks/objects.ts';
import { newId } from '../../../model/ids.ts';
import { NEW_META } from '../../../model/meta.ts';
import { parseSubscribeParams } from '../../../model/validation/api-params.ts';
import { withAdmission } from '../../admission/admission.ts';
import { commitLatest } from '../../calls/commit.ts';
import { withAudit } from '../../records/audit/changes.ts';
import type { Action } from '../../state/actions.ts';
import { requireLevel } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import { leaderOf, removedError, requireOwner, requireScope, type FrameworkContext } from './access.ts';
import type { Subscription } from './leader.ts';

/** Without `_`, which separates it from the name of a task. */
const NAME = new RegExp(`^[A-Za-z0-9][A-Za-z0-9-]{0,${FRAMEWORK_NAME_LENGTH_MAX - 1}}$`);

export function requireRole(role: unknown): void {
  if (role === DEFAULT_ROLE || (typeof role === 'string' && /^[\w.-]{1,64}$/.test(role))) return;
  throw invalidArgument(`invalid role: use ${DEFAULT_ROLE}, or up to 64 letters, digits and "_.-"`);
}

function termsOf(params: SubscribeParams): Pick<Framework, 'name' | 'roles' | 'failoverTimeoutMs'> {
  const { name, roles = [DEFAULT_ROLE], failoverTimeoutMs = 0 } = params;
  if (!NAME.test(name))
    throw invalidArgument(
      `invalid framework name: use up to ${FRAMEWORK_NAME_LENGTH_MAX} letters, digits and '-', with a letter or digit first`,
    );
  if (roles.length === 0 || roles.length > FRAMEWORK_ROLES_MAX)
    throw invalidArgument(`a framework needs 1 to ${FRAMEWORK_ROLES_MAX} roles`);
  for (const role of roles) requireRole(role);
  if (failoverTimeoutMs < 0 || failoverTimeoutMs > FAILOVER_TIMEOUT_MS_MAX)
    throw invalidArgument(`failoverTimeoutMs must be from 0 to ${FAILOVER_TIMEOUT_MS_MAX} (365 days)`);
  return { name, roles: [...new Set(roles)], failoverTimeoutMs };
}

function named(view: StateView, name: string): Framework | undefined {
  return [...view.all('framework')].find((framework) => framework.name === name);
}

/** `untrusted` are the parameters of `framework.subscribe`. */
export async function subscribe(context: FrameworkContext, untrusted: unknown): Promise<Subscription> {
  const { view, caller } = context;
  authorize(caller, SUBSCRIBE_METHOD);
  const params = parseSubscribeParams(untrusted);
  const terms = termsOf(params);
  requireLevel(view, SCHEDULING_LEVEL, 'a framework');
  requireScope(caller, terms.name);
  const leader = leaderOf(context);
  const build = (): Action[] => {
    const current = named(view, terms.name);
    if (params.frameworkId !== undefined && params.frameworkId !== current?.id) throw removedError();
    if (current !== undefined) {
      requireOwner(caller, current);
      const { id, meta, owner } = current;
      return [
        { kind: 'update', table: 'framework', object: { id, meta, owner, ...terms }, expect: meta.version },
      ];
    }
    if (view.count('framework') >= FRAMEWORKS_MAX)
      throw new SwarmdError(
        'RESOURCE_EXHAUSTED',
        `a cluster has at most ${FRAMEWORKS_MAX} frameworks; remove one first`,
      );
    const owner = { name: caller.name, via: caller.via };
    const object = { id: newId(context.random), meta: NEW_META, owner, ...terms };
    return [{ kind: 'create', table: 'framework', object }];
  };
  const guarded = withAdmission(withAudit(context, SUBSCRIBE_METHOD));
  return await leader.subscribe(terms.name, async () => {
    // The lock keeps names unique, so it must outlast a caller that gives up.
    await context.withLocks(['frameworks'], () => commitLatest(guarded, build, leader.ended));
    const stored = named(view, terms.name);
    if (stored === undefined) throw removedError();
    return stored;
  });
}
