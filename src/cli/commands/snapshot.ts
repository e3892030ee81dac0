/** `snapshot save|inspect|restore` for backups, and `log inspect` for offline diagnosis of the Raft log. */
import { resolve } from 'node:path';
import { systemRandom } from '../../base/random.ts';
import type { LogReport, SnapshotReport } from '../../membership/recovery/inspect.ts';
import { recoveryWarnings } from '../../model/workload/fence-warnings.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../command.ts';
import type { CliEnv } from '../context.ts';
import { nodeOptionsOf, withLocationFlags } from '../flags/daemon.ts';
import { dataDirOf } from '../daemon/data-dir.ts';
import { formatTable, printInspect, printLine, printWarnings } from '../output/format.ts';
import { runWithApi } from '../connection/run.ts';

const FORMAT = 'json or a template such as "{{.index}}"';

export function registerSnapshot(program: SwarmdCommand, run: Run): void {
  const group = program.sub('snapshot', 'manage backups of the cluster state');
  registerSave(group, run);
  registerInspect(group, run);
  registerRestore(group, run);
}

function registerSave(group: SwarmdCommand, run: Run): void {
  const command = group
    .sub('save', 'write the state of the running cluster to a file')
    .argument('<file>', 'output file');
  runWithApi(command, run, async (api, cli, args) => {
    const path = resolve(cli.cwd, args[0] ?? '');
    const taken = await api.call('cluster.snapshot', {});
    const state = Buffer.from(taken.state, 'base64');
    const { clusterId, index, term, members } = taken;
    const takenAt = cli.clock.nowMs();
    const { encodeSnapshotFile, writeSnapshotFile } = await import(
      '../../membership/recovery/snapshot-file.ts'
    );
    const bytes = encodeSnapshotFile(
      { format: 1, clusterId, index, term, takenAt, version: cli.version, members },
      state,
    );
    await writeSnapshotFile(path, bytes);
    printLine(
      cli,
      `Saved cluster ${clusterId} at entry ${index}, term ${term}: ${bytes.length} bytes in ${path}.`,
    );
    printLine(cli, 'The file contains the root key and every secret of the cluster: store it securely.');
  });
}

function registerInspect(group: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = group
    .sub('inspect', 'summarize a backup and verify its checksum')
    .argument('<file>', 'a file written by `snapshot save`') as SwarmdCommand;
  command.value('-f, --format <format>', FORMAT).run(run, async (args, self) => {
    const { inspectSnapshot } = await import('../../membership/recovery/inspect.ts');
    const report = await inspectSnapshot(resolve(cli.cwd, args[0] ?? ''));
    const { format } = self.opts<{ format?: string }>();
    if (format === undefined) cli.terminal.stdout.write(snapshotText(report));
    else printInspect(cli, [report], format);
    return report.checksumOk && report.counts !== null ? 0 : 1;
  });
}

function snapshotText(report: SnapshotReport): string {
  const { counts, members } = report;
  const verdict = report.checksumOk ? 'matches' : 'DOES NOT MATCH: the file is damaged';
  return pairs([
    ['Cluster:', report.clusterId],
    ['Entry:', `${report.index} of term ${report.term}`],
    ['Taken:', `${new Date(report.takenAt).toISOString()} by swarmd ${report.version}`],
    ['Size:', `${report.stateBytes} bytes of state`],
    ['Checksum:', `${verdict} (SHA-256 ${report.checksum})`],
    [
      'Objects:',
      counts === null
        ? 'cannot be read'
        : Object.entries(counts)
            .map(([table, count]) => `${count} ${table}`)
            .join(', '),
    ],
    ['Managers:', members.map((member) => `${member.nodeId} at ${member.address}`).join(', ')],
  ]);
}

function pairs(lines: readonly (readonly [string, string])[]): string {
  return lines.map(([label, value]) => `${label.padEnd(13)} ${value === '' ? '-' : value}\n`).join('');
}

function registerRestore(group: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = group
    .sub('restore', 'restore a backup into the data directory of a new single-manager cluster')
    .argument('<file>', 'a file written by `snapshot save`');
  const placed = withLocationFlags(command as SwarmdCommand)
    .list('--label <name=value>', 'label of the manager')
    .oneOf('--availability <state>', 'availability of the manager', ['active', 'pause', 'drain']);
  placed.run(run, async (args, self) => {
    const options = nodeOptionsOf(self, cli);
    const { readSnapshotFile } = await import('../../membership/recovery/snapshot-file.ts');
    const file = await readSnapshotFile(resolve(cli.cwd, args[0] ?? ''));
    const { restoreSnapshot } = await import('../../membership/recovery/restore.ts');
    const restored = await restoreSnapshot(file, options, systemRandom());
    printLine(
      cli,
      `Restored cluster ${restored.clusterId} in ${options.dataDir}, as of entry ${restored.index - 1}.`,
    );
    printLine(
      cli,
      `Its only manager is this machine (${restored.nodeId}) at ${restored.advertised}; every other node counts as down until it connects.\n`,
    );
    printWarnings(cli, recoveryWarnings(restored.services, 'the snapshot'));
    printLine(cli, `Run it with: swarmd daemon --data-dir ${options.dataDir}`);
  });
}

