/** Serves the requests to `/api/action/`. */
import { invalidArgument, SwarmdError } from '../../base/errors.ts';
import { tryParseJson } from '../../base/json.ts';
import { actionKinds } from './views.ts';
import { ACTION_PREFIX } from '../../dashboard/server/guard.ts';
import { applyAction, planAction } from '../../dashboard/shared/actions.ts';
import type { ActionRequest, Plan } from '../../dashboard/views.ts';
import type { ApiClient } from '../../model/api.ts';

/** Parses an untrusted action request. Throws INVALID_ARGUMENT if it is malformed. */
export function readAction(text: string): ActionRequest {
  const action = tryParseJson(text) as Partial<ActionRequest> | null | undefined;
  const isValid =
    typeof action === 'object' &&
    actionKinds.some((kind) => kind === action?.kind) &&
    typeof action?.id === 'string' &&
    ['number', 'undefined'].includes(typeof action.specVersion) &&
    ['boolean', 'undefined'].includes(typeof action.endsRun);
  if (!isValid) throw invalidArgument('invalid action');
  const { count = 0 } = action;
  if (!Number.isSafeInteger(count) || count < 0)
    throw invalidArgument('invalid number of tasks: must be a non-negative integer');
  return action as ActionRequest;
}

/** Previews or applies an action. */
export async function handleAction(
  path: string,
  body: string,
  api: ApiClient,
  signal: AbortSignal,
): Promise<Plan | null> {
  const action = readAction(body);
  if (path === `${ACTION_PREFIX}plan`) return await planAction(api, action, signal);
  if (path !== `${ACTION_PREFIX}apply`) throw new SwarmdError('NOT_FOUND', `the dashboard has no ${path}`);
  await applyAction(api, action, signal);
  return null;
}
