/** Flags that may precede or follow the name of a command. */
import type { SwarmdCommand } from '../command.ts';
import type { CliEnv } from '../context.ts';

/** The text flags of a command and of its parents, by attribute name; the innermost wins. */
export function inheritedFlags(command: SwarmdCommand): Readonly<Record<string, string | undefined>> {
  const merged: Record<string, string> = {};
  for (let at: SwarmdCommand | null = command; at !== null; at = at.parent as SwarmdCommand | null) {
    for (const [key, value] of Object.entries(at.opts())) {
      // `service create --host` is a hosts entry, a list.
      if (merged[key] === undefined && typeof value === 'string') merged[key] = value;
    }
  }
  return merged;
}

/** The name that the command line or the shell gives a project. */
export function chosenName({ env }: CliEnv, command: SwarmdCommand): string | undefined {
  return inheritedFlags(command)['projectName'] ?? (env['COMPOSE_PROJECT_NAME'] || undefined);
}
