/** The schema of a project's directories, and of the copies of its files. */
import * as z from 'zod';
import { cleanPath } from '../../access/grant.ts';
import { DATA_NAME_MAX, type Directory, type Home, isOfSystem } from '../../volumes/directories.ts';
import { SAFE_VOLUME_NAME } from '../../workload/volumes.ts';
import { nonEmptyText, object, text, list } from '../schema.ts';
import type { CopyPart, FileCopy } from '../../volumes/home.ts';
import type { SecretId } from '../../ids.ts';

const homeSchema = object<Home>({ nodeId: nonEmptyText, hostname: text, engineId: text });

export const directorySchema = object<Directory>({
  name: z.string().max(DATA_NAME_MAX).regex(SAFE_VOLUME_NAME, 'is not a valid name'),
  path: z
    .string()
    .refine((path) => path.startsWith('/') && path === cleanPath(path), 'must be a clean, absolute path')
    .refine((path) => !isOfSystem(path), 'belongs to the system'),
  home: homeSchema,
  isFile: z.literal(true).optional(),
});

export const copySchema = object<FileCopy>({
  source: nonEmptyText,
  target: nonEmptyText,
  home: homeSchema,
  parts: list(object<CopyPart>({ id: text.transform((id) => id as SecretId), name: nonEmptyText })).refine(
    (parts) => parts.length > 0,
    'must not be empty',
  ),
});
