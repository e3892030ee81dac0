/**
 * How the pages talk to the command that serves them.
 *
 * Data owned: the token. It came with the address, behind the `#`, which browsers send to nobody; kept for this address, it
 * lets further tabs and reloads work.
 */
import type { LogPiece, Page, Plan, ActionRequest } from '../views.ts';

const TOKEN = 'token';

/** Takes the token out of the address, where it would be copied and seen. */
export function takeToken(): void {
  const [, token] = /^#token=(\w+)$/.exec(location.hash) ?? [];
  if (token === undefined) return;
  localStorage.setItem(TOKEN, token);
  history.replaceState(null, '', '/');
}

async function ask(path: string, init: RequestInit): Promise<Response> {
  // Read each time: another tab may have been opened with the token of a newer start.
  const headers = { authorization: `Bearer ${localStorage.getItem(TOKEN) ?? ''}` };
  const answer = await fetch(path, { ...init, headers }).catch((error: unknown) => {
    if (init.signal?.aborted === true) throw error;
    throw new Error(
      '"swarmd dashboard" does not answer. Start it again, and open the address that it prints.',
    );
  });
  if (answer.ok) return answer;
  const { message } = (await answer.json()) as { readonly message: string };
  throw new Error(message);
}

/** A page, or null when nothing is new since `seen`. */
export async function readPage<T>(path: string, seen: string, signal: AbortSignal): Promise<Page<T> | null> {
  const answer = await ask(`/api/${path}?seen=${encodeURIComponent(seen)}`, { signal });
  return answer.status === 204 ? null : ((await answer.json()) as Page<T>);
}

/** What `wish` would do. */
export async function planAction(wish: ActionRequest): Promise<Plan> {
  return (await (await sendWish('plan', wish)).json()) as Plan;
}

export async function applyAction(wish: ActionRequest): Promise<void> {
  await sendWish('make', wish);
}

function sendWish(path: string, wish: ActionRequest): Promise<Response> {
  return ask(`/api/wish/${path}`, { method: 'POST', body: JSON.stringify(wish) });
}

/** The output of a service, until `signal` aborts. */
export async function* readLog(service: string, signal: AbortSignal): AsyncGenerator<LogPiece> {
  const { body } = await ask(`/api/logs/${service}`, { signal });
  let rest = '';
  for await (const text of (body as ReadableStream<BufferSource>).pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) yield JSON.parse(line) as LogPiece;
  }
}
