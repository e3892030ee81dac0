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

async function request(path: string, init: RequestInit): Promise<Response> {
  // Read on every request: another tab may have stored the token of a restarted server.
  const headers = { authorization: `Bearer ${localStorage.getItem(TOKEN) ?? ''}` };
  const response = await fetch(path, { ...init, headers }).catch((error: unknown) => {
    if (init.signal?.aborted === true) throw error;
    throw new Error(
      '"swarmd dashboard" is not responding. Start it again, and open the address that it prints.',
    );
  });
  if (response.ok) return response;
  const { message } = (await response.json()) as { readonly message: string };
  throw new Error(message);
}

/** Fetches a page; null if nothing changed since `seen`. */
export async function readPage<T>(path: string, seen: string, signal: AbortSignal): Promise<Page<T> | null> {
  const response = await request(`/api/${path}?seen=${encodeURIComponent(seen)}`, { signal });
  return response.status === 204 ? null : ((await response.json()) as Page<T>);
}

/** Previews the effects of an action. */
export async function planAction(action: ActionRequest): Promise<Plan> {
  return (await (await sendAction('plan', action)).json()) as Plan;
}

export async function applyAction(action: ActionRequest): Promise<void> {
  await sendAction('apply', action);
}

function sendAction(path: string, action: ActionRequest): Promise<Response> {
  return request(`/api/action/${path}`, { method: 'POST', body: JSON.stringify(action) });
}

/** Streams a service's logs until `signal` aborts. */
export async function* readLog(service: string, signal: AbortSignal): AsyncGenerator<LogPiece> {
  const { body } = await request(`/api/logs/${service}`, { signal });
  let rest = '';
  for await (const text of (body as ReadableStream<BufferSource>).pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) yield JSON.parse(line) as LogPiece;
  }
}
