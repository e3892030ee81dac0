/** `stack hook`: what to enter at the git server, so that a push is deployed at once. */
import type { Run, SwarmdCommand } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import { printError, printInspect, printLine } from '../../output/format.ts';

export function registerStackHook(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('hook', 'show the URL and secret of the webhook that deploys a push at once')
    .argument('<stack>', 'name')
    .flag('--rotate', 'replace the secret; the old one stops working')
    .value('-f, --format <format>', 'json or a template such as "{{.Secret}}"');
  runWithApi(command, run, async (api, cli, [stack = '']) => {
    const { rotate = false, format } = command.opts<{ rotate?: boolean; format?: string }>();
    const hook = await api.call('source.hook', { stack, rotate });
    if (format !== undefined) printInspect(cli, [hook], format);
    else {
      printLine(cli, `URL:     ${hook.url || `https://HOST${hook.path}`}`);
      printLine(cli, `Secret:  ${hook.secret}`);
    }
    if (hook.url === '')
      printError(
        cli,
        'The hook needs a host name. An admin sets it: swarmd swarm update --dashboard-host HOST',
      );
  });
}
