/** The loaders' errors and warnings as items with a place. */
import type { Reporter } from '../../../../../projects/ports.ts';
import type { StackWarning } from '../../../../../stacks/compose/yaml/reader.ts';

export interface Problem {
  readonly level: 'error' | 'warning' | 'info';
  /** Empty if it has no place. */
  readonly file: string;
  readonly line: number;
  readonly message: string;
}

export function problemOf({ file, line, key, message, isNotApplicable }: StackWarning): Problem {
  const level = isNotApplicable === true ? 'info' : 'warning';
  return { level, file, line, message: key === '' ? message : `${key}: ${message}` };
}

/** Splits a text of the loaders, which has one `FILE:LINE: MESSAGE` to a line. */
export function problemsIn(text: string, level: Problem['level']): Problem[] {
  const lines = text.replace(/^\d+ errors in the files:\n/, '').split('\n');
  return lines.flatMap((whole) => {
    const [, file = '', line = '0', rest = whole.trim()] = /^\s*(.+?):(\d+): (.*)$/.exec(whole) ?? [];
    const [also = '', others = '', more = ''] =
      / \(also in line ([\d, ]*\d)( and \d+ more)?\)$/.exec(rest) ?? [];
    const message = more === '' ? rest.slice(0, rest.length - also.length) : rest;
    return [line, ...others.split(', ').filter(Boolean)].map((at) => ({
      level,
      file,
      line: Number(at),
      message,
    }));
  });
}

export function reportTo(problems: Problem[]): Reporter['report'] {
  return (kind, text) => problems.push(...problemsIn(text, kind === 'warning' ? kind : 'info'));
}

export function problemText({ file, line, message }: Problem): string {
  return file === '' ? message : `${file}:${line}: ${message}`;
}
