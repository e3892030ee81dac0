/** The flags that choose one of a volume's backups. */
import { compact } from '../../../base/compact.ts';
import { fullName, type SwarmdCommand, UsageError } from '../../command.ts';
import type { CliEnv } from '../../context.ts';
import { parseTime } from '../../flags/time.ts';

export function withBackupFlags(command: SwarmdCommand): SwarmdCommand {
  return command
    .value('--at <time>', 'take the newest backup up to this time, such as 2h or "2026-01-31 12:00"')
    .value('--backup <id>', 'take this backup (default: the newest)')
    .value('--from <backup-target>', 'take a backup of this target');
}

export function backupChoice(
  command: SwarmdCommand,
  cli: CliEnv,
): { until?: number; backup?: string; target?: string } {
  const { at, backup, from } = command.opts<{ at?: string; backup?: string; from?: string }>();
  if (at !== undefined && backup !== undefined)
    throw new UsageError('give either --at or --backup', fullName(command));
  const until = at === undefined ? undefined : parseTime(command, '--at', at, cli.clock.nowMs());
  return compact({ until, backup, target: from });
}
