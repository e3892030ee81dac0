/** Tells who sent a request. */
import type { IncomingMessage } from 'node:http';
import { type Caller, LOCAL_ADMIN } from '../../model/access/caller.ts';

export function callerOf(_request: IncomingMessage): Caller {
  return LOCAL_ADMIN;
}
