/** `stack inspect`. */
import type { StackView } from '../../../model/stack/api.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { forEachRef } from '../../connection/lookup.ts';
import { printInspect } from '../../output/format.ts';
import { prettyStack } from '../../../presentation/pretty.ts';
import { requireStacks } from './managers.ts';

export function registerStackInspect(parent: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = parent
    .sub('inspect', 'show details of stacks')
    .argument('<stack...>', 'names')
    .value('-f, --format <format>', 'json or a template')
    .flag('--pretty', 'print in a human-readable format');
  withConnectionFlags(command).run(run, (names, self) =>
    withApi(self, cli, async (api) => {
      const { format, pretty } = self.opts<{ format?: string; pretty?: boolean }>();
      const signal = cli.interrupt;
      await requireStacks(api, 'stack inspect', signal);
      const found: StackView[] = [];
      const exitCode = await forEachRef(cli, names, async (stack) => {
        found.push(await api.call('stack.inspect', { stack }, { signal }));
      });
      if (pretty === true) cli.terminal.stdout.write(found.map(prettyStack).join('\n'));
      else printInspect(cli, found, format);
      return exitCode;
    }),
  );
}
