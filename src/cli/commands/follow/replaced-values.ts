/** Finds out which of a followed stack's values a command replaces, and says how to bring them back. */
import { firstNames } from '../../../base/counted.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { hasCode } from '../../../base/errors.ts';
import { LEVEL_0_5 } from '../../../base/feature-level.ts';
import {
  type ValueNames,
  valueNames,
  type ValuesChange,
  type ValuesComparison,
} from '../../../model/follow/values.ts';
import { clusterLevel, requireLevel } from '../../../projects/level.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printLine, printWarnings } from '../../output/format.ts';
import type { ValueFlags } from './flags.ts';

const NO_NAMES: ValueNames = { variables: [], files: [] };

export async function keptNames(api: ApiConnection, stack: string): Promise<ValueNames> {
  try {
    return await api.call('source.values', { stack });
  } catch (error) {
    // If the stack is out of the caller's reach, the deployment says so.
    if (hasCode(error, 'NOT_FOUND', 'PERMISSION_DENIED')) return NO_NAMES;
    throw error;
  }
}

/** What `--previous-values` adds to a change. */
export async function previousChange(api: ApiConnection, flags: ValueFlags): Promise<ValuesChange> {
  if (flags.previousValues !== true) return {};
  await requireLevel(api, LEVEL_0_5, '--previous-values');
  return { previous: true };
}

/** Managers of 0.4.0 cannot compare, so there each kept value that the change names counts as replaced. */
export async function compareValues(
  api: ApiConnection,
  stack: string,
  values: ValuesChange,
): Promise<ValuesComparison> {
  const [kept, named] = [await keptNames(api, stack), valueNames(values)];
  const { comparison } =
    kept !== NO_NAMES && (await clusterLevel(api)) >= LEVEL_0_5
      ? await api.call('source.values', { stack, values })
      : {};
  const replaced = (['variables', 'files'] as const).flatMap((kind) =>
    named[kind].filter((name) => kept[kind].includes(name)),
  );
  return comparison ?? { replaced, isRestorable: false };
}

/** @param undo the command that brings the values back, without its flag for that. */
export async function reportReplaced(
  cli: CliEnv,
  api: ApiConnection,
  { replaced, isRestorable }: ValuesComparison,
  undo: string,
): Promise<void> {
  if (replaced.length === 0 || (await clusterLevel(api)) < LEVEL_0_5) return;
  const names = firstNames(replaced);
  if (isRestorable)
    printLine(cli, escapeValue(`To bring back the previous ${names}: ${undo} --previous-values`));
  else printWarnings(cli, [`the stack cannot keep the previous values of ${names}`]);
}
