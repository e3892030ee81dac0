/** The schema of the counters that a router node reports. */
import { z } from 'zod';
import { LATENCY_BOUNDS_MS, type ServiceTraffic } from '../../routes/traffic.ts';

const amount = z.number().min(0).max(Number.MAX_SAFE_INTEGER);
const responses = z.object({
  requests: amount,
  errors: amount,
  latency: z.array(amount).length(LATENCY_BOUNDS_MS.length + 1),
});
const serviceTraffic = z.object({
  serviceId: z.string().max(64),
  epoch: z.string().max(64),
  ageMs: amount,
  requests: amount,
  busyMs: amount,
  idleMs: amount,
  stable: responses,
  canary: responses,
});

/** The answer to a request for the counters of `count` services; null if it is malformed. */
export function parseTraffic(answer: unknown, count: number): readonly ServiceTraffic[] | null {
  if (!Array.isArray(answer) || answer.length > count) return null;
  const parsed = answer.map((one) => serviceTraffic.safeParse(one).data as ServiceTraffic | undefined);
  return parsed.every((one) => one !== undefined) ? parsed : null;
}
