/** Idle connections that only the kernels monitor (ADR 132). */
import { SwarmdError } from '../base/errors.ts';
import type { RpcConnection } from './types.ts';

/** Suspends the pings until the next `allowSilence`. Throws if nothing would then notice a lost path. */
export function standBy(connection: RpcConnection): void {
  if (connection.setTcpTimeout?.() !== true)
    throw new SwarmdError('FAILED_PRECONDITION', 'this node cannot monitor an idle connection');
  connection.allowSilence(Infinity);
}
