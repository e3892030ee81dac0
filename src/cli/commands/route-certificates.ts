/** `route ca` and `route retry`. */
import type { Run, SwarmdCommand } from '../command.ts';
import { withApi, withConnectionFlags } from '../connection/host.ts';
import { printError, printLine } from '../output/format.ts';

export function registerRouteCertificates(parent: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const ca = parent.sub(
    'ca',
    "print the root certificate of the cluster's CA for routes, for clients to trust",
  );
  withConnectionFlags(ca).run(run, (_args, self) =>
    withApi(self, cli, async (api) => {
      const { certificatePem } = await api.call('certificate.root', {}, { signal: cli.interrupt });
      for (const line of certificatePem.trimEnd().split('\n')) printLine(cli, line);
      return 0;
    }),
  );
  const retry = parent
    .sub('retry', 'repeat a failed ACME order now')
    .argument('<host>', 'the host name of a route');
  withConnectionFlags(retry).run(run, ([host = ''], self) =>
    withApi(self, cli, async (api) => {
      await api.call('certificate.retry', { host }, { signal: cli.interrupt });
      printError(cli, 'The order is queued; `swarmd route ls` shows its outcome.');
      return 0;
    }),
  );
}
