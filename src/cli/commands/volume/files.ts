/** `volume files` and `volume cp`: the files of a backup, without a restore. */
import { basename, join } from 'node:path';
import { compact } from '../../../base/compact.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import { LineReader } from '../../../base/line-reader.ts';
import { formatBytes } from '../../../model/quantities.ts';
import type { BackupEntry, BackupPurpose } from '../../../model/volumes/files.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { runWithApi } from '../../connection/run.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { localTimeText } from '../../flags/time.ts';
import { printError, printLine } from '../../output/format.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { backupChoice, withBackupFlags } from './backup-choice.ts';
import { withNodeFlag } from './lookup.ts';
import { volumeNameOf } from './path-name.ts';
import { shellWord } from '../../../base/shell-word.ts';

type Flags = { node?: string; recursive?: boolean; quiet?: boolean };

async function* readBackup(
  command: SwarmdCommand,
  cli: CliEnv,
  api: ApiConnection,
  source: string,
  kind: BackupPurpose['kind'],
): AsyncGenerator<Uint8Array> {
  const [volume = '', ...path] = source.split(':');
  const { node, recursive } = command.opts<Flags>();
  const purpose = {
    kind,
    path: path.join(':'),
    ...backupChoice(command, cli),
    ...compact({ node, recursive }),
  };
  if (!(await clusterSupports(api, 'backupOptions')))
    throw failedPrecondition(
      'reading the files of a backup needs newer managers; upgrade them, or use "swarmd volume restore --as"',
    );
  const ref = await volumeNameOf(
    cli,
    api,
    volume,
    true,
    (parent, inside) => `; write ${shellWord(`${parent}:${join(inside ?? 'PATH', purpose.path)}`)}`,
  );
  for await (const frame of api.openChannel({ ref, purpose }, { signal: cli.interrupt }))
    if (frame.kind === 'data') yield frame.bytes;
}

async function nextEntry(reader: LineReader): Promise<BackupEntry | null> {
  return JSON.parse((await reader.line()) ?? 'null') as BackupEntry | null;
}

/** The columns have fixed widths, because a list may be too long to hold. */
function row(mode: string, owner: string, size: string, time: string, path: string): string {
  return [mode.padEnd(4), owner.padEnd(11), size.padEnd(9), time.padEnd(localTimeText(0).length), path].join(
    '  ',
  );
}

function entryRow({ path, type, mode, uid, gid, sizeBytes, modifiedAt }: BackupEntry): string {
  const size = type === 'file' ? formatBytes(sizeBytes) : type;
  return row(mode.toString(8).padStart(3, '0'), `${uid}:${gid}`, size, localTimeText(modifiedAt), path);
}

export function registerBackupFiles(parent: SwarmdCommand, run: Run): void {
  const list = withNodeFlag(withBackupFlags(parent.sub('files', 'list the files in a backup')))
    .argument('<volume>', 'VOLUME or VOLUME:PATH')
    .flag('-r, --recursive', 'also list the contents of directories')
    .flag('-q, --quiet', 'print only the paths');
  runWithApi(list, run, async (api, cli, [source = '']) => {
    const { quiet } = list.opts<Flags>();
    await using reader = new LineReader(readBackup(list, cli, api, source, 'backup-list'));
    let entry = await nextEntry(reader);
    if (entry?.type === 'dir') entry = await nextEntry(reader);
    if (!quiet) printLine(cli, row('MODE', 'OWNER', 'SIZE', 'MODIFIED', 'PATH'));
    for (; entry !== null; entry = await nextEntry(reader))
      printLine(cli, escapeValue(quiet ? entry.path : entryRow(entry)));
  });

  const copy = withNodeFlag(withBackupFlags(parent.sub('cp', 'fetch a file or directory from a backup')))
    .argument('<source>', 'VOLUME:PATH')
    .argument('<target>', 'a path on this machine; - is standard output, with a tar archive for a directory');
  runWithApi(copy, run, async (api, cli, [source = '', target = '']) => {
    if (!source.includes(':'))
      throw new UsageError(
        'the source must be VOLUME:PATH, such as shop_data:uploads/logo.png, ./data:/ for a whole directory, or ./state.json:file for a bound file',
        fullName(copy),
      );
    const [{ localTarget }, { saveDirectory, saveFile, printBytes, nameSpecial }] = await Promise.all([
      import('../copy.ts'),
      import('./save.ts'),
    ]);
    await using reader = new LineReader(readBackup(copy, cli, api, source, 'backup-out'));
    const entry = await nextEntry(reader);
    if (entry === null) throw new SwarmdError('INTERNAL', 'the manager sent no file');
    const skip = (what: string): void => printError(cli, escapeValue(`warning: skipped ${what}`));
    if (target === '-') {
      nameSpecial(entry, skip);
      return await printBytes(cli, reader.rest());
    }
    const isFolder = entry.type === 'dir';
    const { directory, name } = await localTarget(cli, target, { name: basename(entry.path), isFolder });
    await (isFolder ? saveDirectory : saveFile)(join(directory, name), entry, reader.rest(), skip);
  });
}
