/** A volume has the sent files of the task that was created last, so its services should have the same ones. */
import type { ServiceSpec } from '../../../model/spec.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { sharedBundles } from '../../../model/stack/sent-files.ts';
import type { CliEnv } from '../../context.ts';
import { printWarnings } from '../../output/format.ts';

/** The names of the `deployed` services that unpack other files than `updated` do. */
export function withOtherFiles(updated: readonly ServiceSpec[], deployed: readonly ServiceSpec[]): string[] {
  const sent = new Map(updated.flatMap(({ task }) => [...sharedBundles(task, 'name')]));
  const differs = ({ task }: ServiceSpec): boolean =>
    [...sharedBundles(task, 'name')].some(([volume, bundle]) => (sent.get(volume) ?? bundle) !== bundle);
  return deployed
    .filter((spec) => !updated.includes(spec) && !isOneOff(spec) && differs(spec))
    .map(({ name }) => name)
    .sort();
}

/** Names the `deployed` services that would undo what `updated` unpack. */
export function warnOfOtherFiles(
  cli: CliEnv,
  updated: readonly ServiceSpec[],
  deployed: readonly ServiceSpec[],
): void {
  const names = withOtherFiles(updated, deployed);
  if (names.length > 0)
    printWarnings(cli, [
      `a restart of ${names.join(', ')} puts the files of an earlier "up" back into a shared volume. To keep your edits, run "swarmd up" for all of its services`,
    ]);
}
