/** Words a refusal: every offending setting, and the commands with which an admin would allow them. */
import { escapeValue } from '../../base/control-characters.ts';
import { SwarmdError } from '../../base/errors.ts';
import { shellWord } from '../../base/shell-word.ts';
import type { Caller } from '../../model/access/caller.ts';
import { grantText, parseGrant } from '../../model/access/grant.ts';
import type { Need } from './needs.ts';

/** What is wrong with one object. */
export interface Finding {
  /** `service shop_web`. */
  readonly object: string;
  readonly stack: string;
  readonly problem?: string;
  readonly needs: readonly Need[];
}

export const OBJECTS_SHOWN_MAX = 20;
export const ITEMS_SHOWN_MAX = 100;
const TEXT_LENGTH_MAX = 1_100;

function listed(items: Iterable<string>, max: number): string[] {
  const all = [...new Set(items)];
  return all.length > max ? [...all.slice(0, max), `and ${all.length - max} more`] : all;
}

function needText({ setting, grant, why }: Need): string {
  const verdict = grant === null ? 'is only for admins' : `needs ${grantText(grant)}`;
  return `${setting} ${verdict}${why === undefined ? '' : ` (${why})`}`.slice(0, TEXT_LENGTH_MAX);
}

function findingText({ object, problem, needs }: Finding): string {
  const settings = listed(needs.map(needText), ITEMS_SHOWN_MAX).join(', ');
  return `${object}${problem === undefined ? '' : ` ${problem}`}${settings === '' ? '' : `: ${settings}`}`;
}

/** Null if there are no findings. */
export function refusalOf({ name, role }: Caller, findings: readonly Finding[]): SwarmdError | null {
  if (findings.length === 0) return null;
  const wanted = findings.filter(({ needs }) => needs.length > 0);
  const commands = [...Map.groupBy(wanted, ({ stack }) => stack)].flatMap(([stack, own]) => {
    const grants = new Set(
      own.flatMap(({ needs }) => needs.flatMap(({ grant }) => (grant === null ? [] : [grantText(grant)]))),
    );
    const words = [...grants].filter((text) => parseGrant(text).ok).slice(0, ITEMS_SHOWN_MAX);
    return stack === '' || words.length === 0
      ? []
      : [`swarmd grant add ${[stack, ...words].map(shellWord).join(' ')}`];
  });
  const parts = [
    ...listed(findings.map(findingText), OBJECTS_SHOWN_MAX),
    ...(wanted.some(({ stack }) => stack === '')
      ? ['only stacks get grants, so add it to one or ask an admin']
      : []),
    ...(commands.length === 0
      ? []
      : [`an admin can allow this with: ${commands.slice(0, OBJECTS_SHOWN_MAX).join(' && ')}`]),
  ];
  return new SwarmdError(
    'PERMISSION_DENIED',
    escapeValue(`${name} (${role}) is not allowed to do this: ${parts.join('; ')}`),
  );
}
