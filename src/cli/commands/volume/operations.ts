/** The commands that start and cancel operations on volumes. */
import { CHOICE_NOTE } from '../../../model/status/texts.ts';
import { compact } from '../../../base/compact.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import type { VolumeChoice } from '../../../model/api/volumes.ts';
import type { VolumeOperationView } from '../../../model/volumes/views.ts';
import { operationTitle } from '../../../presentation/volumes.ts';
import { type Run, type SwarmdCommand } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { runForEach } from '../../connection/run.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError, printLine } from '../../output/format.ts';
import { confirmRecoverable } from '../backup-target.ts';
import { withNodeFlag } from './lookup.ts';
import { continuationText, waitForOperation } from './wait.ts';
import { volumeNameOf } from './path-name.ts';
import { backupChoice, withBackupFlags } from './backup-choice.ts';

type Flags = Partial<Record<'node' | 'to' | 'as', string> & Record<'detach' | 'dryRun', boolean>>;
type Start = (
  api: ApiConnection,
  choice: VolumeChoice,
  flags: Flags,
  args: readonly string[],
) => Promise<VolumeOperationView>;

/** A script must not take an interrupted backup or move for a finished one. */
const INTERRUPTED = 130;

/** Announces the operation, and waits as the flags say. Resolves to the exit code. */
export async function followOperation(
  cli: CliEnv,
  api: ApiConnection,
  started: VolumeOperationView,
  { dryRun, detach, node }: Flags,
): Promise<number> {
  printLine(cli, escapeValue(`${dryRun ? 'Would start' : 'Started'} the ${operationTitle(started)}`));
  if (dryRun || detach) {
    for (const note of started.notes) printLine(cli, escapeValue(note));
    if (!dryRun) printError(cli, continuationText(started, node));
    return 0;
  }
  const done = await waitForOperation(cli, api, started, node);
  if (done?.kind === 'backup') await confirmRecoverable(api, cli);
  return done === null ? INTERRUPTED : 0;
}

function runOperation(command: SwarmdCommand, run: Run, start: Start): void {
  withNodeFlag(command)
    .flag('-d, --detach', 'do not wait for it to end')
    .flag('--dry-run', 'say what it would do, and change nothing');
  withConnectionFlags(command).run(run, ([given = '', ...args]) =>
    withApi(command, run.cli, async (api) => {
      const [{ cli }, flags] = [run, command.opts<Flags>()];
      const { node, dryRun = false } = flags;
      const name = await volumeNameOf(cli, api, given);
      const started = await start(api, { name, dryRun, ...compact({ node }) }, flags, args);
      return await followOperation(cli, api, started, flags);
    }),
  );
}

export function registerVolumeOperations(parent: SwarmdCommand, run: Run): void {
  const sub = (verb: string, text: string): SwarmdCommand =>
    parent.sub(verb, text).argument('<volume>', 'name, or a path such as ./data');
  runOperation(
    sub('backup', 'back up a volume now').value(
      '--to <backup-target>',
      'the target (default: that of x-backup, or the default target)',
    ),
    run,
    (api, choice, { to }) => api.call('volume.backup', { ...choice, ...compact({ target: to }) }),
  );
  runOperation(sub('verify', "read all data of a volume's backups, to find damage"), run, (api, choice) =>
    api.call('volume.verify', choice),
  );
  const restore = withBackupFlags(sub('restore', 'restore a backup, and keep the data that it replaces'))
    .value('--as <name>', 'restore into a new volume, and stop no task')
    .value('--to <node>', 'restore on this node');
  runOperation(restore, run, (api, choice, { as, to }) =>
    api.call('volume.restore', { ...choice, ...backupChoice(restore, run.cli), ...compact({ as, to }) }),
  );
  runOperation(
    sub('move', 'move a volume and its tasks to another node').argument('<node>', 'host name or id'),
    run,
    (api, choice, _flags, [to = '']) => api.call('volume.move', { ...choice, to }),
  );
  runOperation(
    sub('failover', 'switch to a standby copy, and lose the writes since it was made').value(
      '--to <node>',
      'the node of the copy (default: the newest copy)',
    ),
    run,
    (api, choice, { to }) => api.call('volume.failover', { ...choice, ...compact({ to }) }),
  );
  runOperation(
    sub('accept', 'keep a volume as it is now, after it was emptied or the cluster was recovered'),
    run,
    (api, choice) => api.call('volume.accept', choice),
  );
  const cancel = withNodeFlag(
    sub('cancel', "end a volume's operation; its tasks keep the data that they had"),
  );
  runForEach(cancel, run, async (api, cli, given) => {
    const name = await volumeNameOf(cli, api, given);
    const ended = await api.call('volume.cancel', { name, ...compact({ node: cancel.opts<Flags>().node }) });
    printLine(cli, escapeValue(`Cancelled the ${operationTitle(ended)}`));
    if (ended.notes.includes(CHOICE_NOTE)) printLine(cli, `  ${CHOICE_NOTE}`);
  });
}
