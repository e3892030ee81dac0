/** A webhook's queue under any sequence of alerts and attempts. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import {
  afterAttempt,
  alertsFor,
  enqueued,
  MESSAGE_EVENTS_MAX,
  QUEUE_MESSAGES_MAX,
  RETRY_FOR_MS,
} from '../../../../../src/manager/controllers/webhooks/core/queue.ts';
import type { HistoryEvent } from '../../../../../src/model/history/event.ts';
import { alertKinds, type Webhook } from '../../../../../src/model/history/webhook.ts';

const meta = { version: 1, createdAt: 0, updatedAt: 0 };
const empty: Webhook = {
  id: 'w',
  meta,
  url: '',
  secret: '',
  alerts: alertKinds,
  stacks: null,
  queue: [],
  cursor: 0,
  dropped: 0,
};
const event = {
  id: '1.0',
  atMs: 0,
  kind: 'service',
  action: '',
  objectId: '',
  name: '',
  message: 'x'.repeat(9_999),
  attributes: {},
} as const;

const steps = fc.array(
  fc.oneof(
    { weight: 8, arbitrary: fc.array(fc.constantFrom(...alertKinds), { maxLength: 40, size: 'max' }) },
    fc.constantFrom('deliver', 'fail', 'expire'),
  ),
  { maxLength: 60, size: 'max' },
);

it('stays bounded, counts every alert, and never changes the message that is being sent', async () => {
  await fc.assert(
    fc.property(steps, (all) => {
      let [webhook, nowMs, raised, delivered, ids] = [empty, 0, 0, 0, 0];
      for (const step of all) {
        const [first] = webhook.queue;
        if (typeof step !== 'string') {
          const groups = alertsFor(
            webhook,
            step.map((alert): HistoryEvent => ({ ...event, alert })),
          );
          webhook = { ...webhook, queue: enqueued(webhook.queue, groups, nowMs, () => `m${ids++}`) };
          raised += step.length;
          if (first !== undefined) assert.equal(webhook.queue[0], first);
        } else if (first !== undefined) {
          if (step === 'expire') nowMs += RETRY_FOR_MS;
          if (step === 'deliver') delivered += first.count;
          webhook = afterAttempt(webhook, first.id, {
            at: nowMs,
            error: step === 'deliver' ? '' : 'HTTP 500',
          });
        }
        const { queue, dropped } = webhook;
        assert.equal(
          queue.reduce((sum, { count }) => sum + count, delivered + dropped),
          raised,
        );
        assert.ok(queue.length <= QUEUE_MESSAGES_MAX + alertKinds.length, `${queue.length} messages`);
        for (const { count, events } of queue) {
          assert.equal(events.length, Math.min(count, MESSAGE_EVENTS_MAX));
          assert.ok(events.every(({ message }) => message.length < 600));
        }
      }
    }),
  );
});
