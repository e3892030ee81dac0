/**
 * What an API method declares about itself (ADR 92). Nothing is inferred from its name.
 * Contracts are plain data, so the CLI and the browser read them without loading the schemas of parameters.
 */
import type { Role } from '../access/caller.ts';

/** `change` and `reveal` are audited. `reveal` returns something secret, or opens a way to it. */
export type Effect = 'read' | 'change' | 'reveal';

/**
 * What a change excludes while it validates against other objects, such as a free port or an unused network.
 * - `all`: every call that locks.
 * - `shared`: only the calls that lock `all`. The next two exclude those too.
 * - `ports`: services that publish a port of its `spec`.
 * - `containers`: calls for the same `node`, which write one object and would exhaust each other's retries.
 * - `none`: nothing. Names and versions are checked when a change is applied.
 */
export type Locks = 'all' | 'shared' | 'ports' | 'containers' | 'none';

export interface Traits {
  /** It is closed to callers with stack patterns, or open to clients without credentials. */
  readonly reach?: 'all stacks' | 'anonymous';
  /** Every change on the leader states this. */
  readonly locks?: Locks;
  /**
   * It takes the idempotency key `once`, with which a manager repeats it after a leader's failure. With `client`, the
   * CLI also repeats it if its outcome is unknown.
   */
  readonly retriedBy?: 'manager' | 'client';
  /**
   * Without this, a change is recorded with its commit, and a `reveal` before it returns.
   * - `before`, `after`: the daemon records it before it runs, or once it has succeeded.
   * - `counted`: repeats share a record.
   * - `own`: it records its change itself, and runs without admission.
   */
  readonly audit?: 'before' | 'after' | 'counted' | 'own';
  /** The feature level that the cluster must have, and what the refusal calls the feature. */
  readonly level?: readonly [level: number, feature: string];
  /** It takes `at`, and then reads the state of that time. */
  readonly readsPast?: true;
  /** Its parameters or result can exceed the size of an RPC message. */
  readonly isLarge?: true;
  /** Its HTTP request has the higher size limit of a whole stack. */
  readonly carriesStack?: true;
  /** Its results come on a stream, so its HTTP status is 202. */
  readonly isDeferred?: true;
  /** `swarmd dashboard` forwards it, although it is no read. */
  readonly inDashboard?: true;
}

/** The contract of a method, or of another operation such as a stream. */
export interface Contract extends Traits {
  /** The least role that may do it. */
  readonly role: Role;
  readonly effect: Effect;
  /** The kind of object that it acts on, in audit records and in the outcomes of idempotency keys. */
  readonly subject: string;
}

type Server = 'daemon' | 'manager' | 'leader';

export interface MethodContract<Params, Result, S extends Server> extends Omit<Contract, 'subject'> {
  readonly servedBy: S;
  /** Never set: it carries the types. */
  readonly signature?: { params: Params; result: Result };
}

function declarer<S extends Server>(servedBy: S) {
  return <Params, Result>(
    role: Role,
    effect: Effect,
    traits?: Traits,
  ): MethodContract<Params, Result, S> => ({ servedBy, role, effect, ...traits });
}

/** The daemon that receives the call serves it. */
export const onDaemon = declarer('daemon');
/** The manager that receives the call serves it from its replica: a list can exceed the size of a forwarded response. */
export const onManager = declarer('manager');
/** The call is forwarded to the leader. */
export const onLeader = declarer('leader');

/** Gives contracts their subject. */
export function about<T extends Record<string, Omit<Contract, 'subject'>>>(
  subject: string,
  group: T,
): { readonly [Name in keyof T]: T[Name] & Contract } {
  const entries = Object.entries(group).map(([name, contract]) => [name, { ...contract, subject }]);
  return Object.fromEntries(entries);
}
