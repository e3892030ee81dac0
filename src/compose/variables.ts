/** The variables for interpolation: the environment, and below it those of `--env-file` or an include's `env_file`. */
import { ok, refuse, type Result } from '../base/result.ts';
import { parseEnvFile } from './env-file.ts';
import { formerVariables } from './former/variables.ts';
import type { Lookup } from './substitute.ts';

export interface Variables {
  readonly environment: Lookup;
  /** The same variables as 0.1.0 read them. */
  readonly formerEnvironment: Lookup;
}

export interface FileVariables extends Variables {
  /** Warnings, each with its file and line. */
  readonly notes: readonly string[];
}

export interface VariablesFile {
  /** Name shown in errors and notes. */
  readonly file: string;
  readonly content: Uint8Array;
}

/** Adds the variables of files, of which later ones win. Those of `outer` take precedence. */
export function withVariableFiles(outer: Variables, files: readonly VariablesFile[]): Result<FileVariables> {
  const values = new Map<string, string>();
  const former = new Map<string, string>();
  const notes: string[] = [];
  for (const { file, content } of files) {
    const read = parseEnvFile(content, 'compose', outer.environment, (name) => values.get(name));
    if (!read.ok) return refuse(`${file}: ${read.reason}`);
    for (const { name, value } of read.value.assignments) {
      values.set(name, value);
      former.set(name, value);
    }
    for (const [name, value] of formerVariables(content, outer.formerEnvironment)) former.set(name, value);
    notes.push(...read.value.notes.map((note) => `${file}: ${note}`));
  }
  return ok({
    environment: (name) => outer.environment(name) ?? values.get(name),
    formerEnvironment: (name) => outer.formerEnvironment(name) ?? former.get(name),
    notes,
  });
}
