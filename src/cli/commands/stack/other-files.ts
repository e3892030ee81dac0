/** A volume has the sent files of the task that was created last, so its services should have the same ones. */
import type { ServiceSpec } from '../../../model/spec.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { sharedBundles } from '../../../model/stack/sent-files.ts';
import type { CliEnv } from '../../context.ts';
import { printWarnings } from '../../output/format.ts';

/** Names the `deployed` services that would undo what `updated` unpack. */
export function warnOfOtherFiles(
  cli: CliEnv,
  updated: readonly ServiceSpec[],
  deployed: readonly ServiceSpec[],
): void {
  const sent = new Map(updated.flatMap(({ task }) => [...sharedBundles(task, 'name')]));
  const differs = ({ task }: ServiceSpec): boolean =>
    [...sharedBundles(task, 'name')].some(([volume, bundle]) => (sent.get(volume) ?? bundle) !== bundle);
  const names = deployed
    .filter((spec) => !updated.includes(spec) && !isOneOff(spec) && differs(spec))
    .map(({ name }) => name);
  if (names.length > 0)
    printWarnings(cli, [
      `a restart of ${names.sort().join(', ')} puts the files of an earlier "up" back into a shared volume. To keep your edits, run "swarmd up" for all of its services`,
    ]);
}
