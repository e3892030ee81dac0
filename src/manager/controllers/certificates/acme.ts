/**
 * The adapter for `acme-client`: one order, from the account to the chain (RFC 8555). Import it lazily.
 *
 * The library's own retries and polling cannot be aborted, so they are not used. Its requests go through our client,
 * with the signal and the roots of the order on whose behalf they run.
 */
import { timeLimit } from '../../../base/abort.ts';
import '../../../pki/reflect-metadata.ts';
import { AsyncLocalStorage } from 'node:async_hooks';
import library, { type Authorization, type Client, type Order } from 'acme-client';
import { type Clock, sleep } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import { readBounded } from '../../../base/read-bounded.ts';
import { ok, type Result, refuse } from '../../../base/result.ts';
import type { AcmeConfig } from '../../../model/routes/settings.ts';
import { proxyNote } from '../../../outgoing/proxy.ts';
import { failureText, send } from '../../../outgoing/request.ts';
import { generatePrivateKey } from '../../../pki/key-pair.ts';
import { createHostRequest } from '../../../pki/route-authority.ts';
import type { OrderError } from './core/orders.ts';
import { hostProblem, type KeyedChain, readKeyedChain } from '../../state/certificates/pem.ts';

export const ORDER_TIMEOUT_MS = 180_000;
export const RESPONSE_BYTES_MAX = 65_536;
const POLL_MS = { min: 250, max: 5_000 };
/** The wait after a rate limit that names none. */
const RATE_LIMIT_WAIT_MS = 3_600_000;

export interface OrderRequest {
  readonly host: string;
  readonly acme: AcmeConfig;
  readonly accountKeyPem: string;
}

/** The requests of one order. */
interface Exchange {
  readonly clock: Clock;
  readonly acme: AcmeConfig;
  readonly signal: AbortSignal;
  /** Of the last response. */
  status: number;
  retryAfterMs: number | undefined;
  isRateLimited: boolean;
}

const exchanges = new AsyncLocalStorage<Exchange>();

// These are the library's retries. They also turn every network error into a TypeError.
library.axios.interceptors.request.clear();
library.axios.interceptors.response.clear();

library.axios.defaults.adapter = async (config) => {
  const exchange = exchanges.getStore() as Exchange;
  exchange.status = 0;
  const url = URL.parse(String(config.url));
  if (url?.protocol !== 'https:') throw new Error('the CA named a URL that is not https');
  const response = await send(url, {
    method: String(config.method),
    headers: config.headers.toJSON(true) as Record<string, string>,
    body: config.data as string | undefined,
    caPem: exchange.acme.directoryRootsPem,
    signal: exchange.signal,
  });
  const body = await readBounded(response, RESPONSE_BYTES_MAX);
  if (body === null) throw new Error(`its response is larger than ${RESPONSE_BYTES_MAX} bytes`);
  const headers = response.headers as Record<string, string>;
  return { config, headers, status: response.statusCode ?? 0, statusText: '', data: body.toString() };
};

library.axios.interceptors.response.use((response) => {
  const exchange = exchanges.getStore() as Exchange;
  const type: unknown = (response.data as { type?: unknown } | null)?.type;
  exchange.status = response.status;
  exchange.retryAfterMs = parseRetryAfter(response.headers['retry-after'], exchange.clock.nowMs());
  exchange.isRateLimited = response.status === 429 || type === 'urn:ietf:params:acme:error:rateLimited';
  // The library would report only that a nonce or a resource is missing.
  if (response.status >= 300 && response.config.method !== 'post')
    throw new Error(`no ACME service at ${response.config.url}`);
  return response;
});

/** @see RFC 9110, section 10.2.3 */
function parseRetryAfter(value: unknown, nowMs: number): number | undefined {
  if (typeof value !== 'string') return undefined;
  const waitMs = /^\d+$/.test(value) ? Number(value) * 1_000 : Date.parse(value) - nowMs;
  return waitMs > 0 ? waitMs : undefined;
}

/** Reads an object again while its status is one of `pending`. */
async function poll<T extends { readonly status: string }>(
  exchange: Exchange,
  pending: readonly string[],
  read: () => Promise<T>,
): Promise<T> {
  for (let delayMs = POLL_MS.min; ; delayMs = Math.min(2 * delayMs, POLL_MS.max)) {
    await sleep(exchange.clock, Math.max(delayMs, exchange.retryAfterMs ?? 0), exchange.signal);
    const object = await read();
    if (!pending.includes(object.status)) return object;
  }
}

function problemOf(object: object | undefined, otherwise: string): Error {
  const detail = (object as { error?: { detail?: unknown } } | undefined)?.error?.detail;
  return new Error(typeof detail === 'string' ? detail : otherwise);
}

