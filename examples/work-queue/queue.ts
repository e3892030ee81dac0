/**
 * A framework that counts the primes below a number, with one task for each range of numbers.
 *
 * It stores a result before it acknowledges the task's end, so it can be killed at any moment and started again.
 */
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { Framework, isTerminal, type Launch, type LaunchStatus, type Offer } from 'swarmd';

const { values: flags, positionals: hosts } = parseArgs({
  allowPositionals: true,
  options: {
    name: { type: 'string', default: 'primes' },
    ranges: { type: 'string', default: '10' },
    parallel: { type: 'string', default: '4' },
    state: { type: 'string', default: 'primes.json' },
  },
});
const RANGE = 10_000;
const NEEDS = { nanoCpus: 250_000_000, memoryBytes: 64 * 2 ** 20 };
const FAILURES_MAX = 5;
const COUNT = 'echo "primes: $(seq "$1" "$2" | factor | grep -c "^[0-9]*: [0-9]*$")"';

const names = Array.from({ length: Number(flags.ranges) }, (_, i) => `range-${i}`);
const stored = existsSync(flags.state) ? readFileSync(flags.state, 'utf8') : '{}';
const results = JSON.parse(stored) as Record<string, number>;
const unfinished = (): string[] => names.filter((name) => results[name] === undefined);
/** Tasks that run, or may run for all we know. */
let active = new Set<string>();
const failures = new Map<string, number>();

const framework = new Framework({
  hosts,
  token: process.env['SWARMD_TOKEN'],
  name: flags.name,
  failoverTimeoutMs: 3_600_000,
  onRetry: (error) => console.error(`reconnecting: ${error.message}`),
});

function launchOf(name: string): Launch {
  const first = names.indexOf(name) * RANGE;
  const command = ['sh', '-c', COUNT, 'count', `${first}`, `${first + RANGE - 1}`];
  const resources = { reservations: NEEDS, limits: NEEDS };
  return { name, task: { runtime: 'process', container: { command }, resources } };
}

async function onOffer({ id, resources, runtimes }: Offer): Promise<void> {
  const fit = Math.min(resources.nanoCpus / NEEDS.nanoCpus, resources.memoryBytes / NEEDS.memoryBytes);
  const room = runtimes.includes('process') ? Math.min(fit, Number(flags.parallel) - active.size) : 0;
  const waiting = unfinished().filter((name) => !active.has(name));
  const chosen = waiting.slice(0, Math.max(0, Math.floor(room)));
  for (const name of chosen) active.add(name);
  await (chosen.length > 0 ? framework.accept([id], chosen.map(launchOf)) : framework.decline([id]));
}

/** Stores the number that a task printed. If its node is gone, so is its log, and the range is counted again. */
async function storeResult(name: string): Promise<void> {
  let log = '';
  try {
    const params = { ref: `${flags.name}_${name}`, follow: false, tail: null, sinceMs: null };
    for await (const batch of framework.api.serviceLogs(params, { signal: AbortSignal.timeout(10_000) }))
      if (batch.kind === 'lines') log += batch.records.map(({ line }) => `${line}\n`).join('');
  } catch (error) {
    console.error(`${name}: ${String(error)}`);
  }
  const count = /^primes: (\d+)$/m.exec(log)?.[1];
  if (count === undefined) return;
  results[name] = Number(count);
  writeFileSync(`${flags.state}.new`, JSON.stringify(results), { flush: true });
  renameSync(`${flags.state}.new`, flags.state);
  console.log(`${name}: ${count}`);
}

async function onStatus({ name, state, reason, message, uuid }: LaunchStatus): Promise<void> {
  // An earlier launch of this range arrived after all: ask what became of it.
  if (reason === 'duplicate-name') {
    await framework.reconcile([name]);
    return;
  }
  if (state === 'finished' && results[name] === undefined) await storeResult(name);
  if (state === 'failed') failures.set(name, (failures.get(name) ?? 0) + 1);
  if (state === 'error' || failures.get(name) === FAILURES_MAX) throw new Error(`${name}: ${message}`);
  if (uuid !== undefined) await framework.acknowledge(uuid);
  // There is room for another task, so offers that we declined are of use again.
  if (isTerminal(state) && active.delete(name)) await framework.revive();
}

for await (const event of framework.events()) {
  if (event.kind === 'subscribed') {
    // Launches may have been lost with the last stream. Those that the cluster does not know come back as `lost`.
    active = new Set(unfinished());
    if (active.size > 0) await framework.reconcile([...active]);
  }
  if (event.kind === 'offers') for (const offer of event.offers) await onOffer(offer);
  if (event.kind === 'status') await onStatus(event.status);
  if (unfinished().length === 0) await framework.teardown();
}
const total = names.reduce((sum, name) => sum + (results[name] ?? 0), 0);
console.log(`${total} primes below ${names.length * RANGE}`);
