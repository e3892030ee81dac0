/**
 * Keeps a copy of a data directory from running beside its original (ADR 35).
 * Invariants: the check comes before the node listens, writes or takes part in consensus; only a daemon that proves the
 * node's id with its certificate counts, so a directory that was moved or restored starts like any other.
 */
import { randomUUID } from 'node:crypto';
import { networkInterfaces } from 'node:os';
import { systemClock } from '../../base/clock.ts';
import type { Logger } from '../../base/log.ts';
import {
  DUPLICATE_METHOD,
  duplicateError,
  HOLDER_METHOD,
  HOLDER_PROBE_MS,
  INSTANCE_METHOD,
} from '../../manager/cluster/membership/node-claims.ts';
import { formatAddress, parseAddress } from '../../rpc/address.ts';
import { connect } from '../../rpc/client.ts';
import type { RpcConnection, RpcHandlers } from '../../rpc/types.ts';
import { readManagers } from '../../worker/store.ts';
import { NO_HANDLERS } from '../manager-client.ts';
import type { StoredIdentity } from './identity.ts';

/** The longest that the check delays a start if no peer responds: at the recorded address, and at a new one. */
export const DUPLICATE_CHECK_MS = 1_500;
export const DUPLICATE_CHECK_MOVED_MS = 2 * HOLDER_PROBE_MS;

/** systemd does not retry this code. A copy that it restarted would take over as soon as the original restarts. */
export const DUPLICATE_EXIT_CODE = 125;

const instance = randomUUID();

/** Adds to `handlers` the calls that let the leader distinguish two daemons running as one node. */
export function withIdentityCalls(
  handlers: RpcHandlers,
  nodeId: string,
  onDuplicate: (error: Error) => void,
): RpcHandlers {
  const calls: RpcHandlers['calls'] = {
    [INSTANCE_METHOD]: () => Promise.resolve(instance),
    [DUPLICATE_METHOD]: (params) => {
      onDuplicate(duplicateError(nodeId, String((params as { readonly holder?: unknown } | null)?.holder)));
      return Promise.resolve(null);
    },
  };
  return { ...handlers, calls: { ...handlers.calls, ...calls } };
}

/** Throws ALREADY_EXISTS if the node is running elsewhere: at its recorded address, or according to the leader. */
export async function rejectCopy(
  dataDir: string,
  known: StoredIdentity,
  isMoved: boolean,
  log: Logger,
): Promise<void> {
  const { nodeId, role, advertise, managers } = known.identity;
  const isHere = Object.values(networkInterfaces()).some((all) =>
    all?.some(({ address }) => address === advertise.host),
  );
  // The leader checks a worker when it opens its session; a manager could do harm before that.
  if (role === 'worker' && isHere && !isMoved) return;
  const recorded = formatAddress(advertise.host, advertise.port);
  const remembered = (await readManagers(dataDir)).map(({ address }) => address);
  const done = new AbortController();
  const timeout = AbortSignal.timeout(isMoved ? DUPLICATE_CHECK_MOVED_MS : DUPLICATE_CHECK_MS);
  const signal = AbortSignal.any([done.signal, timeout]);
  const query = async (address: string): Promise<unknown> => {
    const connection = await dial(address, known, log, signal);
    try {
      if (connection.peer?.nodeId === nodeId) return address;
      return await connection.call(HOLDER_METHOD, null, { signal });
    } finally {
      connection.close('answered');
    }
  };
  // Managers that do not lead reject the call.
  const responses = [...new Set([recorded, ...remembered, ...managers])].map(query);
  const holder = await Promise.any(responses).catch(() => null);
  done.abort();
  await Promise.allSettled(responses);
  if (typeof holder === 'string') throw duplicateError(nodeId, holder);
}

async function dial(
  address: string,
  { credentials }: StoredIdentity,
  log: Logger,
  signal: AbortSignal,
): Promise<RpcConnection> {
  const target = parseAddress(address);
  if (!target.ok) throw new Error(target.reason);
  return await connect({
    ...target.value,
    credentials: { kind: 'node', ...credentials },
    handlers: NO_HANDLERS,
    clock: systemClock(),
    log,
    signal,
  });
}
