/**
 * The browser's client for the dashboard server.
 * The token arrives in the URL fragment, which browsers never send. It is kept in `localStorage`, so that reloads and
 * other tabs work.
 */
import type { LogPiece, Page, Plan, ActionRequest } from '../views.ts';

const TOKEN = 'token';

/** Moves the token from the URL, where it could be seen and copied, to `localStorage`. */
export function takeToken(): void {
  const [, token] = /^#token=(\w+)$/.exec(location.hash) ?? [];
  if (token === undefined) return;
  localStorage.setItem(TOKEN, token);
  history.replaceState(null, '', '/');
}

async function ask(path: string, init: RequestInit): Promise<Response> {
  // Read on every request: another tab may have stored the token of a restarted server.
  const headers = { authorization: `Bearer ${localStorage.getItem(TOKEN) ?? ''}` };
  const answer = await fetch(path, { ...init, headers }).catch((error: unknown) => {
    if (init.signal?.aborted === true) throw error;
    throw new Error(
      '"swarmd dashboard" is not responding. Start it again, and open the address that it prints.',
    );
  });
  if (answer.ok) return answer;
  const { message } = (await answer.json()) as { readonly message: string };
  throw new Error(message);
}

/** Fetches a page; null if nothing changed since `seen`. */
export async function readPage<T>(path: string, seen: string, signal: AbortSignal): Promise<Page<T> | null> {
  const answer = await ask(`/api/${path}?seen=${encodeURIComponent(seen)}`, { signal });
  return answer.status === 204 ? null : ((await answer.json()) as Page<T>);
}

/** Previews the effects of an action. */
export async function planAction(action: ActionRequest): Promise<Plan> {
  return (await (await sendAction('plan', action)).json()) as Plan;
}

export async function applyAction(action: ActionRequest): Promise<void> {
  await sendAction('apply', action);
}

function sendAction(path: string, action: ActionRequest): Promise<Response> {
  return ask(`/api/action/${path}`, { method: 'POST', body: JSON.stringify(action) });
}

/** Streams a service's logs until `signal` aborts. */
export async function* readLog(service: string, signal: AbortSignal): AsyncGenerator<LogPiece> {
  const { body } = await ask(`/api/logs/${service}`, { signal });
  let rest = '';
  for await (const text of (body as ReadableStream<BufferSource>).pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) yield JSON.parse(line) as LogPiece;
  }
}
