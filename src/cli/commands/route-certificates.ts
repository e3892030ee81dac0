/** `route ca` and `route retry`. */
import type { Run, SwarmdCommand } from '../command.ts';
import { printError, printLine } from '../output/format.ts';
import { runWithApi } from '../connection/run.ts';

export function registerRouteCertificates(parent: SwarmdCommand, run: Run): void {
  const ca = parent.sub(
    'ca',
    "print the root certificate of the cluster's CA for routes, for clients to trust",
  );
  runWithApi(ca, run, async (api, cli) => {
    const { certificatePem } = await api.call('certificate.root', {});
    for (const line of certificatePem.trimEnd().split('\n')) printLine(cli, line);
  });
  const retry = parent
    .sub('retry', 'repeat a failed ACME order now')
    .argument('<host>', 'the host name of a route');
  runWithApi(retry, run, async (api, cli, [host = '']) => {
    await api.call('certificate.retry', { host });
    printError(cli, 'The order is queued; `swarmd route ls` shows its outcome.');
  });
}
