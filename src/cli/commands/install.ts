/** `install` and `uninstall`: swarmd as a systemd service on this machine. */
import { type Run, type SwarmdCommand } from '../command.ts';

export function registerInstall(program: SwarmdCommand, run: Run): void {
  const { cli } = run;
  program
    .sub('install', 'install or upgrade swarmd on this machine and run it as a systemd service')
    .flag('--no-service', 'install the files only: no systemd unit, and a running daemon is left alone')
    .flag('--allow-downgrade', 'replace a newer version')
    .run(run, async (_args, self) => (await import('../installation.ts')).runInstall(self, cli));
  program
    .sub('uninstall', 'stop the service and remove swarmd from this machine; keeps data and configuration')
    .flag('--purge', 'also delete /var/lib/swarmd and /etc/swarmd/swarmd.yml')
    .flag('-f, --force', 'purge even if the node has not left its cluster')
    .run(run, async (_args, self) => (await import('../installation.ts')).runUninstall(self, cli));
}
