/** The variables and files that a followed stack keeps beside its repository (ADR 161). */

export interface ValueFile {
  /** Base64. */
  readonly data: string;
  /** Permission bits. */
  readonly mode: number;
  /** The owner that a bound copy gets. */
  readonly uid?: number;
  readonly gid?: number;
}

export interface SourceValues {
  /** They take the place of the shell's variables, so they win over those of `.env`. */
  readonly variables: Readonly<Record<string, string>>;
  /** By their paths from the repository's root. They win over the files of a commit. */
  readonly files: Readonly<Record<string, ValueFile>>;
}

export const NO_VALUES: SourceValues = { variables: {}, files: {} };

/** Null removes a value. Values that are not named stay. */
export interface ValuesChange {
  readonly variables?: Readonly<Record<string, string | null>>;
  readonly files?: Readonly<Record<string, ValueFile | null>>;
}

/** All that the API reveals of the values. */
export interface ValueNames {
  readonly variables: readonly string[];
  readonly files: readonly string[];
}

/** Marks the secret with a stack's values. It is `admin` for the source of an admin, and otherwise `deployer`. */
export const VALUES_LABEL = 'swarmd.values-of';

export function valuesSecretName(stack: string): string {
  return `${stack}_git.values`;
}

/** Compose's own switch. `up --follow --env-file` keeps it with the variables that replace `.env`. */
export const NO_DOT_ENV = 'COMPOSE_DISABLE_ENV_FILE';

/** What tools leave among a project's files, and no service needs. */
export const SCRATCH_FILE =
  /(?:^|\/)(?:__pycache__|\.DS_Store|\.gitkeep|\.keep|\.gitignore)(?:\/|$)|(?:\.sw[op]|\.log|~)$/;

export const VALUES_MAX = 1_000;
/** With their names. In base64 they still fit into one secret. */
export const VALUES_BYTES_MAX = 300 * 1024;

/** The names that a `.env` file can have. */
export const VARIABLE_NAME = /^[\p{L}\p{N}_.[\]-]{1,255}$/u;

export function valueNames({ variables = {}, files = {} }: ValuesChange): ValueNames {
  return { variables: Object.keys(variables).sort(), files: Object.keys(files).sort() };
}

export function changeValues(values: SourceValues, change: ValuesChange): SourceValues {
  const present = <T>(all: Readonly<Record<string, T | null>>): Record<string, T> =>
    Object.fromEntries(Object.entries(all).filter((entry): entry is [string, T] => entry[1] !== null));
  return {
    variables: present({ ...values.variables, ...change.variables }),
    files: present({ ...values.files, ...change.files }),
  };
}
