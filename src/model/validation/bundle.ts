/** The schemas of a bundle's entries, and of a volume's record of those that it was given. */
import * as z from 'zod';
import type { BundleEntry } from '../stack/bundle.ts';
import { isPathBelow } from './workload/volumes.ts';

const name = z
  .string()
  .max(4_096)
  .refine((path) => path === '' || isPathBelow(path));

export const bundleEntrySchema: z.ZodType<BundleEntry> = z.object({
  name,
  type: z.enum(['file', 'directory', 'symlink']),
  data: z.string(),
  mode: z.int().min(0).max(0o777),
  uid: z.uint32(),
  gid: z.uint32(),
  isSeed: z.boolean(),
});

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
