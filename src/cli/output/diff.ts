/** Prints what a deployment changes as a colored diff. */
import { escapeValue } from '../../base/control-characters.ts';
import type { CliEnv } from '../context.ts';
import { printRaw, styled } from './format.ts';
import type { StackChanges } from '../../model/stack/api.ts';
import { diffEntries } from '../../presentation/diff-entries.ts';
import {
  hasChanges,
  manifestChanges,
  type ShownChange,
  fieldLines,
} from '../../presentation/stack-changes.ts';

const MARKS = {
  create: ['+', 'green'],
  update: ['~', 'yellow'],
  remove: ['-', 'red'],
  keep: ['=', 'yellow'],
} as const;

/** A marked line for the object, and under it one for each field, and `note` unless it is empty. */
export function changeLines(
  cli: CliEnv,
  { kind, name, action, fields }: ShownChange,
  note: string,
): string[] {
  const [mark, style] = MARKS[action];
  const details = fieldLines({ kind, fields });
  if (note !== '') details.push(note);
  const heading = styled(cli, style, escapeValue(`${mark} ${kind} ${name}`));
  return [heading, ...details.map((line) => `    ${escapeValue(line)}`)];
}

/** Prints each changed object with its old and new values and the tasks that restart, and then the totals. */
export function printDiff(cli: CliEnv, plan: StackChanges): void {
  const lines: string[] = [];
  const counts = { create: 0, update: 0, remove: 0 };
  const add = (change: ShownChange, note = ''): void => {
    if (change.action !== 'keep') counts[change.action]++;
    lines.push(...changeLines(cli, change, note));
  };
  for (const change of manifestChanges(plan)) add(change);
  for (const entry of diffEntries(plan.changes)) add(entry, entry.effect);
  lines.push(
    hasChanges(plan)
      ? `${counts.create} to create, ${counts.update} to update, ${counts.remove} to remove`
      : `Stack ${escapeValue(plan.stack)} is up to date`,
  );
  printRaw(cli, `${lines.join('\n')}\n`);
}
