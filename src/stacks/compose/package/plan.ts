/**
 * Builds the stack plan of a package from its option values.
 *
 * - A package can read its options, but not the user's environment or files.
 * - The value of a secret option appears only in its secret.
 * - An existing secret is kept unless a new value is set.
 */
import { Buffer } from 'node:buffer';
import { SwarmdError } from '../../../base/errors.ts';
import { type Random, randomBase36 } from '../../../base/random.ts';
import { refuse } from '../../../base/result.ts';
import type { ExistingObjects } from '../../plan/diff.ts';
import { fileIdsOf, FileVersions, withFileReferences } from '../../plan/file-versions.ts';
import { toDefinition } from '../definition.ts';
import { loadStack, type StackPlan } from '../load-stack.ts';
import type { FormerOptions } from './options-file.ts';
import { checkValues, missing, type OptionValues, type Package, rejectValues } from './package.ts';
import { substitute } from '../substitute.ts';
import { routeFileIds } from '../../../model/routes/files.ts';

/** Length of a generated secret: 165 bits in base 36. */
const GENERATED_LENGTH = 32;
/** A sentinel base directory, by which relative paths are detected and rejected. */
const NO_DIRECTORY = '/swarmd-package-has-no-directory';

/** The placeholder that replaces a secret's value while the file is loaded. */
const placeholder = (option: string): string => `<secret option ${option}>`;
const base64 = (text: string): string => Buffer.from(text).toString('base64');

type Existing = Pick<ExistingObjects, 'services' | 'secrets'>;

function variableOf({ options }: Package, values: OptionValues, name: string): string | undefined {
  const option = options.get(name);
  const value = values.get(name) ?? option?.default;
  if (option?.type === 'boolean') return value?.toLowerCase();
  return option?.type === 'secret' ? placeholder(name) : value;
}

/** The package's notes with its options and the stack's name interpolated. */
export function notesOf(from: Package, stack: string, values: OptionValues): string {
  const filled = substitute(
    from.notes,
    (name) => variableOf(from, values, name) ?? (name === 'COMPOSE_PROJECT_NAME' ? stack : undefined),
  );
  return (filled.ok ? filled.value.text : from.notes).trimEnd();
}

/**
 * Plans the package as `stack`, given its existing objects. Throws INVALID_ARGUMENT for values and COMPOSE for the
 * file.
 */
export function planPackage(
  from: Package,
  stack: string,
  values: OptionValues,
  existing: Existing,
  random: Random,
  former: FormerOptions = new Map(),
): StackPlan {
  checkValues(from, values);
  let plan = loadStack({
    sources: [from],
    stack,
    environment: (name) => variableOf(from, values, name),
    readFile: () => refuse('a package cannot read other files; inline them with `content`'),
    directory: NO_DIRECTORY,
    home: NO_DIRECTORY,
  });
  if (JSON.stringify(plan.services).includes(NO_DIRECTORY))
    throw new SwarmdError(
      'COMPOSE',
      `${from.file}: a package cannot use relative paths; use absolute paths on the nodes, or use volumes`,
    );
  const problems: string[] = [];
  for (const [name, option] of from.options) {
    if (option.type !== 'secret') continue;
    const declared = secretOf(from, plan, name);
    // Name the secret after its option, so that a package version which declares it under another key still finds it.
    const secret = plan.versioned.secrets.has(declared) ? `${stack}.${name}` : declared;
    plan = withSecretName(plan, declared, secret);
    const earlier = former.get(name);
    if (earlier !== undefined) {
      const payload = {
        kind: 'secret',
        name: secret,
        data: base64(earlier.value),
        origin: earlier.origin,
      } as const;
      plan = { ...plan, formerPayloads: [...plan.formerPayloads, payload] };
    }
    const kept = values.has(name) ? undefined : versionInUse(plan, secret, existing);
    const value =
      values.get(name) ?? (option.generate === true ? randomBase36(random, GENERATED_LENGTH) : undefined);
    if (kept !== undefined) plan = keeping(plan, secret, kept);
    else if (value === undefined) problems.push(missing(name, option));
    else
      plan = {
        ...plan,
        secrets: plan.secrets.map((spec) => (spec.name === secret ? { ...spec, data: base64(value) } : spec)),
      };
  }
  rejectValues(from, problems);
  return plan;
}

/** Name of the one secret whose content is the option. */
function secretOf(
  { file }: Package,
  { services, networks, secrets, configs }: StackPlan,
  option: string,
): string {
  const own = secrets.find(({ data }) => data === base64(placeholder(option)));
  const payloads = [...secrets, ...configs]
    .filter((spec) => spec !== own)
    .map(({ data }) => Buffer.from(data, 'base64').toString());
  if (own !== undefined && !JSON.stringify([services, networks, payloads]).includes(placeholder(option)))
    return own.name;
  throw new SwarmdError(
    'COMPOSE',
    `${file}: the secret option ${option} must be the content of one secret (\`environment: ${option}\` under \`secrets\`) and appear nowhere else`,
  );
}

/** The version of a secret that the stack's services use, or else its newest. */
function versionInUse(plan: StackPlan, name: string, { services, secrets }: Existing): string | undefined {
  const used = new Set(services.flatMap(({ spec }) => [...fileIdsOf([spec.task]), ...routeFileIds(spec)]));
  const versions = new FileVersions(toDefinition(plan), 'secret', secrets).of(name);
  return (versions.find(({ id }) => used.has(id)) ?? versions[0])?.spec.name;
}

function keeping(plan: StackPlan, name: string, version: string): StackPlan {
  const secrets = plan.secrets.filter((spec) => spec.name !== name);
  return withSecretName({ ...plan, secrets }, name, version);
}

function withSecretName(plan: StackPlan, from: string, to: string): StackPlan {
  const nameOf = (name: string): string => (name === from ? to : name);
  return {
    ...plan,
    versioned: { ...plan.versioned, secrets: new Set(plan.versioned.secrets.values().map(nameOf)) },
    secrets: plan.secrets.map((spec) => ({ ...spec, name: nameOf(spec.name) })),
    services: withFileReferences(plan.services, (kind, name) => (kind === 'secret' ? nameOf(name) : name)),
  };
}
