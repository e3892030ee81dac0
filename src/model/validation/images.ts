/** Validates what nodes send about cluster images. Each parser throws INVALID_ARGUMENT. */
import * as z from 'zod';
import { SwarmdError } from '../../base/errors.ts';
import { imageReferenceProblem } from '../image-reference.ts';
import type { ImageRegistration, ImageReport, LocateRequest, PushedBuild } from '../images/messages.ts';
import { isDigest } from '../images/reference.ts';

const digest = z.string().refine(isDigest);
const word = z.string().max(64);
const name = z.string().refine((text) => imageReferenceProblem(text) === null);

export const pushedBuild = z.object({
  stack: z.string().min(1).max(255),
  name,
  deploys: z.boolean(),
  isOneOff: z.boolean().optional(),
  inputs: word.optional(),
  isFresh: z.boolean().optional(),
});

function parser<T>(what: string, schema: z.ZodType): (value: unknown) => T {
  return (value) => {
    const result = schema.safeParse(value);
    if (result.success) return result.data as T;
    throw new SwarmdError('INVALID_ARGUMENT', `invalid ${what}`);
  };
}

export const parseRegistration = parser<ImageRegistration>(
  'image registration',
  z.object({
    digest,
    name,
    platform: z.object({ os: word, architecture: word }),
    sizeBytes: z.int().nonnegative(),
  }),
);

export const parsePushedBuild = parser<{ readonly build?: PushedBuild }>(
  'build',
  z.object({ build: pushedBuild.optional() }),
);

export const parseReport = parser<ImageReport>(
  'image report',
  z.object({ whole: z.array(digest), partial: z.array(digest) }),
);

export const parseLocateRequest = parser<LocateRequest>(
  'request for an image',
  z.object({ digest, reader: word.optional() }),
);
