/**
 * The text and the signature of a webhook's message.
 * @see Standard Webhooks 1.0.0, https://www.standardwebhooks.com
 */
import { createHmac } from 'node:crypto';
import type { Random } from '../../../base/random.ts';
import type { Alert } from '../../../model/history/event.ts';
import type { QueuedMessage, Webhook, WebhookFormat } from '../../../model/history/webhook.ts';
import { newId } from '../../../model/ids.ts';
import { bodyOf } from './formats.ts';

const SECRET_PREFIX = 'whsec_';
const KEY_WORDS = 8;

const KINDS: Readonly<Record<Alert, { readonly type: string; readonly one: string; readonly many: string }>> =
  {
    'update-failed': { type: 'alert.update_failed', one: 'Update failed', many: 'failed updates' },
    'node-lost': { type: 'alert.node_lost', one: 'Node lost', many: 'nodes lost' },
    'crash-loop': { type: 'alert.crash_loop', one: 'Crash loop', many: 'crash loops' },
    certificate: { type: 'alert.certificate', one: 'Certificate problem', many: 'certificate problems' },
    data: { type: 'alert.data', one: 'Data at risk', many: 'risks to data' },
    'node-unhealthy': { type: 'alert.node_unhealthy', one: 'Node unhealthy', many: 'problems of nodes' },
    problem: { type: 'alert.problem', one: 'Problem', many: 'problems' },
    resolved: { type: 'alert.resolved', one: 'Resolved', many: 'problems resolved' },
  };

export interface Message {
  readonly id: string;
  readonly body: string;
}

export function newSecret(random: Random): string {
  const key = Uint32Array.from({ length: KEY_WORDS }, () => random.uint32());
  return SECRET_PREFIX + Buffer.from(key.buffer).toString('base64');
}

export function newMessageId(random: Random): string {
  return `msg_${newId(random)}`;
}

export function alertMessage(
  { id, alert, count, events, queuedAt }: QueuedMessage,
  clusterId: string,
  format?: WebhookFormat,
): Message {
  const { type, one, many } = KINDS[alert];
  const texts = events.map(({ message }) => message);
  const omitted = count > events.length ? [`and ${count - events.length} more`] : [];
  const lines = count === 1 ? [`${one}: ${texts.join('')}`] : [`${count} ${many}:`, ...texts, ...omitted];
  const atMs = events[0]?.atMs ?? queuedAt;
  return { id, body: bodyOf({ type, atMs, lines, data: { clusterId, count, events } }, format) };
}

export function testMessage(id: string, webhook: Webhook, clusterId: string, atMs: number): Message {
  const lines = [`Test of the swarmd webhook ${webhook.id}`];
  const data = { clusterId, count: 0, events: [] };
  return { id, body: bodyOf({ type: 'webhook.test', atMs, lines, data }, webhook.format) };
}

/** The headers that authenticate one attempt. */
export function signatureHeaders(
  { id, body }: Message,
  secret: string,
  nowMs: number,
): Record<string, string> {
  const timestamp = String(Math.floor(nowMs / 1_000));
  const key = Buffer.from(secret.slice(SECRET_PREFIX.length), 'base64');
  const signature = createHmac('sha256', key).update(`${id}.${timestamp}.${body}`).digest('base64');
  return { 'webhook-id': id, 'webhook-timestamp': timestamp, 'webhook-signature': `v1,${signature}` };
}
