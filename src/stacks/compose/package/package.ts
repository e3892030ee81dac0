/**
 * A package is a compose file whose `x-package` declares a name, a version and options (ADR 24).
 *
 * Invariant: an error never contains the value of a secret option.
 */
import { escapeValue } from '../../../base/control-characters.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { didYouMean } from '../../../base/nearest-name.ts';
import { composeError } from '../compose-error.ts';
import {
  bool,
  checkKeys,
  choice,
  get,
  integer,
  itemsOf,
  mapping,
  mappingWith,
  optional,
  text,
  writtenText,
} from '../yaml/reader.ts';
import { type MappingNode, parseYaml, type YamlNode } from '../yaml/tree.ts';
import { compact } from '../../../base/compact.ts';

/** Maximum size of a package, which the cluster stores in a config for each revision. */
export const PACKAGE_BYTES_MAX = 256 * 1024;

/** Throws INVALID_ARGUMENT if a package of this size is too large. */
export function checkPackageSize(file: string, bytes: number): void {
  if (bytes > PACKAGE_BYTES_MAX)
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      `${file} has more than ${PACKAGE_BYTES_MAX} bytes; keep large files in images`,
    );
}

/** The keys that each option type allows besides `type` and `description`. */
const OPTION_KEYS = {
  string: ['default', 'choices'],
  integer: ['default', 'min', 'max'],
  boolean: ['default'],
  secret: ['generate'],
} as const;

/** A variable of the compose file; required unless it has a default. */
export interface PackageOption {
  readonly type: keyof typeof OPTION_KEYS;
  readonly description: string;
  readonly default?: string;
  readonly choices?: readonly string[];
  readonly min?: number;
  readonly max?: number;
  /** For a secret: generate a random value if none is set. */
  readonly generate?: boolean;
}

export interface Package {
  /** Where it is from: a path, a URL, a built-in package's name, or `URL#COMMIT:PATH`. */
  readonly file: string;
  readonly text: string;
  readonly name: string;
  readonly version: string;
  readonly description: string;
  /** Text printed after installation; may reference options. */
  readonly notes: string;
  readonly options: ReadonlyMap<string, PackageOption>;
}

/** Option values by name. */
export type OptionValues = ReadonlyMap<string, string>;

const ROOT = 'x-package';

/** Parses a package's metadata. Throws COMPOSE with file and line. */
export function readPackage(file: string, content: string): Package {
  const tree = parseYaml(file, content);
  const node = tree?.kind === 'mapping' ? get(tree, ROOT) : undefined;
  if (node === undefined) {
    throw new SwarmdError(
      'COMPOSE',
      `${file} is not a package: it has no \`${ROOT}\`; deploy a plain compose file with swarmd stack deploy`,
    );
  }
  const head = mappingWith(node, ROOT, { known: ['name', 'version', 'description', 'notes', 'options'] }, []);
  const options = new Map<string, PackageOption>();
  for (const [name, { value, mark }] of optional(head, ROOT, 'options', mapping)?.entries ?? []) {
    const path = `${ROOT}.options.${name}`;
    if (!/^[A-Za-z]\w*$/.test(name))
      throw composeError(
        mark,
        `${path}: an option is a variable; use a letter, then letters, digits and "_"`,
      );
    options.set(name, readOption(mapping(value, path), path));
  }
  return {
    file,
    text: content,
    name: word(head, 'name'),
    version: word(head, 'version'),
    description: optional(head, ROOT, 'description', text) ?? '',
    notes: optional(head, ROOT, 'notes', text) ?? '',
    options,
  };
}

function word(head: MappingNode, key: string): string {
  const value = optional(head, ROOT, key, writtenText) ?? '';
  if (/^[A-Za-z0-9][\w.+-]{0,62}$/.test(value)) return value;
  throw composeError(
    (head.entries.get(key) ?? head).mark,
    `${ROOT} needs a \`${key}\` of up to 63 letters, digits, ".", "_", "+" and "-"`,
  );
}

