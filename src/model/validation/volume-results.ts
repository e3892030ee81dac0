/** Checks what a node answers to a step, since the leader stores it and passes it to other nodes. */
import * as z from 'zod';
import type { StepName, StepProgress, Steps } from '../volumes/steps.ts';

const size = z.number().min(0);
const ages = { count: size, oldestAt: size, newestAt: size };
const snapshot = z.string().regex(/^\w[\w-]{0,63}$/);
const texts = z.array(z.string());
const kept = z.object({ keptAs: texts });
const placed = z.object({ id: z.string(), at: size, createdAt: z.string().max(64) });
const progress = z.object({ activity: z.string(), doneBytes: size, totalBytes: size.nullable() });

const results: { readonly [N in StepName]: z.ZodType<Steps[N]['result']> } = {
  capture: z.object({
    captured: z.array(
      z.object({
        snapshot,
        sizeBytes: size,
        addedBytes: size,
        createdAt: z.string().max(64),
        isPrefilled: z.literal(true).exactOptional(),
        files: z
          .object({
            ...ages,
            untracked: z.object(ages).exactOptional(),
            digest: z.string().max(64).exactOptional(),
          })
          .exactOptional(),
        labels: z.record(z.string(), z.string()),
      }),
    ),
    pausedMs: size,
    warnings: texts,
    preparedTasks: texts.exactOptional(),
    hookFailures: texts.exactOptional(),
  }),
  upload: z.object({ snapshot, warnings: texts.exactOptional() }),
  pull: z.null(),
  stage: z.null(),
  activate: z.union([
    kept.extend({ placed: z.array(placed).exactOptional() }),
    z.object({ refusal: z.string() }),
  ]),
  setAside: kept,
  keep: z.object({ keptAs: z.string().max(512) }),
  discard: z.null(),
  forget: z.null(),
  verify: z.object({
    damage: z.string(),
    intact: texts.exactOptional(),
    isRepaired: z.boolean().exactOptional(),
  }),
  measure: z.object({
    volumes: z.array(
      z.object({ name: z.string(), sizeBytes: size.nullable(), unmovable: z.string().exactOptional() }),
    ),
    freeBytes: size.nullable(),
  }),
};

/** Null if it is malformed. */
export function readStepMessage<N extends StepName>(
  step: N,
  message: unknown,
): { readonly progress: StepProgress } | { readonly result: Steps[N]['result'] } | null {
  const fields = (message ?? {}) as { readonly progress?: unknown; readonly result?: unknown };
  const update = progress.safeParse(fields.progress);
  if (update.success) return { progress: update.data };
  const result = results[step].safeParse(fields.result);
  return result.success ? { result: result.data } : null;
}
