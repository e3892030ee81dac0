/** The schemas of a bundle's entries, and of a volume's record of those that it was given. */
import * as z from 'zod';
import { tryParseJson } from '../../base/json.ts';
import { type BundleEntry, SENT_FILES_MAX } from '../stack/bundle.ts';
import { isPathBelow } from './workload/volumes.ts';

const name = z
  .string()
  .max(4_096)
  .refine((path) => path === '' || isPathBelow(path));

const bundleEntrySchema: z.ZodType<BundleEntry> = z.object({
  name,
  type: z.enum(['file', 'directory', 'symlink']),
  data: z.string(),
  mode: z.int().min(0).max(0o777),
  uid: z.uint32(),
  gid: z.uint32(),
  isSeed: z.boolean(),
});

/** The entries of a decompressed bundle, each parsed when it is needed. Throws if it is invalid. */
export function* bundleEntries(text: string): Generator<BundleEntry> {
  const lines = text.split('\n', 2 * SENT_FILES_MAX);
  if (lines.pop() !== '') throw new Error('it is incomplete or has too many files');
  for (const line of lines) yield bundleEntrySchema.parse(tryParseJson(line));
}

export interface SentFile {
  readonly digest: string;
  readonly mode: number;
}

export const sentFilesSchema: z.ZodType<[string, SentFile][]> = z.array(
  z.tuple([name, z.object({ digest: z.string(), mode: z.int() })]),
);

export const writersSchema: z.ZodType<[string, string[]][]> = z.array(
  z.tuple([z.string(), z.array(z.string())]),
);
