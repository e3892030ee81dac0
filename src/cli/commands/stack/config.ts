/** `stack config`. */
import type { StackWarning } from '../../../stacks/compose/yaml/reader.ts';
import type { Manifests } from '../../../stacks/formats/detect.ts';
import { UsageError, fullName, type Run, type SwarmdCommand } from '../../command.ts';
import type { CliEnv } from '../../context.ts';
import { printError, printRaw, printWarnings, reporterOf } from '../../output/format.ts';
import { ENV_FILE, FILES_FLAG, PROFILE, TRAEFIK_FLAG, workspaceOf } from './compose-files.ts';
import { loadSources, readSources, type StackFiles, warningText } from '../../../projects/sources.ts';
import { reportWarnings, hintAtTraefikLabels } from '../../../projects/warnings.ts';
import { manifestsOf } from './manifests.ts';

export function registerStackConfig(parent: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = parent
    .sub('config', 'validate stack files and print them as one compose file')
    .argument('[stack]', 'name of the stack')
    .list(...FILES_FLAG)
    .list('--env-file <file>', ENV_FILE)
    .list('--profile <name>', PROFILE)
    .flag(...TRAEFIK_FLAG)
    .flag('--skip-interpolation', 'do not interpolate variables or validate');
  command.run(run, async ([name = null], self) => {
    const flags = self.opts<StackFiles & { skipInterpolation?: boolean }>();
    if (flags.composeFile.length === 0)
      throw new UsageError('specify at least one compose file with -c', fullName(self), 1);
    if (flags.skipInterpolation === true && flags.traefikLabels === true)
      throw new UsageError('--traefik-labels and --skip-interpolation cannot be combined', fullName(self));
    const { renderStack } = await import('../../../stacks/compose/render.ts');
    // Any name will do for validation, but it must not appear in the output as COMPOSE_PROJECT_NAME.
    const input = await readSources(workspaceOf(cli), name ?? 'stack', flags);
    const manifests = await manifestsOf(cli, input, flags);
    if (manifests !== null) return await printAsCompose(cli, manifests, name);
    const plan = flags.skipInterpolation === true ? null : await loadSources(workspaceOf(cli), input, flags);
    const warnings: StackWarning[] = [...(plan?.warnings ?? [])];
    const text = renderStack({ ...input, stack: name }, flags.skipInterpolation !== true, warnings);
    if (plan !== null && flags.traefikLabels === true)
      reportWarnings(reporterOf(cli), { ...plan, warnings }, false);
    else for (const line of new Set(warnings.map(warningText))) printError(cli, `warning: ${line}`);
    if (plan !== null) hintAtTraefikLabels(reporterOf(cli), plan, flags);
    printRaw(cli, text);
    return 0;
  });
}

async function printAsCompose(cli: CliEnv, manifests: Manifests, name: string | null): Promise<number> {
  const { convertToCompose } = await import('../../../stacks/formats/load.ts');
  const { plan, text, warnings } = convertToCompose(manifests, name);
  reportWarnings(reporterOf(cli), plan, false);
  printWarnings(cli, warnings);
  printRaw(cli, text);
  return 0;
}
