/** The schemas of the calls about traffic between the leader and routers. */
import { z } from 'zod';
import { SwarmdError } from '../../../base/errors.ts';
import type { ServiceId } from '../../ids.ts';
import { LATENCY_BOUNDS_MS, type ServiceTraffic, TRAFFIC_BATCH_SIZE } from '../../routes/traffic.ts';

const amount = z.number().min(0).max(Number.MAX_SAFE_INTEGER);
const responses = z.object({
  requests: amount,
  errors: amount,
  latency: z.array(amount).max(LATENCY_BOUNDS_MS.length + 1),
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

const serviceIds = z.array(z.string().max(64)).max(TRAFFIC_BATCH_SIZE);

export function parseServiceIds(value: unknown): readonly ServiceId[] {
  const { data } = serviceIds.safeParse(value);
  if (data !== undefined) return data as ServiceId[];
  throw new SwarmdError('INVALID_ARGUMENT', `expected a list of at most ${TRAFFIC_BATCH_SIZE} service ids`);
}

/** The answer to a request for the counters of `count` services; null if it is malformed. */
export function parseTraffic(answer: unknown, count: number): readonly ServiceTraffic[] | null {
  if (!Array.isArray(answer) || answer.length > count) return null;
  const parsed = answer.map((one) => serviceTraffic.safeParse(one).data as ServiceTraffic | undefined);
  return parsed.every((one) => one !== undefined) ? parsed : null;
}
