/** The `backup-target` commands. */
import { errorMessage } from '../../base/errors.ts';
import { shellWord } from '../../base/shell-word.ts';
import { decodeText } from '../../base/text-file.ts';
import type { ApiParams } from '../../model/api.ts';
import type { BackupTargetView } from '../../model/api/backup-targets.ts';
import { naturalCompare } from '../../presentation/format.ts';
import { ageText } from '../../presentation/volumes.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../command.ts';
import { runForEach, runWithApi } from '../connection/run.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import {
  columnsOf,
  type ListOptions,
  printError,
  printInspect,
  printLine,
  printList,
  printWarnings,
} from '../output/format.ts';
import { readContent } from './secret-config.ts';
import { compact } from '../../base/compact.ts';
import { DEFAULT_BACKUP_SCHEDULE, DEFAULT_RETENTION } from '../../model/volumes/policy.ts';
import { backupText, retentionText } from '../../presentation/volume-policy.ts';
import { parseRetention } from '../flags/volume-policy.ts';

export function registerBackupTarget(program: SwarmdCommand, run: Run): void {
  const group = program.sub('backup-target', 'manage the places that take backups');
  registerCreate(group, run);
  registerReads(group, run);
  registerUpdate(group, run);
  registerKey(group, run);
  registerSave(group, run);
  registerRemove(group, run);
}

/** Waits until a recovery of the cluster would find the backups that volumes have now, or warns. */
export async function confirmRecoverable(api: ApiConnection, cli: CliEnv): Promise<void> {
  const { warnings } = await api.call('backup-target.flush', {}).catch((error: unknown) => {
    cli.interrupt.throwIfAborted();
    return { warnings: [`a recovery of the cluster may not find this backup yet: ${errorMessage(error)}`] };
  });
  printWarnings(cli, warnings);
}

function withSettings(command: SwarmdCommand): SwarmdCommand {
  return command
    .flag(
      '--default',
      'back up all present and future data that has no policy of its own; --no-default ends that',
    )
    .value(
      '--schedule <cron>',
      `when the default target does so, in UTC; at first "${DEFAULT_BACKUP_SCHEDULE}"`,
    )
    .value('--keep <rules>', `how many of those backups stay; at first ${retentionText(DEFAULT_RETENTION)}`)
    .value('--credentials <secret>', 'copy the KEY=VALUE lines of this secret')
    .value(
      '--cluster-schedule <cron>',
      "when to save the cluster's state and images, in UTC; at first @daily",
    )
    .flag('--no-cluster', 'take backups of volumes only');
}

function settingsOf(command: SwarmdCommand): Omit<ApiParams<'backup-target.update'>, 'name'> {
  const { credentials, clusterSchedule, cluster } = command.opts<{
    credentials?: string;
    clusterSchedule?: string;
    cluster?: boolean;
  }>();
  if (clusterSchedule === '' || (cluster === false && clusterSchedule !== undefined))
    throw new UsageError(
      'give either --cluster-schedule with a cron expression, or --no-cluster',
      fullName(command),
    );
  const flags = command.opts<{ default?: boolean; schedule?: string; keep?: string }>();
  const keep = flags.keep === undefined ? undefined : parseRetention('keep', flags.keep);
  return {
    ...compact({ default: flags.default, schedule: flags.schedule, keep }),
    ...(credentials !== undefined && { credentials }),
    ...(clusterSchedule !== undefined && { clusterSchedule }),
    ...(cluster === false && { clusterSchedule: '' }),
  };
}

function printDefault(cli: CliEnv, { id: to, default: policy }: BackupTargetView): void {
  if (policy === undefined) return;
  printError(cli, `The data of all services is backed up to ${backupText({ to, ...policy })}.`);
  printError(cli, 'To see the backups, and any data that is left out: swarmd volume ls');
}

function registerCreate(group: SwarmdCommand, run: Run): void {
  const command = withSettings(group.sub('create', 'check a bucket, server or directory, and add it'))
    .argument('<name>', 'name')
    .argument('<url>', 's3:ENDPOINT/BUCKET, sftp:USER@HOST:/PATH or an absolute directory')
    .value(
      '--key-file <file>',
      'use this key, and list the backups that it opens there; - reads standard input',
    );
  runWithApi(command, run, async (api, cli, [name = '', url = '']) => {
    const { keyFile } = command.opts<{ keyFile?: string }>();
    const key = keyFile === undefined ? {} : { key: decodeText(await readContent(cli, keyFile)).trim() };
    const { warnings, ...target } = await api.call('backup-target.create', {
      name,
      url,
      ...settingsOf(command),
      ...key,
    });
    printLine(cli, name);
    printWarnings(cli, warnings);
    printDefault(cli, target);
    printError(
      cli,
      `No backup can be read without the key. Keep it outside the cluster: swarmd backup-target key ${name}`,
    );
  });
}

