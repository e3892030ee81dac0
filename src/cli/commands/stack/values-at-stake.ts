/** Finds out which of a stack's values a deployment by hand lacks, or would replace (ADR 174). */
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { firstNames } from '../../../base/counted.ts';
import { NO_DOT_ENV, type ValueFile, VALUES_BYTES_MAX } from '../../../model/follow/values.ts';
import type { Service } from '../../../model/objects.ts';
import { containersOf } from '../../../model/pod.ts';
import type { StackChanges } from '../../../model/stack/api.ts';
import {
  type Difference,
  KEPT_VALUES,
  lostVariables,
  MISSING_DOT_ENV,
  OTHER_DIRECTORY,
  type Side,
} from '../../../model/stack/environment-guard.ts';
import type { FormerOrigin } from '../../../model/stack/objects.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import type { Project } from '../../../projects/find.ts';
import { parseEnvFile } from '../../../stacks/compose/env-file.ts';
import type { LoadStackInput, StackPlan } from '../../../stacks/compose/load-stack.ts';
import { changedSince, credentialMarks } from '../../../stacks/plan/credential-marks.ts';
import { isCredentialName } from '../../../stacks/plan/fields.ts';
import { checkoutRoot } from '../../checkout-marks.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { traceLoad } from '../follow/checkout-values.ts';
import { readValueFile } from '../follow/given-values.ts';
import { compareValues, keptNames } from '../follow/replaced-values.ts';
import { changedPasswords } from './changed-passwords.ts';
import { lostFromShell, notFromShell } from './dot-env.ts';
import { changedOnReturn } from './former-origin.ts';

function missingFromShell(names: readonly string[]): Difference {
  return { deployed: `${firstNames(names)} from the shell`, next: 'not set in this shell' };
}

export interface Deploying {
  readonly plan: StackPlan;
  /** Absent for `stack deploy`, which is guarded only if the stack follows a repository. */
  readonly project?: Project;
  /** Whether it leaves this service as it is. If that is a deployed one, the stack still comes from where it did. */
  readonly spares?: (service: string, isDeployed: boolean) => boolean;
  /** For `run`: the dependencies that it creates. It does not make this directory the stack's checkout. */
  readonly creates?: readonly string[];
  /** For `run`: the service that its job copies. */
  readonly job?: string;
  /** It changes no deployed service. */
  readonly onlyCreates?: boolean;
}

export type Replaced = (preview: () => Promise<StackChanges | null>) => Promise<readonly string[]>;

interface Compared {
  readonly deployed: Side;
  readonly next: Side;
  readonly existing: readonly Service[];
  readonly former: FormerOrigin | undefined;
  /** The stack follows a repository as a project, or did so until it was taken down. */
  readonly keepsValues: boolean;
}

export interface Stakes {
  readonly differences: readonly Difference[];
  /** These count as differences only if values would be replaced. */
  readonly doubts: readonly Difference[];
  readonly replaced: Replaced;
  /** Set in another directory than the stack's: the passwords that its files, and not the shell, would replace. */
  readonly replacedByClone?: Replaced;
}

