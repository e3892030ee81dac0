/**
 * An HTTP API client in a separate process, so that its cost is not counted as the server's. Uses persistent
 * connections and prints the median latency in milliseconds and the requests per second.
 *
 * `node bench/lib/request.ts SOCKET PATH TIMES LANES`
 */
import { once } from 'node:events';
import { Agent, get } from 'node:http';
import { spreadOf } from './results.ts';

const [, , socketPath = '', path = '', times = '1', lanes = '1'] = process.argv;
const agent = new Agent({ keepAlive: true });
const took: number[] = [];
let asked = 0;

async function lane(): Promise<void> {
  while (asked < Number(times)) {
    asked += 1;
    const from = performance.now();
    const [answer] = (await once(get({ socketPath, path, agent }), 'response')) as [
      NodeJS.ReadableStream & { readonly statusCode: number },
    ];
    if (answer.statusCode !== 200) throw new Error(`${path} was answered with ${answer.statusCode}`);
    answer.resume();
    await once(answer, 'end');
    took.push(performance.now() - from);
  }
}

const began = performance.now();
await Promise.all(Array.from({ length: Number(lanes) }, lane));
const perSecond = took.length / ((performance.now() - began) / 1_000);
process.stdout.write(JSON.stringify({ middleMs: spreadOf(took).median, perSecond }));
agent.destroy();
