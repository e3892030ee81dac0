/** Parses and validates the source that a stack follows. */
import * as z from 'zod';
import { POLL_INTERVAL_MS_MAX, POLL_INTERVAL_MS_MIN } from '../follow/auto-update.ts';
import { isRefName, isRepositoryPath, isTagOrPattern, parseGitUrl } from '../follow/git-names.ts';
import { SOURCE_INTERVAL_MS, type ProjectSettings, type SourceSpec } from '../follow/source.ts';
import { resolveModes } from '../image-origin.ts';
import { list, number, object, parse, type Parsed, type Problems, resultOf, text } from './schema.ts';

const paths = list(text.refine(isRepositoryPath, "must be a file's path from the repository's root")).default(
  [],
);

export const sourceSpecSchema = object<SourceSpec>({
  url: text,
  branch: text.refine((name) => name === '' || isRefName(name), 'is not a valid name in git').default(''),
  tag: text
    .refine(
      (name) => name === '' || isTagOrPattern(name),
      'is not a valid name in git, or a pattern such as v*',
    )
    .default(''),
  allowForcePush: z.boolean().optional(),
  composeFiles: paths,
  envFiles: paths,
  profiles: list(text).default([]),
  intervalMs: number(POLL_INTERVAL_MS_MIN, POLL_INTERVAL_MS_MAX).default(SOURCE_INTERVAL_MS),
  credentials: text.default(''),
  prune: z.boolean().default(false),
  strict: z.boolean().default(false),
  resolveImage: z.enum(resolveModes).default('always'),
  atomicTimeoutMs: number(1).optional(),
  project: object<ProjectSettings>({
    backup: z.boolean().default(false),
    traefikLabels: z.boolean().default(false),
    monitorMs: number(0).optional(),
    services: list(text).optional(),
    acceptChanges: z.boolean().optional(),
  }).optional(),
});

export function parseSourceSpec(value: unknown): Parsed<SourceSpec> {
  const spec = parse(sourceSpecSchema, value);
  if (!spec.ok) return spec;
  const { branch, tag, credentials } = spec.value;
  const url = parseGitUrl(spec.value.url);
  const problems: Problems = url.ok ? [] : [`url: ${url.reason}`];
  if (branch !== '' && tag !== '') problems.push('tag: follow a branch or a tag, not both');
  if (url.ok && url.value.protocol === 'ssh' && credentials === '')
    problems.push("credentials: ssh needs a secret with a private key and the server's lines of known_hosts");
  return resultOf(spec.value, problems);
}
