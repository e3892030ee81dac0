/**
 * What one changed endpoint costs a node, step by step, with 100, 1,000 and 10,000 known endpoints.
 *
 * `npm run bench -- endpoint-cost [--changes 200]`. Needs only Node. The store writes to a real disk; the
 * kernel's own work is not measured (test/support/kernel/loaded-node.ts).
 */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { silentLogger } from '../../src/base/log.ts';
import { WorkerStore } from '../../src/worker/store.ts';
import { LoadedNode } from '../../test/support/kernel/loaded-node.ts';
import { printHeading, printTable } from '../lib/results.ts';

const { values } = parseArgs({ options: { changes: { type: 'string', default: '200' } } });
const changes = Number(values.changes);
const SIZES = [100, 1_000, 10_000];
const WARM_UP = 10;

const writtenBytes = (): number => Number(/wchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))?.[1]);

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000;
}

/** The means for one change, by row. */
async function measure(endpoints: number): Promise<Map<string, string>> {
  const dataDir = mkdtempSync(join(tmpdir(), 'swarmd-bench-'));
  const store = new WorkerStore(dataDir, silentLogger);
  await store.load();
  const node = new LoadedNode(endpoints);
  const write = (): Promise<void> => {
    store.putRouting(node.routing);
    return store.flush();
  };
  const steps = Object.entries({ ...node.steps, store: write });
  for (let change = 0; change < WARM_UP; change++) for (const [, step] of steps) await step();
  const before = { ...node.sent, written: writtenBytes() };
  const usedMs = new Map<string, number>();
  for (let change = 0; change < changes; change++) {
    for (const [name, step] of steps) {
      const startMs = cpuMs();
      await step();
      usedMs.set(name, (usedMs.get(name) ?? 0) + cpuMs() - startMs);
    }
  }
  const bytes = (total: number): string => `${Math.round(total / changes).toLocaleString('en')} B`;
  const rows = new Map([
    ...Array.from(usedMs, ([name, ms]) => [name, `${(ms / changes).toFixed(2)} ms`] as const),
    ['written to disk', bytes(writtenBytes() - before.written)],
    ['sent to the data plane', bytes(node.sent.planeBytes - before.planeBytes)],
    ['sent to nft', bytes(node.sent.nftBytes - before.nftBytes)],
  ]);
  await node.close();
  rmSync(dataDir, { recursive: true });
  return rows;
}

printHeading('one changed endpoint on a node: CPU time and bytes');
// The first round is for the compiler.
await measure(100);
const columns: Map<string, string>[] = [];
for (const size of SIZES) columns.push(await measure(size));
printTable([
  ['known endpoints', ...SIZES.map((size) => size.toLocaleString('en'))],
  ...Array.from(columns[0]?.keys() ?? [], (name) => [
    name,
    ...columns.map((column) => column.get(name) ?? ''),
  ]),
]);
