/**
 * Clients read a Service's address and node ports from the response to their write. The leader allocates
 * them in a later log entry, so the response waits for that entry.
 */
import { timeLimit } from '../../base/abort.ts';
import { systemClock } from '../../base/clock.ts';
import { awaitsAllocation } from '../../manager/controllers/kubernetes/views/services.ts';
import { type Call, objectQueryOf } from './call.ts';

/** A subnet or the range of ports may be exhausted. */
const ALLOCATION_MS = 3_000;

/** Never rejects, because the write has succeeded. */
export async function untilAllocated(call: Call, name: string): Promise<void> {
  const { reader, signal, caller } = call;
  const { kind, namespace } = objectQueryOf(call);
  if (kind !== 'Service') return;
  const query = { kind, namespace, name };
  using limit = timeLimit(systemClock(), ALLOCATION_MS, undefined, signal);
  try {
    const { items, resourceVersion } = await reader.list(query, limit.signal, caller);
    if (!items.some(awaitsAllocation)) return;
    for await (const event of reader.watch(query, resourceVersion, limit.signal, caller))
      if (event.type !== 'MODIFIED' || !awaitsAllocation(event.object)) return;
  } catch {
    // The response shows the Service as it is.
  }
}
