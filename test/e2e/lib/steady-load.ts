/**
 * Load generators of several kinds. On SIGTERM the program prints the outcomes as JSON and exits.
 *
 * Arguments: `new=URL` (a connection per request), `kept=URL` (one persistent connection), `name=NAME` (an SRV lookup
 * and a connection per request). With PAUSE_MS in the environment, each client pauses between requests.
 */
import { promises as dns } from 'node:dns';
import { Agent, get } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';

interface Outcome {
  answered: number;
  connections: number;
  readonly failures: Record<string, number>;
}

const pauseMs = Number(process.env['PAUSE_MS'] ?? 0);
let stopping = false;
const outcomes: Record<string, Outcome> = {};

function ask(url: string, agent: Agent | false, outcome: Outcome): Promise<void> {
  return new Promise((resolve, reject) => {
    const request = get(url, { agent, timeout: 20_000 }, (response) => {
      response.on('error', reject);
      response.on('end', () =>
        response.statusCode === 200 ? resolve() : reject(new Error(`${response.statusCode}`)),
      );
      response.resume();
    });
    request.on('timeout', () => request.destroy(new Error('no answer in time')));
    request.on('socket', () => {
      if (!request.reusedSocket) outcome.connections++;
    });
    request.on('error', reject);
  });
}

/** The URL of a task of the service, as DNS gives it now. */
async function locate(resolver: dns.Resolver, name: string): Promise<string> {
  const [record] = await resolver.resolveSrv(name);
  if (record === undefined) throw new Error(`${name} has no task`);
  const [address] = await resolver.resolve4(record.name);
  return `http://${address}:${record.port}/`;
}

async function client(way: string, target: string): Promise<void> {
  const outcome = (outcomes[`${way} ${target}`] ??= { answered: 0, connections: 0, failures: {} });
  const agent = way === 'kept' && new Agent({ keepAlive: true, maxSockets: 1 });
  const resolver = new dns.Resolver({ timeout: 5_000, tries: 3 });
  while (!stopping) {
    try {
      await ask(way === 'name' ? await locate(resolver, target) : target, agent, outcome);
      outcome.answered++;
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error);
      outcome.failures[reason] = (outcome.failures[reason] ?? 0) + 1;
    }
    if (pauseMs > 0) await pause(pauseMs);
  }
  if (agent !== false) agent.destroy();
}

process.on('SIGTERM', () => {
  stopping = true;
});
await Promise.all(
  process.argv.slice(2).map((argument) => {
    const cut = argument.indexOf('=');
    return client(argument.slice(0, cut), argument.slice(cut + 1));
  }),
);
process.stdout.write(`${JSON.stringify(outcomes)}\n`);
