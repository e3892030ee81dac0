/** The `fetch` with which managers reach the provider: its own CA, no redirects, bounded in time and size. */
import type { IncomingMessage } from 'node:http';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import { isSafeUrl } from '../../../model/access/oidc.ts';

export const PROVIDER_RESPONSE_BYTES_MAX = 1024 * 1024;
export const PROVIDER_TIMEOUT_MS = 5_000;

interface ProviderRequest {
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  /** A form, if anything. */
  readonly body?: unknown;
}

/** Rejects with TIMEOUT or FAILED_PRECONDITION. UNAVAILABLE would be taken for a lost leader, and retried. */
export function providerFetch(
  caPem: string,
  timeoutMs: number,
): (url: string, request: ProviderRequest) => Promise<Response> {
  return async (url, { method, headers, body }) => {
    const { origin, protocol } = new URL(url);
    const signal = AbortSignal.timeout(timeoutMs);
    try {
      if (!isSafeUrl(url)) throw new Error('it is neither https nor on loopback');
      const { request } = await (protocol === 'https:' ? import('node:https') : import('node:http'));
      const form = body instanceof URLSearchParams ? body.toString() : undefined;
      const options = { method, headers, signal, ...(caPem === '' ? {} : { ca: caPem }) };
      return await responseOf(
        await new Promise((resolve, reject) => request(url, options, resolve).on('error', reject).end(form)),
      );
    } catch (cause) {
      const provider = `the identity provider at ${origin}`;
      // Node's advice for an unknown CA names a flag of its own.
      const reason = errorMessage(cause).replace(
        /; if the root CA .*/,
        '; give its CA to "swarmd oidc set --ca-file"',
      );
      throw signal.aborted
        ? new SwarmdError('TIMEOUT', `${provider} did not respond within ${timeoutMs / 1_000} s`)
        : new SwarmdError('FAILED_PRECONDITION', `cannot use ${provider}: ${reason}`, { cause });
    }
  };
}

async function responseOf(message: IncomingMessage): Promise<Response> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of message as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > PROVIDER_RESPONSE_BYTES_MAX)
      throw new Error(`its response is larger than ${PROVIDER_RESPONSE_BYTES_MAX} bytes`);
    chunks.push(chunk);
  }
  const { statusCode: status = 0 } = message;
  if (status >= 500) throw new Error(`it responded with status ${status}`);
  const headers = Object.entries(message.headers).map(([name, value]): [string, string] => [
    name,
    String(value),
  ]);
  return new Response(bytes === 0 ? null : Buffer.concat(chunks), { status, headers });
}
