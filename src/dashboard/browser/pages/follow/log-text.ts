/** Joins the pieces of a commit's log. */
import type { AttemptProgress } from '../../../../model/follow/api.ts';

/** Characters. More would slow the page down. */
export const SHOWN_LENGTH_MAX = 256 * 1024;
const CUT = '[earlier output is left out]\n';

export function withProgress(text: string, { log, isCut }: Pick<AttemptProgress, 'log' | 'isCut'>): string {
  const gap = text === '' || text.endsWith('\n') ? CUT : `\n${CUT}`;
  const whole = text + (isCut ? gap : '') + log;
  return whole.length > SHOWN_LENGTH_MAX ? CUT + whole.slice(CUT.length - SHOWN_LENGTH_MAX) : whole;
}