function readOption(node: MappingNode, path: string): PackageOption {
  const types = Object.keys(OPTION_KEYS) as PackageOption['type'][];
  const type = optional(node, path, 'type', choice(types)) ?? 'string';
  checkKeys(node, path, { known: ['type', 'description', ...OPTION_KEYS[type]] }, []);
  const written = (list: YamlNode, at: string): string[] =>
    itemsOf(list, at).map((item) => writtenText(...item));
  const option = compact({
    type,
    description: optional(node, path, 'description', text) ?? '',
    default: optional(node, path, 'default', writtenText),
    choices: optional(node, path, 'choices', written),
    min: optional(node, path, 'min', integer(-Infinity)),
    max: optional(node, path, 'max', integer(-Infinity)),
    generate: optional(node, path, 'generate', bool),
  });
  if (option.default === undefined || fits(option, option.default)) return option;
  throw composeError(node.mark, `${path}.default must be ${rangeOf(option)}, but is "${option.default}"`);
}

function fits({ type, choices, min = -Infinity, max = Infinity }: PackageOption, value: string): boolean {
  switch (type) {
    case 'string':
      return choices?.includes(value) ?? true;
    case 'integer':
      // A leading 0 would be read as octal.
      return /^(0|-?[1-9]\d{0,14})$/.test(value) && Number(value) >= min && Number(value) <= max;
    case 'boolean':
      return /^(true|false)$/i.test(value);
    case 'secret':
      return value !== '';
  }
}

/** Describes the values that the option accepts. */
export function rangeOf({ type, choices, min, max }: PackageOption): string {
  switch (type) {
    case 'string':
      return choices === undefined ? 'a string' : `one of ${choices.join(', ')}`;
    case 'integer':
      return `a whole number${min === undefined ? '' : ` from ${min}`}${max === undefined ? '' : ` up to ${max}`}`;
    case 'boolean':
      return 'true or false';
    case 'secret':
      return 'a secret';
  }
}

/**
 * Throws INVALID_ARGUMENT listing every unknown, invalid or missing value. Secrets may be missing: they may exist
 * already.
 */
export function checkValues(from: Package, values: OptionValues): void {
  const { options } = from;
  const problems = [...values.keys()]
    .filter((name) => !options.has(name))
    .map((name) => `unknown option ${name}.${didYouMean(name, options.keys())}`);
  for (const [name, option] of options) {
    const value = values.get(name) ?? option.default;
    if (value === undefined && option.type !== 'secret') problems.push(missing(name, option));
    if (value !== undefined && !fits(option, value))
      problems.push(`${name} must be ${rangeOf(option)}, but is "${value}"`);
  }
  rejectValues(from, problems);
}

/**
 * Requires a new value for an option that becomes a secret (the old value is public) or stops being one (it is
 * unreadable).
 */
export function checkSecrecy(before: Package, after: Package, given: OptionValues): void {
  const problems = [...after.options].flatMap(([name, { type }]) => {
    const was = before.options.get(name)?.type ?? type;
    if (given.has(name) || (was === 'secret') === (type === 'secret')) return [];
    return [
      `${name} is a secret in only one of the two versions; upgrade to this one with --set ${name}=VALUE`,
    ];
  });
  rejectValues(after, problems);
}

/** The error for a required option without a value. */
export function missing(name: string, option: PackageOption): string {
  return `${name} is required (${option.description || rangeOf(option)}): --set ${name}=VALUE`;
}

/** Throws INVALID_ARGUMENT if there are problems. */
export function rejectValues({ name, version }: Package, problems: readonly string[]): void {
  if (problems.length > 0)
    throw new SwarmdError(
      'INVALID_ARGUMENT',
      `options of ${name} ${version}:\n  ${problems.map(escapeValue).join('\n  ')}`,
    );
}
