/** `stack config`. */
import type { StackWarning } from '../../../compose/yaml/reader.ts';
import { UsageError, fullName, type Run, type SwarmdCommand } from '../../command.ts';
import { printError, printRaw } from '../../output/format.ts';
import { ENV_FILE, loadSources, readSources, type StackFiles, warningText } from './compose-files.ts';

export function registerStackConfig(parent: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = parent
    .sub('config', 'show the one file that compose files amount to, after checking it')
    .list('-c, --compose-file <file>', 'compose file, "-" for standard input; several are merged')
    .list('--env-file <file>', ENV_FILE)
    .flag('--skip-interpolation', 'leave variables as they are, and check nothing');
  command.run(run, async (_args, self) => {
    const flags = self.opts<StackFiles & { skipInterpolation?: boolean }>();
    if (flags.composeFile.length === 0)
      throw new UsageError('give at least one compose file with -c', fullName(self), 1);
    const { renderStack } = await import('../../../compose/render.ts');
    // The name of the stack appears nowhere in the file.
    const input = await readSources(cli, 'stack', flags);
    const warnings: StackWarning[] = [];
    if (flags.skipInterpolation !== true) warnings.push(...(await loadSources(cli, input, flags)).warnings);
    const text = renderStack(input, flags.skipInterpolation !== true, warnings);
    for (const line of new Set(warnings.map(warningText))) printError(cli, `warning: ${line}`);
    printRaw(cli, text);
    return 0;
  });
}
