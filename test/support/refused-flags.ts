/**
 * The generated part of docs/CLI.md: docker's flags that swarmd refuses, and why.
 *
 * `node test/support/refused-flags.ts` rewrites it; a test compares.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { fullName, type SwarmdCommand } from '../../src/cli/command.ts';
import { createProgram } from '../../src/cli/program.ts';
import { TestCli } from './cli.ts';

const page = fileURLToPath(new URL('../../docs/CLI.md', import.meta.url));
const BEGIN = '<!-- generated: refused flags -->';
const END = '<!-- end of the generated part -->';

/** Every command that can be run, by its name without `swarmd`. */
export function allCommands(): ReadonlyMap<string, SwarmdCommand> {
  const found = new Map<string, SwarmdCommand>();
  const visit = (command: SwarmdCommand): void => {
    if (command.commands.length === 0) found.set(fullName(command).replace(/^swarmd /, ''), command);
    for (const child of command.commands) visit(child as SwarmdCommand);
  };
  visit(createProgram({ cli: new TestCli().cliEnv(), exitCode: 0 }));
  return found;
}

/** The page with the table as it should be now. */
export function refusedFlagsPage(): { readonly now: string; readonly wanted: string } {
  const rows = new Map<string, string[]>();
  for (const [name, command] of allCommands()) {
    // The short forms of `swarm …` have the same flags.
    if (name === 'init') continue;
    for (const [flag, reason] of command.refused) {
      const key = `\`--${flag}\` | ${reason}`;
      rows.set(key, [...(rows.get(key) ?? []), name]);
    }
  }
  const lines = [...rows].map(
    ([key, names]) => `| ${names.map((name) => `\`${name}\``).join(', ')} | ${key} |`,
  );
  const table = ['| command | flag | why |', '|---|---|---|', ...lines].join('\n');
  const now = readFileSync(page, 'utf8');
  return {
    now,
    wanted: `${now.slice(0, now.indexOf(BEGIN))}${BEGIN}\n${table}\n${now.slice(now.indexOf(END))}`,
  };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) writeFileSync(page, refusedFlagsPage().wanted);