function savedText(
  { meta, cluster, clusterBackup, clusterFailure, clusterVerified }: Partial<BackupTargetView>,
  nowMs: number,
): string {
  if (cluster === undefined) return meta === undefined ? '' : 'off';
  const age = ageText(clusterBackup, nowMs) || 'never';
  if (clusterFailure !== undefined) return `${age}; failing: ${clusterFailure.message}`;
  if (clusterVerified?.error) return `${age}; verification failed`;
  return clusterBackup?.missingImages ? `${age}, without ${clusterBackup.missingImages.join(', ')}` : age;
}

function registerReads(group: SwarmdCommand, run: Run): void {
  const list = group
    .sub('ls', 'list backup targets')
    .alias('list')
    .value('--format <format>', 'table, json, or a template such as "{{.Name}}"')
    .flag('-q, --quiet', 'names only');
  runWithApi(list, run, async (api, cli) => {
    const rows = (await api.call('backup-target.list', {}))
      .toSorted((a, b) => naturalCompare(a.id, b.id))
      .map((one) => ({
        Name: one.id,
        URL: one.url ?? '',
        Default: one.default?.schedule ?? '',
        ClusterSaved: savedText(one, cli.clock.nowMs()),
      }));
    const defaults = rows.some(({ Default }) => Default !== '') ? (['Default'] as const) : [];
    printList(
      cli,
      rows,
      columnsOf('Name', 'URL', 'ClusterSaved', ...defaults),
      list.opts<ListOptions>(),
      'Name',
    );
  });
  const inspect = group
    .sub('inspect', 'show backup targets, without their secrets')
    .argument('<name...>', 'names')
    .value('-f, --format <format>', 'json or a template such as "{{.url}}"');
  runWithApi(inspect, run, async (api, cli, names) => {
    const targets = await Promise.all(names.map((name) => api.call('backup-target.inspect', { name })));
    printInspect(cli, targets, inspect.opts<ListOptions>().format);
  });
}

function registerUpdate(group: SwarmdCommand, run: Run): void {
  const command = withSettings(group.sub('update', "change a target's settings"))
    .argument('<name>', 'name')
    .value('--url <url>', 'the address to which its files have moved; it is tried first');
  runWithApi(command, run, async (api, cli, [name = '']) => {
    const settings = { ...settingsOf(command), ...compact({ url: command.opts<{ url?: string }>().url }) };
    if (Object.keys(settings).length === 0)
      throw new UsageError('give --credentials, --default or another setting to change', fullName(command));
    const { warnings = [], ...target } = await api.call('backup-target.update', { name, ...settings });
    printLine(cli, name);
    printWarnings(cli, warnings);
    printDefault(cli, target);
  });
}

function registerKey(group: SwarmdCommand, run: Run): void {
  const command = group
    .sub('key', "print a target's key, to keep outside the cluster")
    .argument('<name>', 'name')
    .value('--volume <name>', 'print the shell variables with which restic alone reads this volume');
  runWithApi(command, run, async (api, cli, [name = '']) => {
    const { volume } = command.opts<{ volume?: string }>();
    const result = await api.call('backup-target.key', { name, ...(volume !== undefined && { volume }) });
    if ('key' in result) return printLine(cli, result.key);
    // The newest is last, so a shell that reads them all uses it.
    for (const { repository, password, hostname, snapshot, at } of result.repositories) {
      const origin = `${new Date(at).toISOString()}, node ${JSON.stringify(hostname)}`;
      printLine(cli, `# ${origin}: restic restore ${encodeURIComponent(snapshot)} --sparse --target DIR`);
      printLine(cli, `export RESTIC_REPOSITORY=${shellWord(repository)}`);
      printLine(cli, `export RESTIC_PASSWORD=${password}`);
    }
    printError(cli, "restic also needs the target's credentials. It writes the volume to DIR/data.");
  });
}

function registerSave(group: SwarmdCommand, run: Run): void {
  const command = group
    .sub('save', "save the cluster's state and images now, and verify them")
    .argument('<name>', 'name')
    .flag(
      '--new-repository',
      "create the cluster's repository if it is gone, as after you renamed a damaged one",
    );
  runWithApi(command, run, async (api, cli, [name = '']) => {
    const { clusterBackup, warnings } = await api.call('backup-target.save', {
      name,
      newRepository: command.opts<{ newRepository?: boolean }>().newRepository === true,
    });
    printLine(
      cli,
      `Saved the cluster at entry ${clusterBackup?.index} to ${name}. Volumes have their own backups.`,
    );
    printWarnings(cli, warnings);
  });
}

function registerRemove(group: SwarmdCommand, run: Run): void {
  const command = group
    .sub('rm', 'remove backup targets and their keys; their files stay')
    .alias('remove')
    .argument('<name...>', 'names')
    .flag('-f, --force', 'also if they have backups, which the cluster forgets');
  runForEach(command, run, async (api, cli, name) => {
    const result = await api.call('backup-target.remove', {
      name,
      force: command.opts<{ force?: boolean }>().force === true,
    });
    printWarnings(cli, result?.warnings ?? []);
    printLine(cli, name);
    printError(cli, `The files of ${name} stay, and only your copy of its key can read them.`);
  });
}
