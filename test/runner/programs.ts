/** Lists programs and runs them by name. The benchmarks and the slow suites each have a table for it. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { projectRoot } from '../../tools/imports/check.ts';

/** The file is relative to the table's directory, and has no extension. */
export type Program = readonly [file: string, about: string, needs: string];

export interface ProgramTable {
  /** The npm script that runs the programs. */
  readonly script: string;
  readonly directory: string;
  readonly programs: Readonly<Record<string, Program>>;
}

/** A program's name, and its arguments. */
export type Call = readonly string[];

export function pathOf({ directory }: ProgramTable, [file]: Program): string {
  return `${directory}/${file}.ts`;
}

function listOf({ script, directory, programs }: ProgramTable): string {
  const rows = Object.entries(programs)
    .toSorted(([a], [b]) => a.localeCompare(b))
    .map(([name, [, about, needs]]) => ({ name, about, needs }));
  const nameWidth = Math.max(...rows.map(({ name }) => name.length));
  const aboutWidth = Math.max(...rows.map(({ about }) => about.length));
  return [
    `Usage: npm run ${script} -- NAME [ARGUMENT...]`,
    `The header of each program in ${directory}/ describes its arguments.`,
    '',
    ...[{ name: 'NAME', about: 'WHAT', needs: 'NEEDS' }, ...rows].map(
      ({ name, about, needs }) => `${name.padEnd(nameWidth)}  ${about.padEnd(aboutWidth)}  ${needs}`,
    ),
  ].join('\n');
}

/** Runs a program in its own process and returns the exit code. Without a name, it prints the list. */
export function runProgram(table: ProgramTable, [name = '--list', ...args]: Call): number {
  if (['--list', '--help', '-h'].includes(name)) {
    console.log(listOf(table));
    return 0;
  }
  if (!Object.hasOwn(table.programs, name)) {
    console.error(
      `unknown name ${JSON.stringify(name)}; to list the names: npm run ${table.script} -- --list`,
    );
    return 1;
  }
  const path = join(projectRoot, pathOf(table, table.programs[name] as Program));
  return spawnSync(process.execPath, [path, ...args], { stdio: 'inherit' }).status ?? 1;
}
