/** Carries the requests of the `load-commit` process to the leader, as lines of JSON. */
import { type ErrorCode, SwarmdError, toSwarmdError } from '../../../../base/errors.ts';
import { ok, refuse, type Result } from '../../../../base/result.ts';
import type { PlanRequest } from '../../../calls/repositories.ts';

export type SendRequest = (request: PlanRequest) => Promise<unknown>;

/** For the submodule at a path from the repository's root. The response is the id of its tree, or null. */
export interface SubmoduleRequest {
  readonly kind: 'submodule';
  readonly path: string;
  readonly commit: string;
}

export type LoaderRequest = PlanRequest | SubmoduleRequest;

interface Failure {
  readonly code: ErrorCode;
  readonly message: string;
  readonly details: Record<string, unknown>;
}

/** The process's time limit does not run during a request, so their number is limited. */
export const REQUESTS_MAX = 10_000;

/** The process's end. `exchange` sends a line, and returns the response. */
export function blockingSender(exchange: (line: string) => string): (request: LoaderRequest) => unknown {
  return (request) => {
    const response = JSON.parse(exchange(JSON.stringify(request))) as Result<unknown, Failure>;
    if (response.ok) return response.value;
    const { code, message, details } = response.reason;
    throw new SwarmdError(code, message, { details });
  };
}

/** {@link blockingSender} for the planner, which awaits its requests. */
export function requestSender(exchange: (line: string) => string): SendRequest {
  return (request) => Promise.try(blockingSender(exchange), request);
}

/** The leader's end. */
export function responding<Request extends LoaderRequest>(
  serve: (request: Request, signal: AbortSignal) => Promise<unknown>,
): (line: string, signal: AbortSignal) => Promise<string> {
  let count = 0;
  return async (line, signal) => {
    try {
      if (++count > REQUESTS_MAX)
        throw new SwarmdError('RESOURCE_EXHAUSTED', `the plan takes more than ${REQUESTS_MAX} requests`);
      return JSON.stringify(ok(await serve(JSON.parse(line) as Request, signal)));
    } catch (error) {
      const { code, message, details } = toSwarmdError(error);
      return JSON.stringify(refuse({ code, message, details: { sourceProblem: 'Refused', ...details } }));
    }
  };
}
