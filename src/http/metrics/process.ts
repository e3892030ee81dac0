/** The resource usage of the daemon's own process, computed at scrape time. */
import { readdir } from 'node:fs/promises';
import type { MetricValues } from '../../model/metrics.ts';
import { openFilesMax } from '../../system/open-files.ts';
import { version } from '../../system/program.ts';

const STARTED_S = Math.round((Date.now() / 1_000 - process.uptime()) * 1_000) / 1_000;

/** The file descriptor metrics need Linux's /proc, and are omitted without it. */
export async function processMetrics(): Promise<MetricValues> {
  const { user, system } = process.cpuUsage();
  const { rss, heapTotal, heapUsed } = process.memoryUsage();
  const files = await readdir('/proc/self/fd').catch(() => null);
  const filesMax = openFilesMax();
  return {
    swarmd_build_info: [[1, version]],
    swarmd_event_loop_busy_seconds_total: performance.eventLoopUtilization().active / 1_000,
    nodejs_heap_size_total_bytes: heapTotal,
    nodejs_heap_size_used_bytes: heapUsed,
    process_cpu_seconds_total: (user + system) / 1e6,
    process_resident_memory_bytes: rss,
    process_start_time_seconds: STARTED_S,
    ...(files === null ? {} : { process_open_fds: files.length }),
    ...(filesMax === Infinity ? {} : { process_max_fds: filesMax }),
  };
}