export async function valuesAtStake(
  cli: CliEnv,
  api: ApiConnection,
  { plan, project, spares, creates = [], job, onlyCreates = false }: Deploying,
  { deployed, next, existing, former, keepsValues }: Compared,
): Promise<Stakes> {
  const specs = existing.flatMap(({ spec }) => (isOneOff(spec) ? [] : spec));
  const names = new Set(specs.map(({ name }) => name));
  const earlier = { services: specs, former, shell: deployed.shell };
  const changing = plan.services.filter(({ name }) => spares?.(name, names.has(name)) !== true);
  const created = plan.services.filter(({ name }) => creates.includes(name));
  const isElsewhere = deployed.directory !== next.directory;
  const lost = project ? await lostFromShell(cli, project, changing, earlier, isElsewhere) : [];
  // Only the managers can compare a password that goes into a secret.
  const absent = (deployed.shell ?? []).filter(
    (name) => isCredentialName(name) && cli.env[name] === undefined,
  );
  const replacedByClone =
    (clone: Project): Replaced =>
    async (preview) => {
      const started = [...changing, ...plan.services.filter(({ name }) => name === job)];
      const marksOf = (service: string): string[] =>
        credentialMarks(specs.filter(({ name }) => name === service));
      // A preview asks the registries, so it is made only for what the managers alone can compare.
      const hasSecrets = specs.length > 0 && plan.secrets.length > 0 && !onlyCreates;
      const passwords = [
        ...(await changedPasswords(clone, started, earlier)),
        // `up` of some services makes this directory the checkout of all.
        ...changedOnReturn(former, specs, job === undefined ? plan.services : started, plan.secrets),
        ...started.flatMap((spec) => changedSince(marksOf(spec.name), [spec])),
        ...(hasSecrets ? changedCredentials(await preview(), plan, existing) : []),
      ];
      return withoutFlags(await notFromShell(cli, clone, plan, passwords));
    };
  return {
    ...(project &&
      isElsewhere &&
      deployed.directory !== undefined && { replacedByClone: replacedByClone(project) }),
    differences: lost.length > 0 ? [missingFromShell(lost)] : [],
    doubts: [
      ...(isElsewhere && absent.length > 0 && plan.secrets.length > 0 ? [missingFromShell(absent)] : []),
      ...(deployed.dotEnv && next.shellOnly ? [MISSING_DOT_ENV] : []),
      ...(keepsValues ? [KEPT_VALUES] : []),
      ...(isElsewhere && created.length > 0 ? [OTHER_DIRECTORY] : []),
    ],
    async replaced(preview) {
      const kept = keepsValues ? await keptOtherwise(cli, api, plan.name, project?.input) : [];
      if (keepsValues && deployed.isFollowed) return kept;
      const passwords = [
        ...kept,
        ...[...lostVariables(deployed, next), ...lost].filter(isCredentialName),
        ...changedOnReturn(former, specs, onlyCreates ? created : plan.services, plan.secrets),
        ...changedSince([...credentialMarks(specs), ...(former?.credentials ?? [])], created, plan.secrets),
        ...(project ? await changedPasswords(project, changing, earlier) : []),
        ...(specs.length === 0 || onlyCreates ? [] : changedCredentials(await preview(), plan, existing)),
      ];
      return withoutFlags(passwords);
    },
  };
}

/** A flag such as `--requirepass` usually has the value of a variable that is named already. */
function withoutFlags(passwords: readonly string[]): string[] {
  const variables = passwords.filter((name) => !name.startsWith('--'));
  return [...new Set(variables.length > 0 ? variables : passwords)];
}

/** The values of a followed stack that this machine lacks, or has with another content. */
async function keptOtherwise(
  cli: CliEnv,
  api: ApiConnection,
  stack: string,
  input: LoadStackInput | undefined,
): Promise<readonly string[]> {
  const kept = await keptNames(api, stack);
  const root = input && (checkoutRoot(input.directory) ?? input.directory);
  const files = new Map<string, ValueFile | null>();
  for (const path of kept.files) {
    const file = root === undefined ? '' : join(root, path);
    const isHere = existsSync(file) && statSync(file).isFile() && statSync(file).size <= VALUES_BYTES_MAX;
    files.set(path, isHere ? await readValueFile(cli, file) : null);
  }
  // `--env-file app.env` keeps an `env_file` as variables too. Unless the project uses those, the file stands for them.
  const ofFiles = new Set(files.values().flatMap(assignedNames));
  for (const name of input && ofFiles.size > 0 ? traceLoad(input).names : []) ofFiles.delete(name);
  const variables = kept.variables
    .filter((name) => name !== NO_DOT_ENV && !ofFiles.has(name))
    .map((name) => [name, input?.environment(name) ?? null] as const);
  const change = { variables: Object.fromEntries(variables), files: Object.fromEntries(files) };
  return (await compareValues(api, stack, change)).replaced;
}

function assignedNames(file: ValueFile | null): string[] {
  const read = file && parseEnvFile(Buffer.from(file.data, 'base64'), 'compose', () => undefined);
  return read?.ok ? read.value.assignments.map(({ name }) => name) : [];
}

/** A stack that keeps no values has its passwords in its services' variables, and in the secrets of its files. */
function changedCredentials(
  planned: StackChanges | null,
  { secrets }: StackPlan,
  existing: readonly Service[],
): string[] {
  const hasVariable = (service: string, name: string): boolean =>
    existing
      .filter(({ spec }) => spec.name === service)
      .flatMap(({ spec }) => containersOf(spec.task).flatMap(({ env }) => env))
      .some((entry) => entry.startsWith(`${name}=`));
  return (planned?.changes ?? []).flatMap(({ kind, name, fields }) =>
    fields.flatMap(({ path, masked }) => {
      if (masked !== true) return [];
      if (kind === 'secret') return secrets.flatMap((one) => (name.startsWith(one.name) ? one.name : []));
      const variable = path.at(-1) ?? '';
      return path.at(-2) === 'env' && hasVariable(name, variable) ? variable : [];
    }),
  );
}
