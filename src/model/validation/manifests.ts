/** Parses the manifests of a deployment. The translator judges what their documents say. */
import * as z from 'zod';
import { isObject } from '../../base/is-object.ts';
import { isDeeperThan } from '../kubernetes/document.ts';
import type { Platform } from '../objects.ts';
import { STACK_OBJECTS_MAX } from '../stack/limits.ts';
import type { GivenDocument, Lines, StackManifests, WorkloadChoice } from '../stack/manifests.ts';
import { integer, list, object, parse, type Parsed, record, text } from './schema.ts';

/** Documents are read by recursion. The YAML parser allows as many levels. */
const DEPTH_MAX = 500;

function isLines(value: unknown, depth: number): boolean {
  if (!isObject(value)) return Number.isSafeInteger(value);
  const { line, valueLine = 0, members = {}, replacesLine = 0, tag = '' } = value;
  return (
    depth >= 0 &&
    [line, valueLine, replacesLine].every(Number.isSafeInteger) &&
    typeof tag === 'string' &&
    isObject(members) &&
    Object.values(members).every((member) => isLines(member, depth - 1))
  );
}

const manifestsSchema = object<StackManifests>({
  documents: z
    .array(
      object<GivenDocument>({
        document: z.custom(
          (value) => isObject(value) && !isDeeperThan(value, DEPTH_MAX),
          `must be an object of up to ${DEPTH_MAX} levels`,
        ),
        file: text.default('manifests'),
        lines: z.custom<Lines>((value) => isLines(value, DEPTH_MAX), 'must be line numbers').default(1),
        isFromChart: z.boolean().optional(),
      }),
    )
    .min(1, 'must not be empty')
    .max(STACK_OBJECTS_MAX, `must be ${STACK_OBJECTS_MAX} or fewer`),
  workloads: list(
    object<WorkloadChoice>({
      kind: text,
      namespace: text,
      name: text,
      images: record(text).optional(),
      platforms: list(object<Platform>({ os: text, architecture: text })).optional(),
      replicas: integer(0).optional(),
      isSkipped: z.boolean().optional(),
    }),
  ).optional(),
  changeSecrets: list(text).optional(),
});

export function parseManifests(value: unknown): Parsed<StackManifests> {
  return parse(manifestsSchema, value);
}
