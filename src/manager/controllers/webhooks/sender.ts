/**
 * The leader's delivery of webhooks: it moves alerts from the backlog into the replicated queues, and sends those.
 * Invariants:
 * - A message is committed before it is sent, and removed only after the receiver accepted it or its time ran out.
 * - Each webhook has a loop of its own, with one request at a time, and holds no lock.
 * - Without alerts there is no timer.
 */
import { backoffMs, withJitter } from '../../../base/backoff.ts';
import { type Clock, sleep, type Timer } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { QueuedMessage, Webhook } from '../../../model/history/webhook.ts';
import type { ApiContext } from '../../calls/context.ts';
import type { Change } from '../../state/actions.ts';
import type { AlertBacklog } from './core/backlog.ts';
import { afterAttempt, enqueued } from './core/queue.ts';
import { alertMessage, newMessageId } from './message.ts';
import { post } from './post.ts';
import { clusterIdOf, updateWebhook } from './records.ts';

/** Alerts within this time share a message. */
export const GATHER_MS = 2_000;
/** The delay after a failed attempt doubles between these. */
const RETRY_MIN_MS = 1_000;
export const RETRY_MAX_MS = 5 * 60_000;

export interface SenderDependencies {
  readonly alerts: AlertBacklog;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Delivers webhooks for one term of leadership. */
export class WebhookSender {
  readonly #context: ApiContext;
  readonly #dependencies: SenderDependencies;
  readonly #abort = new AbortController();
  /** The webhooks whose queue is being sent. */
  readonly #loops = new Map<string, AbortController>();
  readonly #running = new Set<Promise<void>>();
  /** Set from the first alert until it is queued. */
  #gathering: Timer | null = null;

  constructor(context: ApiContext, dependencies: SenderDependencies) {
    this.#context = context;
    this.#dependencies = dependencies;
    for (const webhook of context.view.all('webhook')) this.#startLoop(webhook);
    this.#gather();
  }

  /** The change feed: call after the backlog has seen the batch. */
  changed(changes: readonly Change[]): void {
    for (const { table, id, after } of changes) {
      if (table !== 'webhook') continue;
      if (after !== null) this.#startLoop(after);
      else {
        this.#loops.get(id)?.abort();
        this.#loops.delete(id);
      }
    }
    this.#gather();
  }

  async stop(): Promise<void> {
    this.#abort.abort(new Error('no longer the leader'));
    this.#gathering?.cancel();
    for (const loop of this.#loops.values()) loop.abort();
    await Promise.all(this.#running);
  }

  #track(work: Promise<void>): void {
    const tracked = work.finally(() => this.#running.delete(tracked));
    this.#running.add(tracked);
  }

  #gather(): void {
    const { alerts, clock } = this.#dependencies;
    if (alerts.isEmpty || this.#gathering !== null || this.#abort.signal.aborted) return;
    this.#gathering = clock.setTimer(GATHER_MS, () => this.#track(this.#enqueue()));
  }

  /** Never rejects. What is not committed stays in the backlog for the next round. */
  async #enqueue(): Promise<void> {
    const context = this.#context;
    const { alerts, log } = this.#dependencies;
    const { signal } = this.#abort;
    const withAlerts = (webhook: Webhook): Webhook => {
      const groups = alerts.of(webhook.id);
      if (groups.length === 0) return webhook;
      const queue = enqueued(webhook.queue, groups, context.nowMs(), () => newMessageId(context.random));
      return { ...webhook, queue, cursor: context.view.index };
    };
    try {
      for (const { id } of context.view.all('webhook')) await updateWebhook(context, id, withAlerts, signal);
    } catch (error) {
      if (!signal.aborted) log.warn('failed to queue alerts for webhooks', { error: errorMessage(error) });
    }
    this.#gathering = null;
    this.#gather();
  }

  #startLoop({ id, queue }: Webhook): void {
    if (queue.length === 0 || this.#loops.has(id) || this.#abort.signal.aborted) return;
    const loop = new AbortController();
    this.#loops.set(id, loop);
    this.#track(this.#sendQueue(id, loop.signal));
  }

  /** Never rejects. */
  async #sendQueue(id: string, signal: AbortSignal): Promise<void> {
    const { view, random } = this.#context;
    let failures = 0;
    while (!signal.aborted) {
      const webhook = view.get('webhook', id);
      const message = webhook?.queue[0];
      if (webhook === undefined || message === undefined) {
        this.#loops.delete(id);
        return;
      }
      const retryAfterMs = await this.#attempt(webhook, message, signal);
      failures = retryAfterMs === null ? 0 : failures + 1;
      if (retryAfterMs === null) continue;
      const delayMs = Math.max(
        withJitter(backoffMs(failures, RETRY_MIN_MS, RETRY_MAX_MS), random),
        retryAfterMs,
      );
      await sleep(this.#dependencies.clock, Math.min(delayMs, RETRY_MAX_MS), signal).catch(() => {});
    }
  }

  /** Sends the message and records the outcome. Returns the least delay before the next attempt; null on success. */
  async #attempt(webhook: Webhook, message: QueuedMessage, signal: AbortSignal): Promise<number | null> {
    const context = this.#context;
    const { clock, log } = this.#dependencies;
    const { error, retryAfterMs = 0 } = await post(
      webhook,
      alertMessage(message, clusterIdOf(context.view), webhook.format),
      clock,
      signal,
    );
    if (signal.aborted) return 0;
    const fields = { webhook: webhook.id, messageId: message.id };
    if (error !== '') log.warn('failed to deliver webhook', { ...fields, error });
    try {
      const attempt = { at: context.nowMs(), error };
      await updateWebhook(
        context,
        webhook.id,
        (current) => afterAttempt(current, message.id, attempt),
        signal,
      );
      return error === '' ? null : retryAfterMs;
    } catch (failure) {
      if (!signal.aborted)
        log.warn('failed to record webhook delivery', { ...fields, error: errorMessage(failure) });
      return retryAfterMs;
    }
  }
}
