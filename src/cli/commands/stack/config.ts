/** `stack config`. */
import type { StackWarning } from '../../../compose/yaml/reader.ts';
import { UsageError, fullName, type Run, type SwarmdCommand } from '../../command.ts';
import { printError, printRaw } from '../../output/format.ts';
import {
  ENV_FILE,
  PROFILE,
  loadSources,
  readSources,
  type StackFiles,
  warningText,
} from './compose-files.ts';

export function registerStackConfig(parent: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = parent
    .sub('config', 'validate compose files and print the merged result')
    .list('-c, --compose-file <file>', 'compose file, "-" for standard input; several are merged')
    .list('--env-file <file>', ENV_FILE)
    .list('--profile <name>', PROFILE)
    .flag('--skip-interpolation', 'do not interpolate variables or validate');
  command.run(run, async (_args, self) => {
    const flags = self.opts<StackFiles & { skipInterpolation?: boolean }>();
    if (flags.composeFile.length === 0)
      throw new UsageError('specify at least one compose file with -c', fullName(self), 1);
    const { renderStack } = await import('../../../compose/render.ts');
    // Any name will do for validation, but it must not appear in the output as COMPOSE_PROJECT_NAME.
    const input = await readSources(cli, 'stack', flags);
    const warnings: StackWarning[] = [];
    if (flags.skipInterpolation !== true) warnings.push(...(await loadSources(cli, input, flags)).warnings);
    const text = renderStack({ ...input, stack: null }, flags.skipInterpolation !== true, warnings);
    for (const line of new Set(warnings.map(warningText))) printError(cli, `warning: ${line}`);
    printRaw(cli, text);
    return 0;
  });
}
