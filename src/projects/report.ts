/** Reports several lines at once. */
import type { Reporter } from './ports.ts';

export function warnOf(reporter: Reporter, warnings: Iterable<string> = []): void {
  for (const warning of warnings) reporter.report('warning', warning);
}

/** A line that begins with neither `warning: ` nor `note: ` is progress. */
export function reportLines(reporter: Reporter, lines: readonly string[]): void {
  for (const line of lines) {
    const kind = (['warning', 'note'] as const).find((one) => line.startsWith(`${one}: `));
    reporter.report(kind ?? 'progress', kind === undefined ? line : line.slice(`${kind}: `.length));
  }
}
