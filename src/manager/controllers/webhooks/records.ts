/** Reads and writes of the state that the webhooks' methods and their sender share. */
import type { Webhook } from '../../../model/history/webhook.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext } from '../../calls/context.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';

/** Commits `change` of the webhook's latest version. Does nothing if it is gone or stays the same. */
export async function updateWebhook(
  context: ApiContext,
  id: string,
  change: (webhook: Webhook) => Webhook,
  signal: AbortSignal,
): Promise<void> {
  const build = (): Action[] => {
    const current = context.view.get('webhook', id);
    if (current === undefined) return [];
    const object = change(current);
    return object === current
      ? []
      : [{ kind: 'update', table: 'webhook', object, expect: current.meta.version }];
  };
  await commitLatest(context, build, signal);
}

export function clusterIdOf(view: StateView): string {
  const [cluster] = view.all('cluster');
  return cluster?.id ?? '';
}
