/** Schemas of the audit log's API method, and of the entries that daemons deliver. */
import * as z from 'zod';
import { roles } from '../access/caller.ts';
import { AUDIT_PAGE_MAX, AUDIT_WAIT_MS_MAX } from '../audit/api.ts';
import { AUDIT_NAME_MAX, AUDIT_TEXT_MAX, auditKinds, DELIVERY_ENTRIES_MAX } from '../audit/record.ts';

const optionalText = (about: string): z.ZodOptional<z.ZodString> => z.string().describe(about).optional();
const optionalNumber = (about: string): z.ZodOptional<z.ZodNumber> => z.number().describe(about).optional();

export const auditShapes = {
  'audit.list': {
    summary: 'Returns a page of the audit log, oldest record first.',
    parameters: {
      sinceMs: optionalNumber('Only records from this time on, in milliseconds since 1970.'),
      untilMs: optionalNumber('Only records up to this time.'),
      user: optionalText('Only records of the caller with this name.'),
      stack: optionalText('Only records of this stack.'),
      kind: optionalText('`change`, `reveal` or `denial`.'),
      object: optionalText('Only records of an object: its name, ID or ID prefix, or `KIND/NAME`.'),
      after: optionalText('The `cursor` of the previous page, or of a record.'),
      newestFirst: z.boolean().describe('Read backwards.').optional(),
      limit: optionalNumber(`The most records to return; ${AUDIT_PAGE_MAX} by default and at most.`),
      waitMs: optionalNumber(`Wait this long for a record after the cursor; at most ${AUDIT_WAIT_MS_MAX}.`),
    },
  },
};

const name = z.string().max(AUDIT_NAME_MAX);
const time = z.int().min(0).max(8.64e15);

/** Any node may send this, so every text is bounded and unknown fields are dropped. */
export const deliverySchema = z
  .array(
    z.object({
      id: z.string().regex(/^[0-9a-z]{1,25}$/),
      entry: z.object({
        kind: z.enum(auditKinds),
        at: time,
        caller: z.object({
          name,
          role: z.enum(roles).optional(),
          via: z.enum(['socket', 'token', 'certificate', 'oidc', 'none']),
          from: name,
        }),
        operation: name,
        outcome: z.enum(['succeeded', 'allowed', 'denied', 'unauthenticated']),
        stack: name.optional(),
        objects: z.array(z.object({ kind: name, id: name, name })).max(2),
        detail: z.string().max(AUDIT_TEXT_MAX).optional(),
        count: z.int().min(1).optional(),
        firstAt: time.optional(),
      }),
    }),
  )
  .max(DELIVERY_ENTRIES_MAX);