export function registerLog(program: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const group = program.sub('log', "examine a manager's Raft log");
  const command = group.sub(
    'inspect',
    'summarize the Raft log in a data directory; its daemon must be stopped',
  );
  command
    .value('--data-dir <dir>', "the manager's data directory (env SWARMD_DATA_DIR)")
    .value('--entries <from..to>', 'also list these entries: 100..200, 100.. or ..200')
    .value('-f, --format <format>', FORMAT)
    .run(run, async (_args, self) => {
      const { entries, format } = self.opts<{ entries?: string; format?: string }>();
      const range = entries === undefined ? null : rangeOf(self, entries);
      const { inspectDataDir } = await import('../../membership/recovery/inspect.ts');
      const report = await inspectDataDir(dataDirOf(self, cli), range);
      if (format === undefined) printLog(cli, report);
      else printInspect(cli, [report], format);
      return report.damage.length === 0 ? 0 : 1;
    });
}

function rangeOf(command: SwarmdCommand, text: string): { from: number; to: number } {
  const match = /^(\d{0,15})\.\.(\d{0,15})$/.exec(text) ?? /^(\d{1,15})$/.exec(text);
  if (match === null)
    throw new UsageError(`--entries: invalid range "${text}": expected FROM..TO`, fullName(command));
  const from = match[1] === '' ? 1 : Number(match[1]);
  const last = match[2] ?? match[1];
  const to = last === '' ? from + OPEN_RANGE - 1 : Number(last);
  if (to < from) throw new UsageError(`--entries: ${from} is after ${to}`, fullName(command));
  return { from, to };
}

/** Entries listed for an open-ended range. */
const OPEN_RANGE = 1_000;

function printLog(cli: CliEnv, report: LogReport): void {
  const { hardState, snapshot, counts, members, damage } = report;
  const total = counts.normal + counts.config + counts.empty + counts.damaged;
  cli.terminal.stdout.write(
    pairs([
      ['Directory:', report.dataDir],
      ['Cluster:', report.clusterId ?? ''],
      ['Node:', report.nodeId ?? ''],
      ['Member:', report.memberId === null ? '' : String(report.memberId)],
      [
        'Hard state:',
        hardState === null
          ? 'cannot be read'
          : `term ${hardState.term}, vote ${hardState.vote === 0 ? 'nobody' : hardState.vote}, commit ${hardState.commit}`,
      ],
      [
        'Snapshot:',
        snapshot === null
          ? 'none'
          : `entry ${snapshot.index} of term ${snapshot.term}, ${snapshot.bytes} bytes in ${snapshot.chunks} chunks`,
      ],
      [
        'Entries:',
        total === 0
          ? 'none'
          : `${report.firstIndex} to ${report.lastIndex}: ${counts.normal} normal, ${counts.config} config, ${counts.empty} empty, ${counts.damaged} damaged; ${report.bytes} bytes`,
      ],
      [
        'Actions:',
        Object.entries(report.actions)
          .sort(([, a], [, b]) => b - a)
          .map(([what, count]) => `${count} ${what}`)
          .join(', '),
      ],
      [
        'Members:',
        members
          .map(
            ({ id, nodeId, address, voter }) =>
              `${id} ${voter ? 'voter' : 'learner'} ${nodeId} at ${address}`,
          )
          .join(', '),
      ],
      ...(report.expelled.length === 0 ? [] : [['Expelled:', report.expelled.join(', ')] as const]),
      ['Checks:', damage.length === 0 ? 'every record passes' : `${damage.length} FAILED`],
    ]),
  );
  for (const what of damage) printLine(cli, `  ${what}`);
  if (report.entries.length === 0) return;
  printLine(cli, '');
  cli.terminal.stdout.write(
    formatTable(
      cli,
      ['INDEX', 'TERM', 'KIND', 'BYTES', 'CRC', 'WHAT'],
      report.entries.map(({ index, term, kind, bytes, crcOk, what }) => [
        ...[index, term, kind, bytes].map(String),
        crcOk ? 'ok' : 'BAD',
        what,
      ]),
    ),
  );
}
