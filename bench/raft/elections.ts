/**
 * Measures spurious elections in a healthy cluster: three members on loopback under a fixed write rate, with their
 * terms sampled every second. Prints each election and the total.
 *
 * `npm run bench -- elections [--minutes 60] [--rate 200] [--tick 50] [--ticks 5]`. Asserts nothing.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { SwarmdGroup } from './group.ts';
import { fixedRate } from './load.ts';
import type { Target } from './settings.ts';

const { values: flags } = parseArgs({
  options: {
    minutes: { type: 'string', default: '60' },
    rate: { type: 'string', default: '200' },
    tick: { type: 'string', default: '50' },
    ticks: { type: 'string', default: '5' },
  },
});
const minutes = Number(flags.minutes);
const rate = Number(flags.rate);

const directory = await mkdtemp(join(tmpdir(), 'swarmd-elections-'));
const group = await SwarmdGroup.start({
  name: '',
  directory,
  firstPort: 26_100,
  tickMs: Number(flags.tick),
  electionTicks: Number(flags.ticks),
});
try {
  let leader = await group.leader();
  const { term: first } = await group.status(leader);
  let term = first;
  const targets = await Promise.all([0, 1, 2].map((member) => group.target(member, 1)));
  const stop = new AbortController();
  const watching = (async () => {
    while (!stop.signal.aborted) {
      await delay(1000);
      const status = await group.status(leader).catch(() => null);
      if (status === null || status.term === term) continue;
      console.log(
        `${new Date().toISOString()} term ${status.term} (was ${term}), member ${status.leaderId} leads`,
      );
      term = status.term;
      leader = await group.leader();
    }
  })();
  const put = (n: number): Promise<void> => (targets[leader] as Target).put(`key-${n % 10_000}`);
  const results = await fixedRate(rate, minutes * 60, put);
  stop.abort();
  await watching;
  for (const target of targets) await target.close();
  console.log(
    `${minutes} min at ${rate} writes/s, tick ${flags.tick} ms, election timeout ${flags.ticks}-${2 * Number(flags.ticks)} ticks: ` +
      `${term - first} elections; p50 ${results.p50Ms.toFixed(2)} ms, p99 ${results.p99Ms.toFixed(2)} ms, ${results.errors} errors`,
  );
} finally {
  await group.stop();
  await rm(directory, { recursive: true, force: true });
}
