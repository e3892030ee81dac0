/** Runs wrk and h2load, and reads their results. A run with a failed request throws. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Host } from '../../test/e2e/lib/hosts.ts';

export interface Load {
  readonly url: string;
  readonly seconds: number;
  /** Requests in flight. */
  readonly concurrency: number;
  /** The requests go to these hosts in turn. Absent: the URL's. Only wrk can do this. */
  readonly hosts?: readonly string[];
}

export interface LoadResult {
  readonly requests: number;
  readonly perSecond: number;
  readonly p99Ms: number;
}

/** HTTP/1.1, with one connection for each request in flight. */
export async function wrk(host: Host, { url, seconds, concurrency, hosts }: Load): Promise<LoadResult> {
  const script = join(host.directory, 'wrk.lua');
  const names = (hosts ?? [new URL(url).host]).map((name) => JSON.stringify(name));
  writeFileSync(
    script,
    `local prepared, turn = {}, 0
function init()
  for i, name in ipairs({${names.join(',')}}) do prepared[i] = wrk.format(nil, nil, {Host = name}) end
end
function request() turn = turn % #prepared + 1 return prepared[turn] end
function done(all, latency)
  local e = all.errors
  print("result", all.requests, all.duration, latency:percentile(99), e.connect + e.read + e.write + e.status + e.timeout)
end`,
  );
  const output = await host.run(['wrk', '-t1', `-c${concurrency}`, `-d${seconds}s`, '-s', script, url], {
    timeoutMs: (seconds + 30) * 1_000,
  });
  const fields = /^result\t(.*)$/m.exec(output)?.[1]?.split('\t').map(Number) ?? [];
  const [requests = 0, microseconds = 0, p99 = 0, failures] = fields;
  if (failures !== 0 || requests === 0) throw new Error(`requests to ${url} failed:\n${output}`);
  return { requests, perSecond: (requests / microseconds) * 1e6, p99Ms: p99 / 1_000 };
}

const STREAMS_PER_CONNECTION = 8;

/** HTTP/2. */
export async function h2load(host: Host, { url, seconds, concurrency }: Load): Promise<LoadResult> {
  const log = join(host.directory, 'h2load.tsv');
  writeFileSync(log, '');
  const shape = [`-c${Math.ceil(concurrency / STREAMS_PER_CONNECTION)}`, `-m${STREAMS_PER_CONNECTION}`];
  const output = await host.run(['h2load', ...shape, `-D${seconds}`, `--log-file=${log}`, url], {
    timeoutMs: (seconds + 30) * 1_000,
  });
  if (!/Application protocol: h2/.test(output) || !/ 0 failed, 0 errored/.test(output))
    throw new Error(`requests to ${url} failed:\n${output}`);
  // The third column is the latency in microseconds.
  const latencies = Float64Array.from(readFileSync(log, 'utf8').trim().split('\n'), (line) =>
    Number(line.split('\t')[2]),
  ).sort();
  const p99 = latencies[Math.floor(latencies.length * 0.99)] ?? 0;
  return { requests: latencies.length, perSecond: latencies.length / seconds, p99Ms: p99 / 1_000 };
}
