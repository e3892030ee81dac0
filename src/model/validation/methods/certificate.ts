/** The parameters of the methods for the certificates of routes. */
import * as z from 'zod';

/** @param once the schema of an idempotency key. */
export const certificateShapes = (once: z.ZodType<string | null>) => ({
  'certificate.root': {
    summary: "Returns the root certificate of the cluster's CA for routes.",
    parameters: {},
  },
  'certificate.retry': {
    summary: 'Repeats a failed ACME order now.',
    parameters: { host: z.string().describe('The host name of a route.'), once },
  },
});
