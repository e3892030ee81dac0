/**
 * Builds a container's final environment and command: discovery variables, then those from secrets and configs, then its
 * own. A later one replaces an earlier one.
 *
 * Invariant: no error names a value.
 */
import { Buffer } from 'node:buffer';
import { SwarmdError } from '../../../base/errors.ts';
import type { ContainerSpec } from '../../../model/spec.ts';
import type { Concealed } from '../../../model/variables/concealed.ts';
import type { TaskFiles } from '../task-expansion.ts';
import type { ServiceVariables } from './discovery.ts';

/** Linux's limit for one `NAME=value` or argument, without its final NUL. */
export const VARIABLE_BYTES_MAX = 128 * 1024 - 1;
/** For a container's own variables and arguments. With discovery variables, that is below the 2 MiB of Linux. */
export const ENVIRONMENT_BYTES_MAX = 1024 * 1024;
export const DISCOVERY_BYTES_MAX = 256 * 1024;

interface Value {
  readonly text: string;
  /** It has content of a secret or config. */
  readonly isConcealed: boolean;
}

export interface Resolved {
  /** Its `secrets` and `configs` are only those that become files. */
  readonly container: ContainerSpec;
  readonly concealed?: Concealed;
}

/** `container` must have its templates expanded. Throws INVALID_ARGUMENT if no process could have the result. */
export function resolveVariables(
  container: ContainerSpec,
  files: TaskFiles,
  services: readonly ServiceVariables[],
): Resolved {
  const own = new Map<string, Value | null>(payloadVariables(container, files));
  const expands = container.expandVariables === true;
  if (own.size + services.length === 0 && !expands) return { container };
  // `$(NAME)` also finds the variables of services that do not fit into the environment.
  const discovered = new Map(expands ? services.toReversed().flatMap((one) => [...one]) : []);
  const lookUp = (name: string): Value | null | undefined => {
    const text = discovered.get(name);
    return own.has(name) || text === undefined ? own.get(name) : { text, isConcealed: false };
  };
  const budget = { left: ENVIRONMENT_BYTES_MAX };
  for (const [name, value] of own) spend(budget, `${name}=${value?.text}`, `the variable ${name}`);
  const resolve = (text: string, prefix: string, what: string): Value => {
    const value = expands ? expanded(text, lookUp, what) : { text, isConcealed: false };
    spend(budget, prefix + value.text, what);
    return value;
  };
  for (const entry of container.env) {
    const name = entry.split('=', 1)[0] ?? '';
    own.set(
      name,
      name === entry ? null : resolve(entry.slice(name.length + 1), `${name}=`, `the variable ${name}`),
    );
  }
  const [command, args] = [container.command, container.args].map((words) =>
    words?.map((word) => resolve(word, '', 'a word of the command')),
  );
  const concealed = {
    env: [...own].flatMap(([name, value]) => (value?.isConcealed === true ? [name] : [])),
    command: concealedIndexes(command),
    args: concealedIndexes(args),
  };
  return {
    container: {
      ...container,
      env: [
        ...discoveryEntries(services, own),
        ...[...own].map(([name, value]) => (value === null ? name : `${name}=${value.text}`)),
      ],
      ...(command && { command: command.map(({ text }) => text) }),
      ...(args && { args: args.map(({ text }) => text) }),
      secrets: container.secrets.filter(({ variable }) => variable !== true),
      configs: container.configs.filter(({ variable }) => variable !== true),
    },
    ...(concealed.env.length + concealed.command.length + concealed.args.length === 0 ? {} : { concealed }),
  };
}

function concealedIndexes(words: readonly Value[] = []): number[] {
  return words.flatMap(({ isConcealed }, index) => (isConcealed ? [index] : []));
}

function invalid(message: string): SwarmdError {
  return new SwarmdError('INVALID_ARGUMENT', message);
}

function* payloadVariables(container: ContainerSpec, files: TaskFiles): Iterable<[string, Value]> {
  for (const kind of ['config', 'secret'] as const) {
    for (const { id, name, file, variable } of container[`${kind}s`]) {
      if (variable !== true) continue;
      const content = Buffer.from(files[`${kind}s`].get(id) ?? []);
      const problem = contentProblem(content, file.name);
      if (problem !== null)
        throw invalid(`${kind} ${name} cannot be the variable ${file.name}: ${problem}; use it as a file`);
      yield [file.name, { text: content.toString(), isConcealed: true }];
    }
  }
}

function contentProblem(content: Buffer, name: string): string | null {
  if (content.includes(0)) return 'it contains a NUL byte';
  if (!Buffer.from(content.toString()).equals(content)) return 'it is not UTF-8 text';
  return name.length + 1 + content.length > VARIABLE_BYTES_MAX
    ? 'a variable must be smaller than 128 KiB'
    : null;
}

const tooLarge = (what: string): SwarmdError =>
  invalid(`${what} is too large: it must be smaller than 128 KiB`);

function spend(budget: { left: number }, text: string, what: string): void {
  const bytes = Buffer.byteLength(text);
  if (bytes > VARIABLE_BYTES_MAX) throw tooLarge(what);
  budget.left -= bytes;
  if (budget.left < 0)
    throw invalid(`with ${what}, the variables and the command are larger than 1 MiB together`);
}

/** Replaces `$(NAME)` and `$$` in one pass. Unknown names and every other `$` stay as they are. */
function expanded(source: string, lookUp: (name: string) => Value | null | undefined, what: string): Value {
  let isConcealed = false;
  let inserted = 0;
  // No reference starts after the last parenthesis; searching there for the end of each would take quadratic time.
  const end = source.lastIndexOf(')') + 1;
  const head = source.slice(0, end).replace(/\$\$|\$\(([^)]*)\)/g, (whole, name: string | undefined) => {
    if (name === undefined) return '$';
    const value = lookUp(name);
    if (!value) return whole;
    inserted += value.text.length;
    if (inserted > VARIABLE_BYTES_MAX) throw tooLarge(what);
    isConcealed ||= value.isConcealed;
    return value.text;
  });
  return { text: head + source.slice(end).replaceAll('$$', '$'), isConcealed };
}

/** The variables of as many services as fit. */
function discoveryEntries(
  services: readonly ServiceVariables[],
  own: ReadonlyMap<string, unknown>,
): string[] {
  const entries = new Map<string, string>();
  let left = DISCOVERY_BYTES_MAX;
  for (const variables of services) {
    for (const [name, value] of variables) left -= name.length + value.length + 2;
    if (left < 0) break;
    for (const [name, value] of variables)
      if (!own.has(name) && !entries.has(name)) entries.set(name, `${name}=${value}`);
  }
  return [...entries.values()];
}
