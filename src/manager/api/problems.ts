/** The API method `problem.list`. */
import { SwarmdError } from '../../base/errors.ts';
import type { Handlers } from './handler.ts';

export const problemHandlers = {
  'problem.list': {
    run: ({ problems, caller }, _params, signal) => {
      if (problems === undefined) throw new SwarmdError('NO_LEADER', 'this manager no longer leads');
      return problems.list(caller, signal);
    },
    visibility: 'self-filtered',
  },
} satisfies Handlers;
