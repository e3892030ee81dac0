/** The parameters of the methods for the certificates of routes. */
import * as z from 'zod';
import { once } from './parameters.ts';

export const certificateShapes = {
  'certificate.root': {
    summary: "Returns the root certificate of the cluster's CA for routes.",
    parameters: {},
  },
  'certificate.retry': {
    summary: 'Repeats a failed ACME order now.',
    parameters: { host: z.string().describe('The host name of a route.'), once },
  },
};
