/** One attempt to deliver a message: a request on a connection of its own. It follows no redirect and reads no body. */
import type { IncomingMessage } from 'node:http';
import { timeLimit } from '../../../base/abort.ts';
import type { Clock } from '../../../base/clock.ts';
import { SwarmdError, systemErrorCode } from '../../../base/errors.ts';
import type { Webhook } from '../../../model/history/webhook.ts';
import { proxyNote } from '../../../outgoing/proxy.ts';
import { send } from '../../../outgoing/request.ts';
import { contentTypeOf } from './formats.ts';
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
  { url, secret, format }: Pick<Webhook, 'url' | 'secret' | 'format'>,
  message: Message,
  clock: Clock,
  signal: AbortSignal,
): Promise<PostResult> {
  const headers = {
    'content-type': contentTypeOf(format),
    ...signatureHeaders(message, secret, clock.nowMs()),
  };
  // Uptime Kuma before version 2 takes only GET.
  const request =
    format === 'heartbeat' ? { method: 'GET' } : { method: 'POST', headers, body: message.body };
  const late = (): Error => new SwarmdError('TIMEOUT', `no response within ${ATTEMPT_TIMEOUT_MS / 1_000} s`);
  using limit = timeLimit(clock, ATTEMPT_TIMEOUT_MS, late, signal);
  const result = await send(new URL(url), { ...request, signal: limit.signal }).then(
    (response) => resultOf(response.destroy()),
    (error: unknown) => ({ error: reasonOf(error) }),
  );
  return { ...result, error: result.error && result.error + proxyNote(url) };
}

function reasonOf(error: unknown): string {
  if (error instanceof SwarmdError) return error.message;
  const code = systemErrorCode(error) ?? 'unknown error';
  return REASONS[code] ?? `request failed: ${code}`;
}

function resultOf({ statusCode = 0, headers }: IncomingMessage): PostResult {
  if (statusCode >= 200 && statusCode < 300) return { error: '' };
  const error = `HTTP ${statusCode}${statusCode >= 300 && statusCode < 400 ? ': redirects are not followed' : ''}`;
  const seconds = /^\d{1,9}$/.exec(headers['retry-after'] ?? '')?.[0];
  return seconds === undefined ? { error } : { error, retryAfterMs: Number(seconds) * 1_000 };
}
