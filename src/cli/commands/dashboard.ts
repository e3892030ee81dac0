/** `dashboard`: serves the web dashboard until interrupted. */
import { SwarmdError } from '../../base/errors.ts';
import type { Run, SwarmdCommand } from '../command.ts';
import type { CliEnv } from '../context.ts';
import { FlagReader } from '../flags/values.ts';
import { withApi, withConnectionFlags } from '../connection/host.ts';
import { printLine } from '../output/format.ts';

/** The default port. It is fixed so that it can be forwarded with ssh in advance. */
const PORT = 8377;

export function registerDashboard(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('dashboard', 'show the state and problems of the cluster in a browser')
    .value('--port <port>', `local port to listen on (default: ${PORT}, or a free port if that is in use)`);
  withConnectionFlags(command).run(run, (_args, self) => dashboard(run.cli, self));
}

async function dashboard(cli: CliEnv, command: SwarmdCommand): Promise<number> {
  const { interrupt: signal, clock } = cli;
  const requested = new FlagReader(command.opts()).integer('port', 0, 65_535);
  const port = requested ?? ((await cli.isPortFree(PORT)) ? PORT : 0);
  // Loaded lazily to keep other commands' startup fast.
  const { serveDashboard } = await import('../../dashboard/server/server.ts');
  const { withSummaries } = await import('../../compat/dashboard/summary-fallback.ts');
  return await withApi(command, cli, async (api) => {
    // Report connection errors in the terminal, before a page is opened.
    await api.call('node.list', {}).catch((error: unknown) => {
      // Without a leader the pages show the last known state.
      if (!(error instanceof SwarmdError && error.code === 'NO_LEADER')) throw error;
    });
    const dashboard = await serveDashboard({ port, api: withSummaries(api, clock, signal), clock, signal });
    printLine(cli, `The dashboard is at ${dashboard.address}`);
    printLine(cli, 'Anyone with this address has your access to the cluster. Press Ctrl-C to stop.');
    if (!signal.aborted)
      await new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }));
    await dashboard.close();
    return 0;
  });
}
