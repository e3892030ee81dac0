/**
 * The body and the signature of a webhook's message.
 * @see Standard Webhooks 1.0.0, https://www.standardwebhooks.com
 */
import { createHmac } from 'node:crypto';
import { escapeValue } from '../../../base/control-characters.ts';
import type { Random } from '../../../base/random.ts';
import type { Alert } from '../../../model/history/event.ts';
import type { QueuedMessage } from '../../../model/history/webhook.ts';
import { newId } from '../../../model/ids.ts';

const SECRET_PREFIX = 'whsec_';
const KEY_WORDS = 8;

const KINDS: Readonly<Record<Alert, { readonly type: string; readonly one: string; readonly many: string }>> =
  {
    'update-failed': { type: 'alert.update_failed', one: 'Update failed', many: 'failed updates' },
    'node-lost': { type: 'alert.node_lost', one: 'Node lost', many: 'nodes lost' },
    'crash-loop': { type: 'alert.crash_loop', one: 'Crash loop', many: 'crash loops' },
    certificate: { type: 'alert.certificate', one: 'Certificate problem', many: 'certificate problems' },
    data: { type: 'alert.data', one: 'Data at risk', many: 'risks to data' },
  };

export interface Message {
  readonly id: string;
  /** JSON. */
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
): Message {
  const { type, one, many } = KINDS[alert];
  const lines = events.map(({ message }) => plainText(message));
  const omitted = count > events.length ? [`and ${count - events.length} more`] : [];
  const text =
    count === 1 ? `${one}: ${lines.join('')}` : [`${count} ${many}:`, ...lines, ...omitted].join('\n');
  return { id, body: bodyOf(type, events[0]?.atMs ?? queuedAt, text, { clusterId, count, events }) };
}

export function testMessage(id: string, webhook: string, clusterId: string, nowMs: number): Message {
  const text = `Test of the swarmd webhook ${plainText(webhook)}`;
  return { id, body: bodyOf('webhook.test', nowMs, text, { clusterId, count: 0, events: [] }) };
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

function bodyOf(type: string, atMs: number, text: string, data: object): string {
  return JSON.stringify({ type, timestamp: new Date(atMs).toISOString(), text, mrkdwn: false, data });
}

/** One line that mentions nobody in a chat: Slack's three escapes, and a zero-width space in `@name`. */
function plainText(text: string): string {
  return escapeValue(text)
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('@', '@\u200b');
}
