/**
 * The alerts that are in the log but not yet in a webhook's queue. Every manager keeps them, so that the next leader can
 * queue what the last one could not.
 * Invariant: an alert is forgotten only once its webhook's cursor has passed it, or the webhook is gone.
 */
import type { HistoryEvent } from '../../../../model/history/event.ts';
import type { AlertGroup } from '../../../../model/history/webhook.ts';
import type { Change } from '../../../state/actions.ts';
import type { StateView } from '../../../state/view.ts';
import { alertsFor, joined } from './queue.ts';
import { RaisedAlerts } from './raised.ts';

interface LoggedGroup extends AlertGroup {
  /** The log entry of its last alert. */
  readonly index: number;
}

/** Beyond this, a webhook's alerts join the last group of their kind. A new leader may then repeat some. */
const GROUPS_MAX = 100;

export class AlertBacklog {
  /** Knows only the alerts of times with a webhook. */
  readonly raised = new RaisedAlerts();
  readonly #view: StateView;
  /** By webhook, oldest first; never empty. */
  readonly #groups = new Map<string, LoggedGroup[]>();

  constructor(view: StateView) {
    this.#view = view;
  }

  get isEmpty(): boolean {
    return this.#groups.size === 0;
  }

  hasAlertsUpTo(index: number): boolean {
    return this.#groups.values().some((groups) => groups.some((one) => one.index <= index));
  }

  of(webhook: string): readonly AlertGroup[] {
    return this.#groups.get(webhook) ?? [];
  }

  /** Call after each applied entry, with null after a snapshot. `events` is called only if there are webhooks. */
  applied(
    changes: readonly Change[] | null,
    events: (changes: readonly Change[]) => readonly HistoryEvent[],
  ): void {
    if (changes === null) {
      for (const id of this.#groups.keys()) this.#forget(id, this.#view.get('webhook', id)?.cursor);
      return;
    }
    if (this.isEmpty && this.#view.count('webhook') === 0) return;
    for (const { table, id, before, after } of changes)
      if (table === 'webhook' && before?.cursor !== after?.cursor) this.#forget(id, after?.cursor);
    const alerts = events(changes).filter(({ alert }) => alert !== undefined);
    if (alerts.length === 0) return;
    for (const event of alerts) this.raised.add(event);
    for (const webhook of this.#view.all('webhook'))
      for (const group of alertsFor(webhook, alerts)) this.#add(webhook.id, group);
  }

  #add(id: string, group: AlertGroup): void {
    const { index } = this.#view;
    const groups = this.#groups.get(id) ?? [];
    const position =
      groups.length < GROUPS_MAX ? -1 : groups.findLastIndex(({ alert }) => alert === group.alert);
    const last = groups[position];
    if (last === undefined) groups.push({ ...group, index });
    else groups[position] = { ...joined(last, group), index };
    this.#groups.set(id, groups);
  }

  #forget(id: string, cursor = Infinity): void {
    const rest = this.#groups.get(id)?.filter(({ index }) => index > cursor) ?? [];
    if (rest.length === 0) this.#groups.delete(id);
    else this.#groups.set(id, rest);
  }
}
