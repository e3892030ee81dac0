/** The variables for interpolation: the environment, and below it those of `--env-file` or an include's `env_file`. */
import { ok, refuse, type Result } from '../../base/result.ts';
import { parseEnvFile } from './env-file.ts';
import { formerVariables } from '../../compat/compose/variables.ts';
import type { MappingNode } from './yaml/tree.ts';
import { get } from './yaml/reader.ts';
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
    const earlier = formerVariables(content, outer.formerEnvironment);
    // A file that 0.1.0 deployed must still deploy, such as one with `DIR='C:\'`.
    if (!read.ok && (earlier.size === 0 || read.missing !== undefined))
      return refuse(`${file}: ${read.reason}`);
    const pairs = read.ok ? read.value.assignments.map(({ name, value }) => [name, value] as const) : earlier;
    for (const [name, value] of pairs) values.set(name, value);
    for (const [name, value] of [...pairs, ...earlier]) former.set(name, value);
    const own = read.ok ? read.value.notes : [`${read.reason}; the file is read as swarmd 0.1.0 read it`];
    notes.push(...own.map((note) => `${file}: ${note}`));
  }
  return ok({
    environment: (name) => outer.environment(name) ?? values.get(name),
    formerEnvironment: (name) => outer.formerEnvironment(name) ?? former.get(name),
    notes,
  });
}

/** The value of the variable that a secret or config names under `environment`. */
export function payloadVariable(payload: MappingNode, environment: Lookup): string | undefined {
  const name = get(payload, 'environment');
  return name?.kind === 'scalar' ? (name.included ?? environment(name.text)) : undefined;
}
