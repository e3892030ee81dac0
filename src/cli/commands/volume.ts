/** The `volume` commands. */
import { type Run, type SwarmdCommand } from '../command.ts';
import { withApi, withConnectionFlags } from '../connection/host.ts';
import { forEachRef } from '../connection/lookup.ts';
import { printLine } from '../output/format.ts';

export function registerVolume(program: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const volume = program.sub('volume', 'manage the data of volumes');
  const command = volume
    .sub('abandon', 'stop waiting for the data of volumes, so that their tasks may start empty')
    .argument('<volume...>', 'names, as "service ps" shows them')
    .value('--node <node>', 'host name or id of the node, if several have the volume');
  withConnectionFlags(command).run(run, (names, self) => {
    const { node = null } = self.opts<{ node?: string }>();
    return withApi(self, cli, (api) =>
      forEachRef(cli, names, async (name) => {
        await api.call('volume.abandon', { name, node });
        printLine(cli, name);
      }),
    );
  });
}
