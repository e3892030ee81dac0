/** The variables of a task: those that Marathon and Mesos set, and the definition's own, which win. */
import type { SecretId } from '../../../model/ids.ts';
import type { FileReference, Labels } from '../../../model/spec.ts';
import type { Field } from '../field.ts';
import type { Resources } from './policies.ts';
import { variableName } from './ports.ts';
import { SANDBOX, type Sandbox, type SecretFinder, secretReference } from './sandbox.ts';
import { literal, shellCommand } from './values.ts';

/** Marathon leaves out labels with a longer key or value. */
const LABEL_LENGTH_MAX = 512;
const MASTER_NAME = /(?<![\w.-])(?:leader|master|marathon)\.mesos\b/;

export function taskVariables(id: string, labels: Labels, isProcess: boolean): Map<string, string> {
  const short = Object.entries(labels).filter(
    ([key, value]) => Math.max(key.length, value.length) < LABEL_LENGTH_MAX,
  );
  return new Map([
    ['HOST', '{{.Node.Address}}'],
    ['LIBPROCESS_IP', '{{.Node.Address}}'],
    ['MESOS_TASK_ID', `${id.slice(1).replaceAll('/', '_')}.{{.Task.ID}}`],
    ['MESOS_SANDBOX', isProcess ? '.' : SANDBOX],
    ['MARATHON_APP_ID', id],
    ['MARATHON_APP_LABELS', short.map(([key]) => variableName(key)).join(' ')],
    ...short.map(([key, value]) => [`MARATHON_APP_LABEL_${variableName(key)}`, literal(value)] as const),
  ]);
}

export function resourceVariables(prefix: string, { cpus, mem, disk, gpus }: Resources): Map<string, string> {
  const decimal = (value: number): string => (Number.isInteger(value) ? value.toFixed(1) : String(value));
  return new Map([
    [`${prefix}_RESOURCE_CPUS`, decimal(cpus)],
    [`${prefix}_RESOURCE_MEM`, decimal(mem)],
    [`${prefix}_RESOURCE_DISK`, decimal(disk)],
    [`${prefix}_RESOURCE_GPUS`, String(gpus)],
  ]);
}

/** The text of a command or variable. Notes what it expects of its surroundings. */
export function taskText(field: Field, sandbox: Sandbox): string {
  const text = field.text();
  const master = MASTER_NAME.exec(text)?.[0];
  if (master !== undefined)
    field.warn(`${master} does not exist here: there is no Mesos or Marathon to call`);
  if (text.includes('MESOS_SANDBOX') || text.includes(SANDBOX)) sandbox.use();
  return text;
}

/**
 * Runs a script as Mesos does. A process learns its directory only when it starts, and Mesos's own containerizer starts
 * in the sandbox unless the image names a directory.
 */
export function scriptCommand(
  script: string,
  runner: 'process' | 'mesos' | 'docker',
  sandbox: Sandbox,
): string[] {
  if (!sandbox.isUsed || runner === 'docker') return shellCommand(script);
  const prelude = runner === 'process' ? 'export MESOS_SANDBOX="$PWD"' : `[ "$PWD" != / ] || cd ${SANDBOX}`;
  return shellCommand(`${prelude}; ${script}`);
}

/** Merges `written` over `generated`; of several mappings the last wins. */
export function readEnvironment(
  generated: Iterable<readonly [string, string]>,
  written: readonly (Field | undefined)[],
  findSecret: SecretFinder,
  sandbox: Sandbox,
): { readonly env: string[]; readonly secrets: FileReference<SecretId>[] } {
  const values = new Map(generated);
  const secrets: FileReference<SecretId>[] = [];
  for (const [name, field] of new Map(written.flatMap((one) => one?.entries() ?? []))) {
    if (field.node.kind === 'mapping') {
      values.delete(name);
      secrets.push({ ...secretReference(findSecret(field.required('secret')), name), variable: true });
    } else values.set(name, literal(taskText(field, sandbox)));
  }
  return { env: Array.from(values, ([name, value]) => `${name}=${value}`).sort(), secrets };
}
