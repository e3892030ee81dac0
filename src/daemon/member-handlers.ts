/** The RPC handlers of a member. Those of its manager come and go with the node's role. */
import { SwarmdError } from '../base/errors.ts';
import type { AccessObserver } from '../http/access/gate.ts';
import { READ_METHOD } from '../model/images/messages.ts';
import { MIRROR_METHOD } from '../model/volumes/steps.ts';
import type { RpcContext, RpcHandlers } from '../rpc/types.ts';
import { withFailedJoins } from '../audit/failed-joins.ts';
import { ENDPOINT_METHOD } from '../raft/thread/peer-links.ts';
import { MANAGER_MOVED_METHOD, MANAGERS_METHOD, OBSERVED_METHOD } from '../membership/manager-finder.ts';

/** What a worker serves too. */
const NODE_METHODS: readonly string[] = [
  READ_METHOD,
  MIRROR_METHOD,
  MANAGER_MOVED_METHOD,
  MANAGERS_METHOD,
  OBSERVED_METHOD,
];

export class MemberHandlers implements RpcHandlers {
  readonly calls: Record<string, RpcHandlers['calls'][string]> = {};
  readonly streams: Record<string, RpcHandlers['streams'][string]> = {};
  readonly notifications: Record<string, RpcHandlers['notifications'][string]> = {};

  /** @param consensusPort returns this manager's Raft port, which other managers ask for. */
  addManager(own: RpcHandlers, observer: AccessObserver, consensusPort: () => number | undefined): void {
    Object.assign(this.calls, withFailedJoins(own.calls, observer), {
      async [ENDPOINT_METHOD](_params: unknown, { connection }: RpcContext) {
        if (connection.peer?.role !== 'manager')
          throw new SwarmdError('PERMISSION_DENIED', 'only managers take part in consensus');
        const port = consensusPort();
        if (port !== undefined) return { port };
        throw new SwarmdError('UNAVAILABLE', 'Raft is not running on this node yet; try again');
      },
    });
    Object.assign(this.streams, own.streams);
    Object.assign(this.notifications, own.notifications);
  }

  removeManager(): void {
    for (const part of [this.calls, this.streams, this.notifications])
      for (const method of Object.keys(part)) if (!NODE_METHODS.includes(method)) delete part[method];
  }
}
