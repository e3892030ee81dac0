/** `stack backup`, `backups`, `restore` and `cancel`, and the backup of `up --backup`. */
import { compact } from '../../../base/compact.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { formatBytes } from '../../../model/quantities.ts';
import { stackRestoreCommand } from '../../../model/stack/backups.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { humanDuration } from '../../../presentation/format.ts';
import { activityText, operationTitle } from '../../../presentation/volumes.ts';
import type { Run, SwarmdCommand } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { runForEach } from '../../connection/run.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { columnsOf, printError, printLine, printList, clusterOf, withAdvice } from '../../output/format.ts';
import { backupChoice } from '../volume/backup-choice.ts';
import { followOperation } from '../volume/operations.ts';
import { waitForStack } from './after-deploy.ts';
import { deployOptionsOf, TIMEOUT } from './deploy-options.ts';
import { byName } from '../../wait/own-deployment.ts';
import { type PlannedBackup, startBackup, takeBackup, undoText } from '../../../projects/backup.ts';

type Flags = Partial<Record<'to' | 'into', string> & Record<'detach' | 'dryRun', boolean>>;

const COLUMNS = columnsOf('ID', 'Taken', 'Revision', 'Volumes', 'Size', 'Target', 'Note');

export function registerStackBackups(parent: SwarmdCommand, run: Run): void {
  const sub = (verb: string, text: string): SwarmdCommand =>
    parent.sub(verb, text).argument('<stack>', 'name');
  const operation = (verb: string, text: string): SwarmdCommand =>
    sub(verb, text)
      .flag('-d, --detach', 'do not wait for it to end')
      .flag('--dry-run', 'say what it would do, and change nothing');
  const backup = operation('backup', "back up all of a stack's data at one moment, with its revision").value(
    '--to <backup-target>',
    "the target (default: that of the volumes' policies)",
  );
  withConnectionFlags(backup).run(run, ([stack = ''], self) => backUp(run.cli, self, stack));
  const backups = sub('backups', 'list the backups of a stack')
    .value('--format <format>', 'table, json or a template')
    .flag('-q, --quiet', 'print only the ids');
  withConnectionFlags(backups).run(run, ([stack = ''], self) => list(run.cli, self, stack));
  const back = operation(
    'restore',
    "bring back a stack's data and revision, and keep the data that it replaces",
  )
    .value('--at <time>', 'take the newest data up to this time, such as 2h or "2026-01-31 12:00"')
    .value('--backup <id>', 'take this backup (default: the newest)')
    .value('--into <stack>', 'put the data alone into this stack, which need not be deployed')
    .value('--timeout <duration>', 'how long to wait for the services afterwards', TIMEOUT);
  withConnectionFlags(back).run(run, ([stack = ''], self) => restore(run.cli, self, stack));
  const cancel = sub(
    'cancel',
    "end a stack's backup or restore; its tasks go on with the data that is there",
  );
  runForEach(cancel, run, async (api, cli, stack) => {
    printLine(cli, escapeValue(`Cancelled the ${operationTitle(await api.call('stack.cancel', { stack }))}`));
  });
}

function backUp(cli: CliEnv, command: SwarmdCommand, stack: string): Promise<number> {
  const flags = command.opts<Flags>();
  return withApi(command, cli, async (api) => {
    const started = await startBackup(clusterOf(cli, api), {
      stack,
      ...compact({ target: flags.to, dryRun: flags.dryRun }),
    });
    const exitCode = await followOperation(cli, api, started, flags);
    if (exitCode === 0 && !flags.dryRun && !flags.detach)
      printLine(cli, `To restore it: ${stackRestoreCommand(stack, started.id)}`);
    return exitCode;
  });
}

/** Throws unless the stack's data is saved. Disposal prints how to undo the deployment, however that has ended. */
export async function backUpFirst(
  cli: CliEnv,
  api: ApiConnection,
  backup: PlannedBackup,
  dryRun: boolean,
): Promise<Disposable | null> {
  const id = await takeBackup(clusterOf(cli, api), { ...backup, dryRun }, async (started) => {
    if ((await followOperation(cli, api, started, { dryRun })) !== 0)
      throw new SwarmdError('CANCELLED', 'interrupted');
  });
  return id === null || dryRun
    ? null
    : {
        [Symbol.dispose]: () => printLine(cli, withAdvice(cli, undoText(backup.stack, id))),
      };
}

function list(cli: CliEnv, command: SwarmdCommand, stack: string): Promise<number> {
  return withApi(command, cli, async (api) => {
    const { backups, operation } = await api.call('stack.backups', { stack });
    const { quiet } = command.opts<{ quiet?: boolean }>();
    const rows = backups
      .filter(({ id }) => id !== '' || !quiet)
      .map(({ id, at, revision, volumes, sizeBytes, targets, isDamaged }) => ({
        ID: id.slice(0, 12) || '-',
        Taken: `${humanDuration(cli.clock.nowMs() - at)} ago`,
        CreatedAt: new Date(at).toISOString(),
        Revision: String(revision || '-'),
        Volumes: String(volumes.length),
        Names: volumes.join(','),
        Size: formatBytes(sizeBytes),
        Target: targets.join(','),
        Note: isDamaged ? 'damaged' : id === '' ? "each volume's newest backup; choose with --at" : '',
      }));
    printList(cli, rows, COLUMNS, command.opts(), 'ID');
    if (operation !== undefined && (operation.phase !== 'done' || operation.kind === 'restore')) {
      const state = [activityText(operation), operation.error].filter(Boolean).join(': ');
      printError(cli, escapeValue(`Last ${operationTitle(operation)}: ${state}`));
    }
    return 0;
  });
}

function restore(cli: CliEnv, command: SwarmdCommand, source: string): Promise<number> {
  const flags = command.opts<Flags>();
  const { into, dryRun, detach } = flags;
  const { until, backup } = backupChoice(command, cli);
  const [options, stack] = [deployOptionsOf(cli, command), into ?? source];
  return withApi(command, cli, async (api) => {
    const started = await api.call('stack.restore', {
      stack: source,
      ...compact({ until, backup, into, dryRun }),
    });
    const exitCode = await followOperation(cli, api, started, flags);
    if (exitCode !== 0 || dryRun || detach) return exitCode;
    const services = (await api.call('service.list', { stack })).filter(
      ({ pendingDelete, spec }) => !pendingDelete && !isOneOff(spec),
    );
    const before = byName(services);
    const names = [...before.keys()];
    if (names.length === 0) return 0;
    const { revision: lastRevision } = await api.call('stack.inspect', { stack });
    const deployed = {
      stack,
      services: names,
      changed: new Set(names),
      before,
      revision: null,
      lastRevision,
    };
    return await waitForStack(cli, api, deployed, options);
  });
}
