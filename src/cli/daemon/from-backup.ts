/** The flags and the report of `init --from-backup`. */
import { counted } from '../../base/counted.ts';
import { decodeText } from '../../base/text-file.ts';
import { type BackupSource, checkTarget, parseCredentials } from '../../model/volumes/target.ts';
import { humanDuration } from '../../presentation/format.ts';
import { fullName, type SwarmdCommand, UsageError } from '../command.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { localTimeText, parseTime } from '../flags/time.ts';
import { printLine, printWarnings } from '../output/format.ts';

type Flags = Partial<Record<'fromBackup' | 'keyFile' | 'credentialsFile' | 'at', string>> & {
  detach?: boolean;
};

export function withBackupFlags(command: SwarmdCommand): SwarmdCommand {
  return command
    .value('--from-backup <url>', 'bring back the cluster that saved itself to this backup target')
    .value('--key-file <file>', "with --from-backup: the target's key")
    .value('--credentials-file <file>', "with --from-backup: the target's credentials, as KEY=VALUE lines")
    .value('--at <time>', 'with --from-backup: use the last state that was saved by this time');
}

/** Null without `--from-backup`. */
export async function backupSourceOf(command: SwarmdCommand, cli: CliEnv): Promise<BackupSource | null> {
  const { fromBackup: url, keyFile, credentialsFile, at, detach } = command.opts<Flags>();
  const usage = (message: string): UsageError => new UsageError(message, fullName(command));
  if (url === undefined) {
    if ((keyFile ?? credentialsFile ?? at) === undefined) return null;
    throw usage('--key-file, --credentials-file and --at need --from-backup');
  }
  if (keyFile === undefined)
    throw usage('--from-backup needs --key-file, with what "swarmd backup-target key" printed');
  const read = async (file: string): Promise<string> => {
    const { readContent } = await import('../commands/secret-config.ts');
    if (detach === true && /^(-$|\/dev\/(fd\/|stdin))/.test(file))
      throw usage('a daemon in the background cannot read a pipe; give a file');
    return decodeText(await readContent(cli, file)).trim();
  };
  const key = await read(keyFile);
  if (!/^[ -~]+$/.test(key)) throw usage(`${keyFile} must have the key, on one line`);
  const credentials = parseCredentials(credentialsFile === undefined ? '' : await read(credentialsFile));
  if (!credentials.ok) throw usage(credentials.reason);
  const address = checkTarget(url, credentials.value);
  if (!address.ok) throw usage(address.reason);
  const until = at === undefined ? {} : { untilMs: parseTime(command, '--at', at, cli.clock.nowMs()) };
  return { url, key, credentials: credentials.value, ...until };
}

export async function printRecovery(cli: CliEnv, api: ApiConnection): Promise<void> {
  const when = (at: number): string => `${localTimeText(at)} (${humanDuration(cli.clock.nowMs() - at)} ago)`;
  for (const { id, recovery } of await api.call('backup-target.list', {})) {
    if (recovery === undefined) continue;
    const { savedAt, objects, volumeCount, volumes, notes } = recovery;
    printLine(cli, `Its state is from ${when(savedAt)}, at target ${id}: ${objects.join(', ')}.`);
    if (volumeCount > 0)
      printLine(
        cli,
        `Restoring ${counted(volumeCount, 'volume')}, each once a node suits it; follow with \`swarmd volume ls\`:`,
      );
    for (const { name, at, target } of volumes) printLine(cli, `    ${name}, from ${when(at)}, at ${target}`);
    printWarnings(cli, [
      ...notes,
      'if the former cluster still runs, this one shares its root certificate, tokens, webhooks, ACME account and backup targets, and whatever its services reach. It never removes the backups of that cluster',
      ...(volumeCount > 0
        ? [
            'once the former cluster is gone for good, you may delete the folders below volumes/NAME/ at a target that "swarmd volume backups NAME --format {{.Path}}" no longer lists',
          ]
        : []),
    ]);
    printLine(cli, '');
  }
}
