/** Chooses between the directory that the shell shows and the one to which its links lead (ADR 170). */
import { realpathSync } from 'node:fs';
import { resolve } from 'node:path';
import { SwarmdError } from '../../../base/errors.ts';
import { allMounts } from '../../../model/pod.ts';
import { boundPath, pathInside } from '../../../model/volumes/directories.ts';
import { type ProjectFlags, readProject, withPwd } from '../../../projects/find.ts';
import type { ApiCaller, Workspace } from '../../../projects/ports.ts';

type Ask = (work: (api: ApiCaller) => Promise<boolean>) => Promise<boolean>;

/**
 * The workspace with `PWD` as its directory, which is how Compose names a project in `app/current`. A project that
 * was deployed from the link's target keeps that name and those paths.
 */
export async function inLogicalDirectory(
  workspace: Workspace,
  flags: ProjectFlags,
  ask: Ask,
): Promise<Workspace> {
  const cwd = logicalDirectory(workspace);
  if (cwd === workspace.cwd) return workspace;
  const [logical, physical] = [
    await identify({ ...workspace, cwd }, flags),
    await identify(workspace, flags),
  ];
  if (logical === null) return workspace;
  if (physical === null || physical.directory === logical.directory) return { ...workspace, cwd };
  const isDeployed = async (api: ApiCaller): Promise<boolean> => {
    const services = await api.call('service.list', { stack: physical.stack });
    const paths = services
      .flatMap(({ spec }) => allMounts(spec.task))
      .flatMap((mount) => boundPath(mount) ?? []);
    if (physical.stack === logical.stack)
      return paths.some((path) => pathInside(physical.directory, path) !== null);
    if (services.length > 0) return true;
    const { volumes } = await api.call('volume.list', { name: null });
    return volumes.some(({ name }) => name.startsWith(`${physical.stack}_`));
  };
  return (await ask(isDeployed)) ? workspace : { ...workspace, cwd };
}

function logicalDirectory({ cwd, env }: Workspace): string {
  const stated = resolve(cwd, env['PWD'] ?? '.');
  try {
    return stated === cwd || realpathSync(stated) !== realpathSync(cwd) ? cwd : stated;
  } catch {
    return cwd;
  }
}

/** Null if there is no project. */
async function identify(
  workspace: Workspace,
  flags: ProjectFlags,
): Promise<{ stack: string; directory: string } | null> {
  const { readStackName } = await import('../../../stacks/compose/load-stack.ts');
  try {
    const { input } = await readProject(withPwd({ ...workspace, report() {} }), flags);
    return { stack: readStackName(input), directory: input.directory };
  } catch (error) {
    if (error instanceof SwarmdError) return null;
    throw error;
  }
}
