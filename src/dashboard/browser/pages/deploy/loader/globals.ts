/** Prepares the worker for the loaders. It must run before their modules do. */
import * as z from 'zod';
import { Buffer } from './node/buffer.ts';

// Otherwise zod tries `eval`, which the content security policy forbids.
z.config({ jitless: true });
Object.assign(globalThis, { Buffer });
