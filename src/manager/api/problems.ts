/** The API method `problem.list`. */
import { SwarmdError } from '../../base/errors.ts';
import type { ApiContext } from '../calls/context.ts';
import type { ProblemKeeper } from '../controllers/problems/keeper.ts';
import type { Handlers } from './handler.ts';

export interface ProblemContext extends ApiContext {
  /** Absent unless this manager leads. */
  readonly problems?: Pick<ProblemKeeper, 'list'> | undefined;
}

export const problemHandlers = {
  'problem.list': {
    run: ({ problems, caller }, _params, signal) => {
      if (problems === undefined) throw new SwarmdError('NO_LEADER', 'this manager no longer leads');
      return problems.list(caller, signal);
    },
    visibility: 'self-filtered',
  },
} satisfies Handlers;
