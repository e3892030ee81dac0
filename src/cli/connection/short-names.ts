/** Lets the commands of the cluster take a service's short name in a project's directory (ADR 173). */
import { hasCode, SwarmdError } from '../../base/errors.ts';
import type { ApiConnection, CliEnv } from '../context.ts';

/**
 * Turns `web` and `web.1` into `shop_web` and `shop_web.1`, and returns any other reference as it is.
 * A service whose full name is `web` comes first. The prefix of an id comes last, because `db` can be one.
 */
export async function fullRef(cli: CliEnv, api: ApiConnection, ref: string): Promise<string> {
  const stack = await reachableStack(cli, api);
  return stack === null ? ref : await refIn(api, stack, ref);
}

/** Like {@link fullRef}, for a command that would wait. In a project, throws unless a service or task has the name. */
export async function knownRef(cli: CliEnv, api: ApiConnection, typed: string): Promise<string> {
  const stack = await reachableStack(cli, api);
  if (stack === null) return typed;
  const ref = await refIn(api, stack, typed);
  await api.call('service.inspect', { ref }).catch(async (error: unknown) => {
    await api.call('task.inspect', { ref }).catch(() => Promise.reject(error));
  });
  return ref;
}

async function refIn(api: ApiConnection, stack: string, ref: string): Promise<string> {
  const names = new Set((await api.call('service.list', { stack })).map(({ spec }) => spec.name));
  const key = [ref, ref.replace(/\.\d+$/, '')].find((one) => names.has(`${stack}_${one}`));
  return key === undefined || (await isFullName(api, key)) ? ref : `${stack}_${ref}`;
}

/** A token for other stacks works in any directory. */
async function reachableStack(cli: CliEnv, api: ApiConnection): Promise<string | null> {
  const stack = await nearestStack(cli, api);
  if (stack === null) return null;
  const { mayReach } = await import('../../projects/permitted.ts');
  return (await mayReach(api, stack)) ? stack : null;
}

/** Null outside a project. A mistake in its files must not stop a command that does not need them. */
async function nearestStack(cli: CliEnv, api: ApiConnection): Promise<string | null> {
  const named = cli.env['COMPOSE_PROJECT_NAME'];
  if (named) return named;
  const { findNearestProject } = await import('../commands/project/find-project.ts');
  const silent = { ...cli, terminal: { ...cli.terminal, stderr: { write() {} } } };
  try {
    const { input } = await findNearestProject(silent, api);
    return (await import('../../stacks/compose/load-stack.ts')).readStackName(input);
  } catch (error) {
    if (error instanceof SwarmdError) return null;
    throw error;
  }
}

async function isFullName(api: ApiConnection, ref: string): Promise<boolean> {
  try {
    return (await api.call('service.inspect', { ref })).spec.name === ref;
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND', 'AMBIGUOUS')) return false;
    throw error;
  }
}
