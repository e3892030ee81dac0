/** Reports several lines at once. */
import type { Reporter } from './ports.ts';

export function warnOf(reporter: Reporter, warnings: Iterable<string> = []): void {
  for (const warning of warnings) reporter.report('warning', warning);
}

/** For lines that begin with `warning: ` or `note: `. */
export function reportLines(reporter: Reporter, lines: readonly string[]): void {
  for (const line of lines)
    reporter.report(line.startsWith('warning: ') ? 'warning' : 'note', line.slice(line.indexOf(' ') + 1));
}
