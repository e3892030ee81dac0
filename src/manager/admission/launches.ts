/** The service of a framework's task can be removed, but not changed. This check holds for every caller. */
import { failedPrecondition, type SwarmdError } from '../../base/errors.ts';
import type { Proposal } from './proposal.ts';

export function refuseChangedLaunches({ changes }: Proposal): SwarmdError | null {
  for (const { table, before, after } of changes) {
    if (table !== 'service' || before?.launch === undefined || after === null) continue;
    if (after.spec === before.spec) continue;
    return failedPrecondition(
      `service ${before.spec.name} is a task of a framework and cannot be changed; remove it to stop the task`,
    );
  }
  return null;
}
