/** Revokes identities, and tells which followed repositories stop deploying as a result (ADR 158). */
import type { Caller } from '../../model/access/caller.ts';
import { type Revoked, sourceIdentityId } from '../../model/access/identity.ts';
import { type FollowedSource, refollowCommand } from '../../model/follow/source.ts';
import { commit } from '../calls/commit.ts';
import type { ApiContext } from '../calls/context.ts';
import type { Action } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';
import { isRevoked } from './identity-records.ts';

/**
 * Who followed the source; undefined for the socket's client. An expired record is deleted like a revoked
 * record, so an admin whose credential expires is represented by the stack's copy.
 */
export function followerOf({
  id,
  by,
  admin,
}: Pick<FollowedSource, 'id' | 'by' | 'admin'>): Caller | undefined {
  if (admin?.expiresAt === undefined) return by ?? admin;
  const { expiresAt: _ofCredential, ...lasting } = admin;
  return { ...lasting, identityId: sourceIdentityId(id) };
}

function isOrphan(view: StateView, source: FollowedSource): boolean {
  const follower = followerOf(source);
  return follower !== undefined && isRevoked(view, follower);
}

/** Null if the actions pause no source. */
export async function commitRevocation(
  context: ApiContext,
  actions: Action[],
  signal: AbortSignal,
): Promise<Revoked | null> {
  const { view } = context;
  const followed = [...view.all('source')].filter((source) => !isOrphan(view, source));
  await commit(context, actions, signal);
  const warnings = followed
    .filter((source) => isOrphan(view, source))
    .map(
      ({ id, spec }) =>
        `stack ${id} keeps running, but deploys no more commits; if you trust its repository, take it over with: ${refollowCommand(id, spec)}`,
    );
  return warnings.length === 0 ? null : { warnings };
}
