/** One attempt to deliver a message: a POST on a connection of its own. It follows no redirect and reads no body. */
import type { ClientRequest, IncomingMessage } from 'node:http';
import type { Clock } from '../../../base/clock.ts';
import { systemErrorCode } from '../../../base/errors.ts';
import type { Webhook } from '../../../model/history/webhook.ts';
import { type Message, signatureHeaders } from './message.ts';

/** The time for one attempt, from the name lookup to the end of the response's headers. */
export const ATTEMPT_TIMEOUT_MS = 15_000;

export interface PostResult {
  /** '' on success. It has nothing of the URL, and no text of the receiver. */
  readonly error: string;
  /** The receiver's `Retry-After`, if it gave one in seconds. */
  readonly retryAfterMs?: number;
}

const REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'connection refused',
  ECONNRESET: 'connection closed without a response',
  ENOTFOUND: 'host not found',
};

/** Never rejects. */
export async function post(
  { url, secret }: Pick<Webhook, 'url' | 'secret'>,
  message: Message,
  clock: Clock,
  signal: AbortSignal,
): Promise<PostResult> {
  const { request } = await (url.startsWith('https:') ? import('node:https') : import('node:http'));
  const headers = {
    'content-type': 'application/json',
    'user-agent': 'swarmd',
    ...signatureHeaders(message, secret, clock.nowMs()),
  };
  const { promise, resolve, reject } = Promise.withResolvers<PostResult>();
  const timer = clock.setTimer(ATTEMPT_TIMEOUT_MS, () =>
    resolve({ error: `no response within ${ATTEMPT_TIMEOUT_MS / 1_000} s` }),
  );
  let sent: ClientRequest | undefined;
  try {
    sent = request(url, { method: 'POST', headers, agent: false, signal }, (response) =>
      resolve(resultOf(response)),
    );
    sent.on('error', reject).end(message.body);
    return await promise;
  } catch (error) {
    const code = systemErrorCode(error) ?? 'unknown error';
    return { error: REASONS[code] ?? `request failed: ${code}` };
  } finally {
    timer.cancel();
    sent?.destroy();
  }
}

function resultOf({ statusCode = 0, headers }: IncomingMessage): PostResult {
  if (statusCode >= 200 && statusCode < 300) return { error: '' };
  const error = `HTTP ${statusCode}${statusCode >= 300 && statusCode < 400 ? ': redirects are not followed' : ''}`;
  const seconds = /^\d{1,9}$/.exec(headers['retry-after'] ?? '')?.[0];
  return seconds === undefined ? { error } : { error, retryAfterMs: Number(seconds) * 1_000 };
}
