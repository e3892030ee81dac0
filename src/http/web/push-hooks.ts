/**
 * Turns the authentic webhooks of git servers into polls (ADR 163).
 * Invariants:
 * - A body is neither kept nor parsed.
 * - An unknown stack gets the same work and the same response as a wrong signature.
 * - A forged or repeated hook never leaves this manager, and uses up no limit of the real ones.
 * - A poll is requested after each new hook, however many arrive together.
 */
import { randomBytes } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { timeLimit } from '../../base/abort.ts';
import type { Clock } from '../../base/clock.ts';
import { HOOK_PATH, HOOK_SECRET_PREFIX } from '../../model/follow/hook.ts';
import { RefusalPacer } from '../access/pacer.ts';
import { hookCheck } from './hook-signatures.ts';

/** GitHub sends no larger payload. */
export const HOOK_BYTES_MAX = 25 * 1024 * 1024;
export const HOOK_INTERVAL_MS = 500;
const REMEMBERED_MAX = 4_096;
/** Gitea waits 5 seconds for the response, and GitHub and GitLab wait 10. */
const LEADER_WAIT_MS = 4_000;

const TEXTS = {
  200: 'This hook was received before.',
  202: 'The repository is being polled.',
  403: 'The URL or the secret is wrong. `swarmd stack hook STACK` shows both.',
  405: 'Send the hook with POST.',
  413: `The hook is over the limit of ${HOOK_BYTES_MAX} bytes.`,
  503: 'The leader cannot be reached. The next poll will find the push.',
} as const;

type HookRequest = Pick<IncomingMessage, 'method' | 'url' | 'headers'>;

interface PushHooksOptions {
  readonly clock: Clock;
  /** Reads this manager's replica. */
  readonly secretOf: (stack: string) => string | undefined;
  /** Resolves once the leader has scheduled a poll. */
  readonly poll: (stack: string, signal: AbortSignal) => Promise<unknown>;
}

export class PushHooks {
  readonly #options: PushHooksOptions;
  readonly #pacer: RefusalPacer;
  /** Stands in for the secret of a stack that has none. */
  readonly #decoy = HOOK_SECRET_PREFIX + randomBytes(32).toString('base64');
  /** The digests of the latest authentic hooks, oldest first. */
  readonly #seen = new Set<string>();
  /** The stacks that were polled within the interval, each with the poll that later hooks wait for. */
  readonly #recent = new Map<string, { next?: PromiseWithResolvers<unknown> }>();

  constructor(options: PushHooksOptions) {
    this.#options = options;
    this.#pacer = new RefusalPacer(options.clock);
  }

  /** Never rejects. The server limits the time of the request, as for any client without credentials. */
  async serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = request.iterator({ destroyOnReturn: false });
    const status = await this.receive(request, body).catch(() => null);
    if (status === null) return void response.destroy();
    request.resume();
    const headers = { 'Content-Type': 'text/plain; charset=utf-8', Allow: 'POST' };
    const send = (): void => void response.writeHead(status, headers).end(`${TEXTS[status]}\n`);
    if (status === 202) send();
    else this.#pacer.pace(send);
  }

  /** Returns the status of the response. Rejects if the body breaks off. */
  async receive(
    { method, url = '', headers }: HookRequest,
    body: AsyncIterable<Buffer> | Iterable<Buffer>,
  ): Promise<keyof typeof TEXTS> {
    if (method !== 'POST') return 405;
    if (Number(headers['content-length']) > HOOK_BYTES_MAX) return 413;
    const [stack = ''] = url.slice(HOOK_PATH.length).split(/[/?]/, 1);
    const secret = this.#options.secretOf(stack);
    const check = hookCheck(headers, secret ?? this.#decoy);
    let bytes = 0;
    for await (const chunk of body) {
      bytes += chunk.length;
      if (bytes > HOOK_BYTES_MAX) return 413;
      check.update(chunk);
    }
    const digest = check.finish();
    if (digest === null || secret === undefined) return 403;
    if (this.#seen.has(digest)) return 200;
    const [oldest = ''] = this.#seen.add(digest);
    if (this.#seen.size > REMEMBERED_MAX) this.#seen.delete(oldest);
    try {
      await this.#poll(stack);
      return 202;
    } catch {
      this.#seen.delete(digest);
      return 503;
    }
  }

  async #poll(stack: string): Promise<unknown> {
    const { clock, poll } = this.#options;
    const recent = this.#recent.get(stack);
    if (recent !== undefined) return await (recent.next ??= Promise.withResolvers()).promise;
    const own = this.#recent.getOrInsert(stack, {});
    clock.setTimer(HOOK_INTERVAL_MS, () => {
      this.#recent.delete(stack);
      own.next?.resolve(this.#poll(stack));
    });
    using limit = timeLimit(clock, LEADER_WAIT_MS);
    return await poll(stack, limit.signal);
  }
}
