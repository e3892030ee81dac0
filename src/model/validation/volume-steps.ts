/** The schema of the steps that the leader sends to a node. Ids and names become paths there. */
import * as z from 'zod';
import type { Result } from '../../base/result.ts';
import { captureModes } from '../volumes/policy.ts';
import type { StepName, StepRequest, Steps } from '../volumes/steps.ts';
import { SAFE_VOLUME_NAME } from '../workload/volumes.ts';
import { integer, list, nonEmptyText, number, parse, record, text } from './schema.ts';

const name = z.string().max(255).regex(SAFE_VOLUME_NAME, 'is not a valid name');
const snapshot = z.string().regex(/^\w[\w-]*$/, 'is not the id of a snapshot');
const snapshots = list(snapshot);
const hostPath = z.string().startsWith('/');
const volume = z.object({
  id: name,
  name,
  runtime: z.enum(['docker', 'process']),
  labels: record(text),
  epoch: integer(0),
  targets: list(nonEmptyText).exactOptional(),
  path: hostPath.exactOptional(),
  isFile: z.literal(true).exactOptional(),
});
const remote = z.object({
  url: nonEmptyText,
  path: nonEmptyText,
  password: nonEmptyText,
  credentials: record(text),
});
const destination = remote.extend({ mayCreate: z.boolean() });
const item = z.object({
  volume,
  key: nonEmptyText,
  remote: destination.exactOptional(),
  keep: snapshots,
  exclude: list(nonEmptyText).exactOptional(),
});
const stage = z.object({
  volume,
  source: z.union([remote, z.object({ key: nonEmptyText })]),
  snapshot,
  sizeBytes: number(0),
});
const atTarget = z.object({ volume, remote, snapshots, isWriter: z.boolean() });

const schemas: { readonly [N in StepName]: z.ZodType<Steps[N]['params']> } = {
  capture: z.object({
    items: list(item),
    capture: z.object({ mode: z.enum(captureModes), maxPauseMs: number(0) }),
    runsHooks: z.boolean(),
    moment: z.object({ mayClone: z.boolean() }).exactOptional(),
  }),
  upload: z.object({ item: item.extend({ remote: destination }), snapshot }),
  pull: z.object({
    volume,
    from: z.object({ nodeId: name, hostname: text, address: text }),
    snapshot,
    keep: snapshots,
    isUrgent: z.boolean().exactOptional(),
  }),
  stage,
  keep: stage,
  activate: z.object({ items: list(z.object({ volume, snapshot })) }),
  setAside: z.object({ volume }),
  discard: z.object({ volume, keepsRepository: z.boolean() }),
  forget: atTarget,
  verify: atTarget.extend({
    reading: z
      .union([z.enum(['none', 'all']), z.object({ part: integer(1), parts: integer(1) })])
      .exactOptional(),
  }),
  measure: z.object({
    names: list(text).transform((names) => names.filter((one) => name.safeParse(one).success)),
    withinMs: number(0),
    paths: record(hostPath).exactOptional(),
  }),
};

const envelope = z.object({ step: z.enum(Object.keys(schemas) as StepName[]), params: z.unknown() });

export function readStepRequest(value: unknown): Result<StepRequest> {
  const outer = parse(envelope, value);
  if (!outer.ok) return outer;
  const params = parse<unknown>(schemas[outer.value.step], outer.value.params);
  return params.ok ? { ok: true, value: { ...outer.value, params: params.value } as StepRequest } : params;
}
