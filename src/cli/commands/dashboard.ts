/** `dashboard`: the cluster in a browser, while the command runs. */
import type { Run, SwarmdCommand } from '../command.ts';
import type { CliEnv } from '../context.ts';
import { FlagReader } from '../flags/values.ts';
import { withApi, withConnectionFlags } from '../connection/host.ts';
import { printLine } from '../output/format.ts';

/** Listened on unless another is named: known beforehand, it can be forwarded with ssh. */
const PORT = 8377;

export function registerDashboard(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('dashboard', 'show the cluster in a browser: how it is, and what is wrong')
    .value('--port <port>', `port of this machine to listen on (default: ${PORT}, or any when it is taken)`);
  withConnectionFlags(command).run(run, (_args, self) => dashboard(run.cli, self));
}

/** Serves until it is interrupted. */
async function dashboard(cli: CliEnv, command: SwarmdCommand): Promise<number> {
  const { interrupt: signal, clock } = cli;
  const asked = new FlagReader(command.opts()).integer('port', 0, 65_535);
  const port = asked ?? ((await cli.isPortFree(PORT)) ? PORT : 0);
  // Other commands start faster without it.
  const { serveDashboard } = await import('../../dashboard/server/server.ts');
  return await withApi(command, cli, async (api) => {
    // What is wrong with the connection is told here, before anybody opens a page.
    await api.call('node.list', {}, { signal });
    const dashboard = await serveDashboard({ port, api, clock, signal });
    printLine(cli, `The dashboard is at ${dashboard.address}`);
    printLine(cli, 'Whoever has this address can do what this command may. Ctrl-C ends it.');
    if (!signal.aborted)
      await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
    await dashboard.close();
    return 0;
  });
}
