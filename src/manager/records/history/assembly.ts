/** Connects a history to its manager's state machine and to the other managers. */
import { join } from 'node:path';
import type { Clock } from '../../../base/clock.ts';
import { failedPrecondition } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { RaftMember } from '../../../raft/types.ts';
import type { ConnectionPool } from '../../../rpc/connection-pool.ts';
import type { RpcContext, RpcHandlers } from '../../../rpc/types.ts';
import { deriveEvents } from '../events/core/derive.ts';
import type { StoreStateMachine } from '../../state/state-machine.ts';
import { remotePeer, SEGMENT_METHOD, SPANS_METHOD } from './copying.ts';
import type { Span } from './coverage.ts';
import type { Cipher } from './frames.ts';
import { History } from './history.ts';

export interface AssemblyDependencies {
  readonly pool: Pick<ConnectionPool, 'get'>;
  readonly clock: Clock;
  readonly log: Logger;
  /** The keys of the history on disk. Absent, as in the simulator: none is kept. */
  readonly historyCipher?: Cipher;
}

/** Call it before Raft starts. */
export async function openHistory(
  { dataDir, self }: { readonly dataDir: string; readonly self: RaftMember },
  { pool, clock, log, historyCipher: cipher }: AssemblyDependencies,
  stateMachine: StoreStateMachine,
  members: () => readonly RaftMember[],
): Promise<History | undefined> {
  if (cipher === undefined) return undefined;
  const peers = () =>
    members()
      .filter(({ id }) => id !== self.id)
      .map(({ address, nodeId }) => remotePeer((signal) => pool.get(address, nodeId, signal)));
  const history = await History.open(
    { directory: join(dataDir, 'history'), memberId: self.id, cipher },
    {
      view: stateMachine.store,
      clock,
      log,
      peers,
      // Only the history gets the outputs: the events of webhooks are derived without them.
      deriveEvents: (view, changes, entry) =>
        deriveEvents(view, changes, { ...entry, outputs: stateMachine.outputs }),
    },
  );
  follow(history, stateMachine);
  return history;
}

/** Tells a history of everything that a state machine does. */
export function follow(history: History, stateMachine: StoreStateMachine): void {
  stateMachine.subscribe((changes) => {
    if (changes === null) history.restored(stateMachine.restoredIndex);
    else history.applied(changes, stateMachine.lastEntryAt ?? 0);
  });
  stateMachine.beforeSnapshot(() => history.checkpoint());
}

/** The RPC methods by which other managers copy segments. `requireManager` throws for any other caller. */
export function historyHandlers(
  history: History | undefined,
  requireManager: (context: RpcContext) => unknown,
): Pick<RpcHandlers, 'calls' | 'streams'> {
  if (history === undefined) return { calls: {}, streams: {} };
  const admit = (params: unknown, context: RpcContext): void => {
    requireManager(context);
    if ((params as { readonly format?: unknown } | null)?.format !== 1)
      throw failedPrecondition('this manager has its history in format 1 only');
  };
  return {
    calls: {
      [SPANS_METHOD]: async (params, context) => {
        admit(params, context);
        return await history.spans();
      },
    },
    streams: {
      [SEGMENT_METHOD]: async (params, stream, context) => {
        admit(params, context);
        for await (const piece of history.segment(params as Span)) await stream.write(piece, context.signal);
      },
    },
  };
}
