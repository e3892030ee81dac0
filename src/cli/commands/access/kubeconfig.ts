/** `swarmd kubeconfig`. */
import type { Run, SwarmdCommand } from '../../command.ts';
import { withConnectionFlags } from '../../connection/host.ts';
import { withTermsFlags } from './token.ts';

export function registerKubeconfig(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('kubeconfig', 'print a configuration for kubectl and helm (see --kube-api-addr)')
    .value('-n, --namespace <name>', 'default namespace (default: the first --stack, or "default")')
    .value('--server <host:port>', "address at which clients reach the API (default: this manager's)")
    .value('--name <name>', 'name of the new identity in `token ls` and the audit log (default: kubectl)');
  withTermsFlags(command, 'what it may do (default: admin)', '90d');
  withConnectionFlags(command).run(run, async (_args, self) =>
    (await import('./kubeconfig-actions.ts')).printKubeconfig(run.cli, self),
  );
}
