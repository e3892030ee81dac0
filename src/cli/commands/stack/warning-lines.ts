/** Merges the warnings about a stack's files, so that each kind takes one line. */
import type { StackWarning } from '../../../stacks/compose/yaml/reader.ts';
import { warningText } from './compose-files.ts';

/** The names and values in which messages of one kind differ. */
const QUOTED = /"[^"]*"/g;

/** One line for each kind: its first warning in full, and then what tells the others from it. */
export function warningLines(warnings: readonly StackWarning[]): string[] {
  const distinct = new Map(warnings.map((warning) => [warningText(warning), warning]));
  const kinds = Map.groupBy(distinct.values(), ({ message, unsetVariable }) =>
    unsetVariable === undefined ? message.replace(QUOTED, '""') : null,
  );
  return Array.from(kinds.values(), (all) => {
    const first = all[0] as StackWarning;
    const others = new Set(all.map((one) => subjectOf(one, first)));
    others.delete(subjectOf(first, first));
    return warningText(first) + (others.size === 0 ? '' : ` (also: ${[...others].join(', ')})`);
  });
}

function subjectOf({ file, line, key, message, unsetVariable }: StackWarning, first: StackWarning): string {
  if (unsetVariable !== undefined) return unsetVariable;
  const place = key === first.key || key === '' ? `${file}:${line}` : key;
  return message === first.message ? place : [place, ...(message.match(QUOTED) ?? [])].join(' ');
}
