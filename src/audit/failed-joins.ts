/** Reports the nodes that ask to join with a token that is not valid. */
import { SwarmdError } from '../base/errors.ts';
import type { AccessObserver } from '../http/access/gate.ts';
import { hostOf } from '../manager/cluster/dispatcher/responses.ts';
import type { RpcHandlers } from '../rpc/types.ts';

const JOIN_METHOD = 'node.join';

export function withFailedJoins(calls: RpcHandlers['calls'], observer: AccessObserver): RpcHandlers['calls'] {
  return {
    ...calls,
    [JOIN_METHOD]: async (params, context) => {
      try {
        return await calls[JOIN_METHOD]?.(params, context);
      } catch (error) {
        const from = hostOf(context.connection.remoteAddress);
        if (error instanceof SwarmdError && error.code === 'UNAUTHENTICATED')
          observer.unauthenticated({ from, request: JOIN_METHOD, error });
        throw error;
      }
    },
  };
}
