/** Refuses a spec that was copied from what a viewer sees, which would replace real values with the mask. */
import { invalidArgument, type SwarmdError } from '../../base/errors.ts';
import { MASK, maskedPath } from '../../model/access/masks.ts';
import type { Proposal } from './proposal.ts';

export function refuseMaskedValues({ changes }: Proposal): SwarmdError | null {
  for (const { table, before, after } of changes) {
    if ((table !== 'service' && table !== 'network') || after === null || after.spec === before?.spec)
      continue;
    const path = maskedPath(after.spec);
    if (path === null) continue;
    return invalidArgument(
      `${table} ${after.spec.name}: ${path.join('.')} has ${MASK}, which a viewer gets in place of a value; read the spec as a deployer, or give the real value`,
    );
  }
  return null;
}
