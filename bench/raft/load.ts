/** Results of a load: N callers with one request in flight each (closed loop), or N requests per second (open loop). */
export interface LoadResults {
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly errors: number;
  /** The CPU that this process, the client, used meanwhile, in percent of one core. */
  readonly clientCpuPercent: number;
}

/** Runs `request` from `clients` callers for `seconds` after a warm-up of a fifth of it. */
export async function closedLoop(
  clients: number,
  seconds: number,
  request: (n: number) => Promise<void>,
): Promise<LoadResults> {
  const latencies: number[] = [];
  let errors = 0;
  let n = 0;
  const begin = performance.now();
  const clientCpu = cpuMeter();
  const warmUntil = begin + seconds * 200;
  const until = warmUntil + seconds * 1000;
  await Promise.all(
    Array.from({ length: clients }, async () => {
      for (let now = performance.now(); now < until;) {
        const from = now;
        try {
          await request(n++);
        } catch {
          errors += 1;
        }
        now = performance.now();
        if (from >= warmUntil) latencies.push(now - from);
      }
    }),
  );
  return { ...metricsOf(latencies, seconds, errors), clientCpuPercent: clientCpu() };
}

/** Interval in milliseconds at which due requests are sent. */
const SLICE_MS = 2;

/**
 * Sends `perSecond` requests per second for `seconds`, regardless of response times. Latency is measured from when the
 * request was due, so a stall shows in every request it delayed.
 */
export async function fixedRate(
  perSecond: number,
  seconds: number,
  request: (n: number) => Promise<void>,
): Promise<LoadResults> {
  const latencies: number[] = [];
  let errors = 0;
  const open = new Set<Promise<void>>();
  const begin = performance.now();
  const clientCpu = cpuMeter();
  const total = perSecond * seconds;
  for (let n = 0; n < total;) {
    const due = Math.min(total, Math.floor(((performance.now() - begin) / 1000) * perSecond));
    for (; n < due; n++) {
      const dueAt = begin + (n / perSecond) * 1000;
      const sent: Promise<void> = request(n)
        .then(
          () => void latencies.push(performance.now() - dueAt),
          () => errors++,
        )
        .finally(() => open.delete(sent));
      open.add(sent);
    }
    await new Promise((resolve) => setTimeout(resolve, SLICE_MS));
  }
  await Promise.all(open);
  return { ...metricsOf(latencies, seconds, errors), clientCpuPercent: clientCpu() };
}

/** Returns a function that gives this process's CPU since now, in percent of one core. */
function cpuMeter(): () => number {
  const before = process.cpuUsage();
  const begin = performance.now();
  return () => {
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 10 / (performance.now() - begin);
  };
}

function metricsOf(
  latencies: number[],
  seconds: number,
  errors: number,
): Omit<LoadResults, 'clientCpuPercent'> {
  latencies.sort((a, b) => a - b);
  const at = (share: number): number =>
    latencies[Math.min(latencies.length - 1, Math.floor(latencies.length * share))] ?? 0;
  return { perSecond: latencies.length / seconds, p50Ms: at(0.5), p99Ms: at(0.99), errors };
}
