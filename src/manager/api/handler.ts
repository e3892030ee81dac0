/** How a manager serves an API method (ADR 92). A module lists its handlers below the functions that they run. */
import type { ApiParams, ApiResult, LeaderMethod } from '../../model/api.ts';
import type { Visibility } from '../access/visibility.ts';
import type { MethodContext } from './context.ts';
import type { Outcome } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';

/**
 * The result of a call that is repeated with its idempotency key: null, a function of the first call's outcome, or what
 * the named method returns for the changed object. That fails with NOT_FOUND if the object has been removed since.
 */
export type Repeated = null | ((view: StateView, outcome: Outcome) => unknown) | LeaderMethod;

export interface Handler<Params, Result> {
  readonly run: (context: MethodContext, params: Params, signal: AbortSignal) => Promise<Result> | Result;
  readonly visibility: Visibility<Params, Result>;
  /** Every method that is retried states this. */
  readonly repeated?: Repeated;
}

export type Handlers = { readonly [M in LeaderMethod]?: Handler<ApiParams<M>, ApiResult<M>> };
