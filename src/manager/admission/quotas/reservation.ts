/** Counts an admitted change against the quotas until it has an outcome, so that two cannot take the same room. */
import type { Change, ProposeResult } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { quotaUsage } from './usage.ts';

/** Runs `propose` with the room of `changes` reserved. Call it with no `await` since the check. */
export function withReservation(
  { view, changes }: { readonly view: StateView; readonly changes: readonly Change[] },
  signal: AbortSignal,
  propose: (signal: AbortSignal) => Promise<ProposeResult>,
): Promise<ProposeResult> {
  if (view.count('quota') === 0 || signal.aborted) return propose(signal);
  const usage = view.derived(quotaUsage);
  const charges = changes
    .flatMap(({ table, after }) => (table === 'service' ? usage.chargeOf(after) : []))
    .filter(({ service }) => service !== null);
  if (charges.length === 0) return propose(signal);
  for (const charge of charges) usage.inFlight.add(charge);
  // The entry of a caller that gives up is still committed, so the reservation must outlast the call.
  const cancelled = Promise.withResolvers<ProposeResult>();
  const onAbort = (): void => cancelled.resolve({ kind: 'unknown', reason: 'the call was cancelled' });
  signal.addEventListener('abort', onAbort, { once: true });
  const outcome = propose(new AbortController().signal).finally(() => {
    signal.removeEventListener('abort', onAbort);
    for (const charge of charges) usage.inFlight.delete(charge);
  });
  return Promise.race([outcome, cancelled.promise]);
}
