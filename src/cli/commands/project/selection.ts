/** Loads the project of a command, in whichever format its files have. */
import type { CliEnv } from '../../context.ts';
import { type Selection, loadProject } from '../../../projects/load.ts';
import type { SwarmdCommand } from '../../command.ts';
import { findProject } from './find-project.ts';
import { loadAnyFormat } from '../stack/manifests.ts';
import { workspaceOf } from '../stack/compose-files.ts';

export async function loadSelection(
  cli: CliEnv,
  command: SwarmdCommand,
  keys: readonly string[],
  { isDeployed = false, startsNothing = false } = {},
): Promise<Selection> {
  const { input, files } = await findProject(cli, command);
  return await loadProject(workspaceOf(cli), { input: { ...input, startsNothing }, files }, keys, (one) =>
    loadAnyFormat(cli, command, one, files, isDeployed),
  );
}
