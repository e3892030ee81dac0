/** Schemas of what nodes receive and store about kept logs. Members that a newer version adds are dropped. */
import * as z from 'zod';
import { SwarmdError } from '../../base/errors.ts';
import type { TaskId } from '../ids.ts';
import { LOG_SEARCH_LENGTH_MAX } from '../log-filter.ts';
import type { LogOwner, LogPolicy } from '../logs/retention.ts';
import type { LogSearch } from '../logs/search.ts';
import { parse } from './schema.ts';

const optionalText = z.string().exactOptional();
const deletions = z.array(z.object({ stack: z.string(), service: optionalText, at: z.number() }));
const owner = z.object({
  serviceId: z.string(),
  serviceName: z.string(),
  stack: z.string(),
  origin: optionalText,
});

export const logPolicySchema: z.ZodType<LogPolicy> = z.object({
  maxAgeMs: z.number().min(0),
  maxBytes: z.number().min(0),
  deletions,
});

const logSearch: z.ZodType<LogSearch> = z.object({
  tasks: z.array(
    owner.extend({
      taskId: z.string() as z.ZodType<string> as z.ZodType<TaskId>,
      containerId: z.string(),
      slot: z.number(),
      createdAt: z.number(),
      revision: z.number().exactOptional(),
      secretIds: z.array(z.string()).nullable(),
    }),
  ),
  owners: z.array(z.object({ serviceId: optionalText, stack: optionalText, name: optionalText })),
  stacks: z.array(z.string()).nullable(),
  tenures: z.array(z.object({ pattern: z.string(), at: z.number() })).nullable(),
  deletions,
  tail: z.int().min(0).nullable(),
  sinceMs: z.number().nullable(),
  untilMs: z.number().exactOptional(),
  contains: z.string().max(LOG_SEARCH_LENGTH_MAX).exactOptional(),
  streams: z.array(z.enum(['stdout', 'stderr'])).exactOptional(),
  container: optionalText,
  details: z.boolean().exactOptional(),
});

interface LogStoreState {
  readonly clusterId: string;
  readonly policy: LogPolicy | null;
  readonly completeFromMs: number;
  readonly losses: readonly { readonly owner: LogOwner; readonly untilMs: number }[];
}

const logStoreState: z.ZodType<LogStoreState> = z.object({
  clusterId: z.string(),
  policy: logPolicySchema.nullable(),
  completeFromMs: z.number(),
  losses: z.array(z.object({ owner, untilMs: z.number() })),
});

function required<T>(schema: z.ZodType<T>, value: unknown): T {
  const result = parse(schema, value);
  if (result.ok) return result.value;
  throw new SwarmdError('INVALID_ARGUMENT', result.reason);
}

/** Parses the request of a `worker.search-logs` stream. Throws INVALID_ARGUMENT. */
export function readLogSearch(value: unknown): LogSearch {
  return required(logSearch, value);
}

/** Parses `kept-logs/state.json`. Throws INVALID_ARGUMENT. */
export function readLogStoreState(value: unknown): LogStoreState {
  return required(logStoreState, value);
}
