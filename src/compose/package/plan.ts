/**
 * The stack that a package amounts to with the values of its options.
 *
 * Invariants: a package sees its options, and neither the environment nor the files of whoever installs it; the value of a
 * secret option reaches nothing but its secret; a secret that exists stays unless another value is given.
 */
import { Buffer } from 'node:buffer';
import { SwarmdError } from '../../base/errors.ts';
import { type Random, randomBase36 } from '../../base/random.ts';
import { refuse } from '../../base/result.ts';
import type { ExistingObjects } from '../diff.ts';
import { fileIdsOf, versionsOf, withFileName } from '../file-versions.ts';
import { loadStack, type StackPlan } from '../load-stack.ts';
import { checkValues, missing, type OptionValues, type Package, rejectValues } from './package.ts';
import { substitute } from '../substitute.ts';

/** Characters of a secret that is made up: 165 bits. */
const GENERATED_LENGTH = 32;
/** Where relative paths lead, so that they can be found. */
const NO_FOLDER = '/swarmd-package-has-no-folder';

/** What the file is read with in place of a secret's value. */
const standIn = (option: string): string => `<secret option ${option}>`;
const base64 = (text: string): string => Buffer.from(text).toString('base64');

type Existing = Pick<ExistingObjects, 'services' | 'secrets'>;

function variableOf({ options }: Package, values: OptionValues, name: string): string | undefined {
  const option = options.get(name);
  return option?.type === 'secret' ? standIn(name) : (values.get(name) ?? option?.default);
}

/** The package's notes with its options filled in. */
export function notesOf(from: Package, values: OptionValues): string {
  const filled = substitute(from.notes, (name) => variableOf(from, values, name));
  return (filled.ok ? filled.value.text : from.notes).trimEnd();
}

/** Plans the package as `stack`, which has `existing` by now. Throws INVALID_ARGUMENT for values, COMPOSE for the file. */
export function planPackage(
  from: Package,
  stack: string,
  values: OptionValues,
  existing: Existing,
  random: Random,
): StackPlan {
  checkValues(from, values);
  let plan = loadStack({
    sources: [from],
    stack,
    environment: (name) => variableOf(from, values, name),
    readFile: () => refuse('a package reads no other file; write what it needs into it, with `content`'),
    directory: NO_FOLDER,
    home: NO_FOLDER,
  });
  if (JSON.stringify(plan.services).includes(NO_FOLDER))
    throw new SwarmdError(
      'COMPOSE',
      `${from.file}: a package has no folder; write absolute paths of the nodes, or use volumes`,
    );
  const problems: string[] = [];
  for (const [name, option] of from.options) {
    if (option.type !== 'secret') continue;
    const declared = secretOf(from, plan, name);
    // Called after its option, it is found again by a version of the package that declares it under another key.
    const secret = plan.versioned.secrets.has(declared) ? `${stack}.${name}` : declared;
    plan = withFileName(plan, 'secret', declared, secret);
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
  const own = secrets.find(({ data }) => data === base64(standIn(option)));
  const payloads = [...secrets, ...configs]
    .filter((spec) => spec !== own)
    .map(({ data }) => Buffer.from(data, 'base64').toString());
  if (own !== undefined && !JSON.stringify([services, networks, payloads]).includes(standIn(option)))
    return own.name;
  throw new SwarmdError(
    'COMPOSE',
    `${file}: the secret option ${option} must be the content of one secret (\`environment: ${option}\` under \`secrets\`) and stand nowhere else`,
  );
}

/** The version of a secret that the stack's services have, else its newest. */
function versionInUse(plan: StackPlan, name: string, { services, secrets }: Existing): string | undefined {
  const used = fileIdsOf(services.map(({ spec }) => spec.task));
  const versions = versionsOf(plan, 'secret', name, secrets);
  return (versions.find(({ id }) => used.has(id)) ?? versions[0])?.spec.name;
}

function keeping(plan: StackPlan, name: string, version: string): StackPlan {
  const secrets = plan.secrets.filter((spec) => spec.name !== name);
  return withFileName({ ...plan, secrets }, 'secret', name, version);
}
