/** Finds out which of a followed stack's values a command replaces or leaves, and says how to bring them back. */
import { firstNames } from '../../../base/counted.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { hasCode } from '../../../base/errors.ts';
import { LEVEL_0_5 } from '../../../base/feature-level.ts';
import { shellWord } from '../../../base/shell-word.ts';
import {
  changeValues,
  NO_DOT_ENV,
  NO_VALUES,
  type SourceValues,
  type ValueNames,
  valueNames,
  type ValuesChange,
  type ValuesComparison,
} from '../../../model/follow/values.ts';
import { clusterSupports, requireLevel } from '../../../projects/level.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError, printLine, printWarnings } from '../../output/format.ts';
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
    kept !== NO_NAMES && (await clusterSupports(api, 'followedValues'))
      ? await api.call('source.values', { stack, values })
      : {};
  const replaced = (['variables', 'files'] as const).flatMap((kind) =>
    named[kind].filter((name) => kept[kind].includes(name)),
  );
  return comparison ?? { replaced, isRestorable: false };
}

/** Whether a value that `change` has set or removed is different now (ADR 177). Managers of 0.4.0 cannot tell. */
export async function isChangedAgain(
  api: ApiConnection,
  stack: string,
  change: ValuesChange,
): Promise<boolean> {
  if (!(await clusterSupports(api, 'followedValues'))) return false;
  const { comparison, ...kept } = await api.call('source.values', { stack, values: change });
  const set = valueNames(changeValues(NO_VALUES, change));
  const isRemoved = (['variables', 'files'] as const).some((kind) =>
    set[kind].some((name) => !kept[kind].includes(name)),
  );
  return isRemoved || (comparison?.replaced.length ?? 0) > 0;
}

/** `--env-file` removes no variable, because the stack does not know which file or flag gave it. */
export function noteLeftOver(
  cli: CliEnv,
  stack: string,
  kept: ValueNames,
  envFiles: readonly string[],
  { variables }: SourceValues,
): void {
  const left = kept.variables.filter((name) => name !== NO_DOT_ENV && !Object.hasOwn(variables, name));
  if (envFiles.length === 0 || left.length === 0) return;
  const files = envFiles.map((file) => (file === '-' ? 'standard input' : file)).join(' or ');
  const flags = left.map((name) => `--rm ${shellWord(name)}`).join(' ');
  printError(
    cli,
    escapeValue(`note: stack ${stack} still keeps variables that are not in ${files}: ${firstNames(left)}`),
  );
  printError(cli, `  if you meant to delete them: swarmd stack values ${stack} ${flags}`);
}

/** @param undo the command that brings the values back, without its flag for that. */
export async function reportReplaced(
  cli: CliEnv,
  api: ApiConnection,
  { replaced, isRestorable }: ValuesComparison,
  undo: string,
): Promise<void> {
  if (replaced.length === 0 || !(await clusterSupports(api, 'followedValues'))) return;
  const names = firstNames(replaced);
  if (isRestorable)
    printLine(cli, escapeValue(`To bring back the previous ${names}: ${undo} --previous-values`));
  else printWarnings(cli, [`the stack cannot keep the previous values of ${names}`]);
}
