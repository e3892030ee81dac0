/** Who may act for a framework, and the checks that its calls share. */
import { invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { type Caller, includesRole, isInScope } from '../../../model/access/caller.ts';
import type { StreamRef } from '../../../model/frameworks/api.ts';
import { CALL_ITEMS_MAX } from '../../../model/frameworks/limits.ts';
import type { Framework } from '../../../model/frameworks/objects.ts';
import { NAME_LENGTH_MAX } from '../../../model/validation/names.ts';
import type { NodeApiContext } from '../../calls/context.ts';
import type { Broker, Time } from './core/broker.ts';
import type { Session } from './core/session.ts';
import type { FrameworkLeader } from './leader.ts';

export interface FrameworkContext extends NodeApiContext {
  /** Absent on a follower. */
  readonly frameworks?: FrameworkLeader | undefined;
}

export function requireScope(caller: Caller, name: string): void {
  if (isInScope(caller, name)) return;
  throw new SwarmdError(
    'PERMISSION_DENIED',
    `${caller.name} (${caller.role}) may not reach this framework: it has access only to the stacks ${caller.stacks?.join(', ')}, and a framework's name is its stack`,
  );
}

export function requireOwner(caller: Caller, { name, owner }: Framework): void {
  requireScope(caller, name);
  if (includesRole(caller.role, 'operator') || (caller.name === owner.name && caller.via === owner.via))
    return;
  throw new SwarmdError(
    'PERMISSION_DENIED',
    `${caller.name} (${caller.role}) may not act for framework ${name}: only its owner ${owner.name} or an operator may`,
  );
}

export function leaderOf({ frameworks }: FrameworkContext): FrameworkLeader {
  if (frameworks === undefined)
    throw new SwarmdError('NO_LEADER', 'this manager is not the leader; try again');
  return frameworks;
}

export interface Stream {
  readonly framework: Framework;
  readonly broker: Broker;
  readonly session: Session;
  readonly now: Time;
}

/** Runs a call of a framework. Throws unless the caller may act for it and names its open stream. */
export function onStream<T>(context: FrameworkContext, ref: StreamRef, work: (stream: Stream) => T): T {
  const framework = context.view.get('framework', ref.frameworkId);
  if (framework === undefined) throw removedError();
  requireOwner(context.caller, framework);
  return leaderOf(context).use((broker, now) => {
    const session = broker.sessionOf(framework.id);
    if (session?.streamId === ref.streamId && session.ended === null)
      return work({ framework, broker, session, now });
    throw new SwarmdError(
      'FAILED_PRECONDITION',
      `this stream of framework ${framework.name} is not open; subscribe again, and use the new streamId`,
      { details: { reason: 'stream' } },
    );
  });
}

export function removedError(): SwarmdError {
  return new SwarmdError(
    'NOT_FOUND',
    'framework not found: it was removed, or its failover timeout has passed',
  );
}

/** Validates a list of offer ids, uuids or task names. */
export function wordsOf(parameter: string, items: readonly unknown[]): readonly string[] {
  if (items.length > CALL_ITEMS_MAX)
    throw invalidArgument(
      `${parameter} has ${items.length} items; give at most ${CALL_ITEMS_MAX} in one call`,
    );
  const isWord = (item: unknown): item is string =>
    typeof item === 'string' && item.length <= NAME_LENGTH_MAX;
  if (items.every(isWord)) return items;
  throw invalidArgument(`each of ${parameter} must be a string of up to ${NAME_LENGTH_MAX} characters`);
}

export function refuseMsOf({ refuseMs }: { readonly refuseMs?: number }): number | undefined {
  if (refuseMs !== undefined && refuseMs < 0) throw invalidArgument('refuseMs must be 0 or more');
  return refuseMs;
}
