/** `stack inspect`. */
import type { Run, SwarmdCommand } from '../../command.ts';
import { findEach } from '../../connection/lookup.ts';
import { printInspect } from '../../output/format.ts';
import { prettyStack } from '../../../presentation/pretty.ts';
import { requireStacks } from '../../../projects/level.ts';
import { runWithApi } from '../../connection/run.ts';

export function registerStackInspect(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('inspect', 'show details of stacks')
    .argument('<stack...>', 'names')
    .value('-f, --format <format>', 'json or a template')
    .flag('--pretty', 'print in a human-readable format');
  runWithApi(command, run, async (api, cli, names) => {
    const { format, pretty } = command.opts<{ format?: string; pretty?: boolean }>();
    await requireStacks(api, 'stack inspect');
    const { found, exitCode } = await findEach(cli, names, (stack) => api.call('stack.inspect', { stack }));
    if (pretty === true) cli.terminal.stdout.write(found.map(prettyStack).join('\n'));
    else printInspect(cli, found, format);
    return exitCode;
  });
}
