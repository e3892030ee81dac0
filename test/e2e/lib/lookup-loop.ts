/**
 * `node lookup-loop.ts NAME...`, in a container's network namespace: looks the names up at the engine's resolver, one after
 * another and without retries. Prints `ready`, and on SIGTERM a {@link LookupReport} as JSON.
 */
import { Resolver } from 'node:dns/promises';
import { setTimeout } from 'node:timers/promises';

export interface LookupReport {
  readonly lookups: number;
  /** Lookups that failed, or whose answer differed from the first. */
  readonly failures: readonly string[];
  readonly slowestMs: number;
}

const LOOKUPS_MAX = 200_000;
const PAUSE_MS = 5;

const names = process.argv.slice(2);
const resolver = new Resolver({ tries: 1, timeout: 4_000 });
resolver.setServers(['127.0.0.11']);
const lookUp = async (name: string): Promise<string> => (await resolver.resolve4(name)).toSorted().join();
const expected = await Promise.all(names.map(lookUp));
const stop = new AbortController();
process.once('SIGTERM', () => stop.abort());
process.stdout.write('ready\n');

const report = { lookups: 0, failures: [] as string[], slowestMs: 0 };
while (!stop.signal.aborted && report.lookups < LOOKUPS_MAX) {
  for (const [index, name] of names.entries()) {
    const startedMs = performance.now();
    const answer = await lookUp(name).catch(String);
    report.lookups++;
    report.slowestMs = Math.max(report.slowestMs, performance.now() - startedMs);
    if (answer !== expected[index]) report.failures.push(`${new Date().toISOString()} ${name}: ${answer}`);
  }
  await setTimeout(PAUSE_MS);
}
process.stdout.write(`${JSON.stringify(report satisfies LookupReport)}\n`);
