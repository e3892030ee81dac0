/** Reads the body of a request to `/api/action/`. */
import { SwarmdError } from '../../base/errors.ts';
import { actionKinds, type ActionRequest } from '../views.ts';

/** Parses an untrusted action request. Throws INVALID_ARGUMENT if it is malformed. */
export function readAction(text: string): ActionRequest {
  const action = parseJson(text) as Partial<ActionRequest> | null;
  const isValid =
    typeof action === 'object' &&
    actionKinds.some((kind) => kind === action?.kind) &&
    typeof action?.id === 'string' &&
    ['number', 'undefined'].includes(typeof action.specVersion) &&
    ['boolean', 'undefined'].includes(typeof action.endsRun);
  if (!isValid) throw new SwarmdError('INVALID_ARGUMENT', 'invalid action');
  const { count = 0 } = action;
  if (!Number.isSafeInteger(count) || count < 0)
    throw new SwarmdError('INVALID_ARGUMENT', 'invalid number of tasks: must be a non-negative integer');
  return action as ActionRequest;
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}
