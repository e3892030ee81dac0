/**
 * Clients of a route that never retry: `node request-load.ts HOST ADDRESS...`. For each address there are quick and slow
 * GETs and POSTs, on persistent and on new connections. On SIGTERM the program prints a {@link LoadOutcome} and exits.
 */
import { Agent, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Host } from '../lib/hosts.ts';

export interface LoadOutcome {
  /** The number of responses from each version of the application. */
  readonly versions: Record<string, number>;
  readonly failures: Record<string, number>;
}

/** Starts the load on `client`. The returned function stops it. */
export function startRequestLoad(
  client: Host,
  host: string,
  addresses: readonly string[],
): () => Promise<LoadOutcome> {
  const load = client.spawn([process.execPath, import.meta.filename, host, ...addresses], 'request-load');
  return async () => {
    await load.stop(80_000);
    return JSON.parse(load.output().trim().split('\n').at(-1) ?? '') as LoadOutcome;
  };
}

interface Client {
  readonly address: string;
  readonly body: string;
  readonly waitMs: number;
  readonly agent: Agent | false;
}

/** Resolves to the version that responded. */
function send(host: string, { address, body, waitMs, agent }: Client): Promise<string> {
  return new Promise((resolve, reject) => {
    const method = body === '' ? 'GET' : 'POST';
    const options = { method, agent, headers: { host }, signal: AbortSignal.timeout(70_000) };
    const sent = request(`http://${address}/?wait=${waitMs}`, options, (response) => {
      text(response).then((answer) => {
        const [version = '', bytes] = answer.split(' ');
        if (response.statusCode === 200 && Number(bytes) === body.length) resolve(version);
        else reject(new Error(`${method}: ${response.statusCode} ${answer.trim()}`));
      }, reject);
    });
    sent.on('error', reject).end(body);
  });
}

async function main(host: string, addresses: readonly string[]): Promise<void> {
  const stopping = new AbortController();
  process.on('SIGTERM', () => stopping.abort());
  const { versions, failures }: LoadOutcome = { versions: {}, failures: {} };
  const kept = new Agent({ keepAlive: true });
  const clients = addresses.flatMap((address): Client[] => [
    { address, body: '', waitMs: 0, agent: kept },
    { address, body: 'x'.repeat(2_000), waitMs: 0, agent: kept },
    { address, body: 'x'.repeat(200_000), waitMs: 0, agent: false },
    { address, body: 'x', waitMs: 1_500, agent: kept },
  ]);
  await Promise.all(
    clients.map(async (client) => {
      while (!stopping.signal.aborted) {
        try {
          const version = await send(host, client);
          versions[version] = (versions[version] ?? 0) + 1;
        } catch (error) {
          failures[String(error)] = (failures[String(error)] ?? 0) + 1;
        }
        // Leaves CPU time to the cluster.
        await sleep(10);
      }
    }),
  );
  kept.destroy();
  process.stdout.write(`${JSON.stringify({ versions, failures })}\n`);
}

if (import.meta.main) await main(process.argv[2] ?? '', process.argv.slice(3));