/** Routers answer every token, so there is nothing to prepare or to clean up. */
async function authorize(client: Client, order: Order, exchange: Exchange): Promise<void> {
  if (order.authorizations?.length !== 1) throw new Error('the order does not have one authorization');
  const read = async (): Promise<Authorization> =>
    (await client.getAuthorizations(order))[0] as Authorization;
  const challengeOf = ({ challenges }: Authorization) => challenges?.find(({ type }) => type === 'http-01');
  let authorization = await read();
  if (authorization.status === 'pending') {
    const challenge = challengeOf(authorization);
    if (challenge === undefined) throw new Error('the CA offers no HTTP-01 challenge');
    if (challenge.status === 'pending') await client.completeChallenge(challenge);
    authorization = await poll(exchange, ['pending'], read);
  }
  if (authorization.status !== 'valid')
    throw problemOf(challengeOf(authorization), `the authorization is ${authorization.status}`);
}

async function obtain(client: Client, host: string, exchange: Exchange): Promise<KeyedChain> {
  let order = await client.createOrder({ identifiers: [{ type: 'dns', value: host }] });
  const placed = order;
  const read = (): Promise<Order> => client.getOrder(placed);
  if (order.status === 'pending') {
    await authorize(client, order, exchange);
    order = await poll(exchange, ['pending'], read);
  }
  const keyPem = await generatePrivateKey();
  if (order.status === 'ready')
    order = await client.finalizeOrder(order, await createHostRequest(keyPem, host));
  if (order.status === 'processing') order = await poll(exchange, ['processing'], read);
  if (order.status !== 'valid') throw problemOf(order, `the order is ${order.status}`);
  const chain = readKeyedChain(String(await client.getCertificate(order)), keyPem);
  const unusable = (why: string): Error => new Error(`the CA's certificate cannot be used: ${why}`);
  if (!chain.ok) throw unusable(chain.reason);
  const problem =
    chain.value.notAfter <= exchange.clock.nowMs() ? 'it has expired' : hostProblem(chain.value, host);
  if (problem !== null) throw unusable(problem);
  return chain.value;
}

function errorOf(
  error: unknown,
  { acme, signal, status, retryAfterMs, isRateLimited }: Exchange,
): OrderError {
  if (signal.aborted) return { message: errorMessage(signal.reason) + proxyNote(acme.directory) };
  if (status >= 300) {
    const waitMs = retryAfterMs ?? (isRateLimited ? RATE_LIMIT_WAIT_MS : undefined);
    return { message: `the CA answered ${status}: ${errorMessage(error)}`, waitMs };
  }
  // The library reads the members of a response without checking them.
  if (error instanceof TypeError) return { message: "the CA's response is not valid ACME" };
  return {
    message:
      status === 0
        ? `the request to the CA failed: ${failureText(error)}${proxyNote(acme.directory)}`
        : errorMessage(error),
  };
}

/** Places the orders of one term of leadership. */
export class AcmeOrders {
  readonly #clock: Clock;
  /** Orders share one registration, until one of them fails or the settings change. */
  #account: { readonly key: string; readonly url: Promise<Result<string, OrderError>> } | null = null;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Never rejects. */
  async order(request: OrderRequest, signal: AbortSignal): Promise<Result<KeyedChain, OrderError>> {
    const key = JSON.stringify([request.acme, request.accountKeyPem]);
    if (this.#account?.key !== key) this.#account = { key, url: this.#register(request, signal) };
    const url = await this.#account.url;
    const result = url.ok
      ? await this.#run(request, url.value, signal, (client, exchange) =>
          obtain(client, request.host, exchange),
        )
      : url;
    if (!result.ok) this.#account = null;
    return result;
  }

  /** For a key that the CA knows, this finds the account and updates its contact. */
  #register(request: OrderRequest, signal: AbortSignal): Promise<Result<string, OrderError>> {
    return this.#run(request, null, signal, async (client) => {
      await client.createAccount({ termsOfServiceAgreed: true, contact: [`mailto:${request.acme.email}`] });
      return client.getAccountUrl();
    });
  }

  async #run<T>(
    { acme, accountKeyPem }: OrderRequest,
    accountUrl: string | null,
    ended: AbortSignal,
    talk: (client: Client, exchange: Exchange) => Promise<T>,
  ): Promise<Result<T, OrderError>> {
    const clock = this.#clock;
    const late = (): Error => new Error(`the CA did not finish within ${ORDER_TIMEOUT_MS / 1_000} s`);
    using timeout = timeLimit(clock, ORDER_TIMEOUT_MS, late);
    const signal = AbortSignal.any([ended, timeout.signal]);
    const exchange = { clock, acme, signal, status: 0, retryAfterMs: undefined, isRateLimited: false };
    try {
      const account = { accountKey: accountKeyPem, ...(accountUrl === null ? {} : { accountUrl }) };
      const client = new library.Client({ directoryUrl: acme.directory, ...account });
      return ok(await exchanges.run(exchange, () => talk(client, exchange)));
    } catch (error) {
      return refuse(errorOf(error, exchange));
    }
  }
}
