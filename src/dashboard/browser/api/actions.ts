/** Previews and applies the actions of shared/actions.ts through the browser's client. */
import { useMemo } from 'preact/hooks';
import { applyAction, planAction } from '../../shared/actions.ts';
import type { ActionRequest, Plan } from '../../views.ts';
import { call } from './client.ts';
import { type Query, useRead } from './query.ts';

export interface Previewed extends Query<Plan> {
  /** Applies the action as previewed, and returns warnings; null until there is a preview. */
  readonly apply: (() => Promise<readonly string[]>) | null;
}

/** An idempotency key that lasts as long as `subject` is the same. */
export function useOnce(subject: unknown = null): string {
  return useMemo(() => crypto.randomUUID(), [subject]);
}

/** Previews an action. Null previews nothing; a new `attempt` previews it again. */
export function usePlan(action: ActionRequest | null, attempt = 0): Previewed {
  const plan = useRead(action === null ? null : JSON.stringify([action, attempt]), (signal) =>
    planAction({ call }, action as ActionRequest, signal),
  );
  const once = useOnce(plan.data);
  const previewed = plan.data?.action;
  // Closing the dialog does not cancel a change that was sent.
  const { signal } = new AbortController();
  return {
    ...plan,
    apply: previewed === undefined ? null : () => applyAction({ call }, previewed, signal, { once }),
  };
}
