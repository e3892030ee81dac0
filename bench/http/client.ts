/**
 * The clients of the benchmark that wrk cannot play. The program runs in the client's network namespace, and prints JSON.
 *
 * - `changes SOCKET COUNT ADDRESS...`: milliseconds from the API call that changes a route until all nodes serve it.
 * - `idle COUNT URL`: opens connections, sends a request on each, and keeps them until it is stopped.
 * - `upload BYTES URL`: the response to one large POST.
 */
import { once } from 'node:events';
import * as http from 'node:http';
import * as https from 'node:https';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectApi } from '../../src/http/client.ts';
import { print } from '../lib/results.ts';
import { HOST } from './cluster.ts';

const ATTEMPTS_MAX = 5_000;

async function send(
  url: string,
  agent: http.Agent,
  body?: Readable,
): Promise<{ status: number; text: string }> {
  const options = { agent, method: body === undefined ? 'GET' : 'POST', headers: { host: HOST } };
  const request = (url.startsWith('https:') ? https : http).request(url, options);
  if (body === undefined) request.end();
  else body.pipe(request);
  const [response] = (await once(request, 'response')) as [http.IncomingMessage];
  return { status: response.statusCode ?? 0, text: await text(response) };
}

async function pollUntilServed(url: string, agent: http.Agent): Promise<void> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    if ((await send(url, agent)).status === 200) return;
    await sleep(2);
  }
  throw new Error(`${url} is not served`);
}

async function changes(socket: string, count: number, addresses: readonly string[]): Promise<number[]> {
  const api = connectApi(`unix://${socket}`);
  const agent = new http.Agent({ keepAlive: true });
  const times: number[] = [];
  for (let change = 0; change < count; change++) {
    const signal = AbortSignal.timeout(30_000);
    const { meta, spec } = await api.call('service.inspect', { ref: 'web' }, { signal });
    const path = `/change-${change}`;
    const routes = [{ scheme: 'http', host: HOST, path, targetPort: 80 } as const];
    const startedMs = performance.now();
    await api.call(
      'service.update',
      { ref: 'web', version: meta.version, spec: { ...spec, routes } },
      { signal },
    );
    await Promise.all(addresses.map((address) => pollUntilServed(`http://${address}${path}`, agent)));
    times.push(performance.now() - startedMs);
    await sleep(200);
  }
  api.close();
  agent.destroy();
  return times;
}

async function idle(count: number, url: string): Promise<number> {
  // An agent of its own gives each request a connection of its own.
  const Agent: new (options: https.AgentOptions) => http.Agent = url.startsWith('https:')
    ? https.Agent
    : http.Agent;
  for (let opened = 0; opened < count; opened += 50) {
    const agents = Array.from(
      { length: 50 },
      () => new Agent({ keepAlive: true, rejectUnauthorized: false }),
    );
    for (const { status } of await Promise.all(agents.map((agent) => send(url, agent))))
      if (status !== 200) throw new Error(`status ${status}`);
  }
  setTimeout(() => {}, 600_000);
  return count;
}

async function upload(bytes: number, url: string): Promise<string> {
  const chunk = Buffer.alloc(1_000_000);
  const body = Readable.from(Array.from({ length: bytes / chunk.length }, () => chunk));
  return (await send(url, new http.Agent(), body)).text;
}

const [role, first = '', second = '', ...rest] = process.argv.slice(2);
if (role === 'changes') print(JSON.stringify(await changes(first, Number(second), rest)));
else print(JSON.stringify(await (role === 'idle' ? idle : upload)(Number(first), second)));
