/** `service replace-task`. */
import type { Run, SwarmdCommand } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { forEachRef } from '../../connection/lookup.ts';
import { printLine } from '../../output/format.ts';

export function registerServiceReplaceTask(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('replace-task', 'stop tasks, which their services replace in the same slots')
    .argument('<task...>', 'id, or SERVICE.SLOT');
  withConnectionFlags(command).run(run, (refs, self) =>
    withApi(self, run.cli, (api) =>
      forEachRef(run.cli, refs, async (ref) => {
        await api.call('task.remove', { ref });
        printLine(run.cli, ref);
      }),
    ),
  );
}
