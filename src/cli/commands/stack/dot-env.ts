/** Finds out what a project takes from its `.env`, so that a later command notices that the file is missing (ADR 174). */
import { containersOf } from '../../../model/pod.ts';
import type { Side } from '../../../model/stack/environment-guard.ts';
import { DOT_ENV_NAMES_MAX } from '../../../model/stack/limits.ts';
import type { DeployedFrom } from '../../../model/stack/objects.ts';
import type { Project } from '../../../projects/find.ts';
import type { Lookup } from '../../../stacks/compose/substitute.ts';
import { splitVariable } from '../../../stacks/plan/fields.ts';
import type { CliEnv } from '../../context.ts';
import { planIfLoadable } from '../project/declared.ts';

export function shellOnlyOf({ env }: CliEnv, { files }: Project): Pick<Side, 'shellOnly'> {
  return files.envFile?.length ? {} : { shellOnly: Object.keys(env) };
}

/**
 * Adds the names of the variables that come from `.env`.
 * @param earlier the names that the stack has. They stay while the shell sets them in place of the file.
 */
export async function withDotEnv(
  cli: CliEnv,
  from: DeployedFrom,
  project: Project,
  earlier: readonly string[] = [],
): Promise<DeployedFrom> {
  if (from.envFiles?.length !== 0) return from;
  const isInShell = (name: string): boolean => cli.env[name] !== undefined;
  const used = project.files.envFile?.length ? await usedVariables(project) : [];
  const names = new Set([...used.filter((name) => !isInShell(name)), ...earlier.filter(isInShell)]);
  return names.size === 0 ? from : { ...from, dotEnv: [...names].sort().slice(0, DOT_ENV_NAMES_MAX) };
}

/** The variables that are set, and that the files refer to or pass on with `env_file`. */
async function usedVariables({ input, files }: Project): Promise<string[]> {
  const asked: string[] = [];
  const environment: Lookup = (name) => {
    asked.push(name);
    return input.environment(name);
  };
  const plan = await planIfLoadable({ input: { ...input, environment }, files });
  const passed = (plan?.services ?? [])
    .flatMap(({ task }) => containersOf(task).flatMap(({ env }) => env.map(splitVariable)))
    .flatMap(([name, value]) => (input.environment(name) === value ? name : []));
  return [...asked.filter((name) => input.environment(name) !== undefined), ...passed];
}
