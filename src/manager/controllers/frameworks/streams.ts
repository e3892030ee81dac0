/**
 * Serves `framework.subscribe` on any manager, by passing the stream on from the leader.
 * Invariants:
 * - A stream ends with its leader. The framework subscribes again, since its offers and its stream id end too.
 * - A follower half-closes the leader's stream if the framework left. Any other end is not the framework's fault.
 */
import { SwarmdError } from '../../../base/errors.ts';
import { SCHEDULING_LEVEL } from '../../../base/feature-level.ts';
import type { Caller } from '../../../model/access/caller.ts';
import { type FrameworkEvent, SUBSCRIBE_METHOD } from '../../../model/frameworks/api.ts';
import type { RaftMember } from '../../../raft/types.ts';
import type { RpcConnection, RpcContext, RpcStream } from '../../../rpc/types.ts';
import type { LeaderForwarder } from '../../calls/forwarding/leader-forwarder.ts';
import { requireLevel } from '../../state/feature-levels.ts';
import { leaderChanged, type Subscription } from './leader.ts';
import { subscribe } from './subscribe.ts';
import type { FrameworkContext } from './access.ts';

export const FORWARDED_SUBSCRIBE = `api.${SUBSCRIBE_METHOD}`;

export interface FrameworkStreamsDependencies {
  readonly calls: LeaderForwarder;
  readonly ownNode: string;
  leader(): RaftMember | 'self' | null;
  /** The context of a call, once this replica is current and the caller is known to be valid. */
  contextOf(caller: Caller, signal: AbortSignal): Promise<FrameworkContext>;
}

interface Forwarded {
  readonly caller: Caller;
  readonly params: unknown;
}

export class FrameworkStreams {
  readonly #dependencies: FrameworkStreamsDependencies;
  readonly #stop = new AbortController();

  constructor(dependencies: FrameworkStreamsDependencies) {
    this.#dependencies = dependencies;
  }

  /** Ends only by throwing. `params` have not been validated. */
  async *subscribe(params: unknown, signal: AbortSignal, client: Caller): AsyncGenerator<FrameworkEvent> {
    const { calls, ownNode } = this.#dependencies;
    const request = { caller: { ...client, through: ownNode }, params };
    const either = AbortSignal.any([signal, this.#stop.signal]);
    const subscription = await calls.atLeader(either, {
      local: () => this.#local(request, either),
      remote: (connection) => this.#remote(connection, request, either),
    });
    const close = (): void => subscription.close(!isInterruption(either.reason));
    either.addEventListener('abort', close, { once: true });
    try {
      while (!either.aborted) yield await subscription.next();
    } catch (error) {
      if (!either.aborted) throw error;
    } finally {
      either.removeEventListener('abort', close);
      close();
    }
    either.throwIfAborted();
  }

  /** On the leader: serves a stream that a follower passes on. */
  async serve(request: unknown, stream: RpcStream, { signal }: RpcContext): Promise<void> {
    const subscription = await this.#local(request as Forwarded, signal);
    void Array.fromAsync(stream).then(
      () => subscription.close(true),
      () => subscription.close(false),
    );
    try {
      for (;;) await stream.write(await subscription.next(), signal);
    } finally {
      subscription.close(false);
    }
  }

  /** Ends the streams through this manager, whose frameworks get time to reach another. */
  stop(): void {
    this.#stop.abort(new SwarmdError('UNAVAILABLE', 'this manager is stopping; try another one'));
  }

  async #local({ caller, params }: Forwarded, signal: AbortSignal): Promise<Subscription> {
    return await subscribe(await this.#dependencies.contextOf(caller, signal), params);
  }

  async #remote(connection: RpcConnection, request: Forwarded, signal: AbortSignal): Promise<Subscription> {
    const { calls, leader, contextOf } = this.#dependencies;
    // An older leader would not know the method.
    requireLevel((await contextOf(request.caller, signal)).view, SCHEDULING_LEVEL, 'a framework');
    const member = leader();
    if (member === null || member === 'self') throw leaderChanged();
    const cancel = new AbortController();
    const ended = calls.whileLeads(member, cancel.signal, (lost) => aborted(lost));
    void ended.then(() => cancel.abort(leaderChanged()));
    const stream = connection.openStream(FORWARDED_SUBSCRIBE, request, { signal: cancel.signal });
    const events = (stream as AsyncIterable<FrameworkEvent>)[Symbol.asyncIterator]();
    const read = async (): Promise<FrameworkEvent> => {
      const step = await events.next().catch((error: unknown) => {
        cancel.abort(error);
        throw cancel.signal.reason;
      });
      if (step.done !== true) return step.value;
      cancel.abort(leaderChanged());
      throw cancel.signal.reason;
    };
    const discard = async (): Promise<never> => {
      for (;;) await read();
    };
    // The leader's refusal belongs to the attempt, which is repeated if it no longer leads.
    let first: FrameworkEvent | null = await read();
    let isClosed = false;
    return {
      async next() {
        const event = first ?? (await read());
        first = null;
        return event;
      },
      close(hasLeft) {
        if (isClosed || cancel.signal.aborted) return;
        isClosed = true;
        if (!hasLeft) return cancel.abort(leaderChanged());
        stream.end();
        discard().catch(() => {});
      },
    };
  }
}

/** Whether a stream was ended by this manager, because it stops, has lost the quorum, or the credential lapsed. */
function isInterruption(reason: unknown): boolean {
  return (
    reason instanceof SwarmdError && ['UNAVAILABLE', 'NO_LEADER', 'UNAUTHENTICATED'].includes(reason.code)
  );
}

function aborted(signal: AbortSignal): Promise<unknown> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
}
