/** One node's volume on its page: conditions, the operation in progress, copies, backups and the actions. */
import type { JSX } from 'preact';
import { hasEnded } from '../../../../model/volumes/objects.ts';
import type { VolumeBackupView, VolumeOperationView } from '../../../../model/volumes/views.ts';
import { capitalized, shortId } from '../../../../presentation/format.ts';
import {
  ageText,
  isDeleted,
  lastBackup,
  type NodeVolume,
  openOperation,
  operationTitle,
  progressText,
  pathText,
  statusText,
  backupNote,
  verifiedText,
  unprotectedByRemedy,
} from '../../../../presentation/volumes.ts';
import { useQuery } from '../../api/query.ts';
import { useNow } from '../../app/location.ts';
import { ActionButton } from '../../ui/dialog.tsx';
import { bytesText, dateTimeText, sentence } from '../../ui/format.ts';
import { Card, Facts } from '../../ui/layout.tsx';
import { Notice } from '../../ui/states.tsx';
import { Age, Status } from '../../ui/status.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import {
  BackupDialog,
  MoveDialog,
  Notes,
  OperationDialog,
  RemoveDialog,
  RestoreDialog,
  VERBS,
} from './volume-actions.tsx';
import { counted } from '../../../../base/counted.ts';
import { Link } from '../../ui/links.tsx';

interface Props {
  readonly one: NodeVolume;
}

function Actions({ one }: Props): JSX.Element {
  const { volume, managed } = one;
  const hasData = volume.isLocal && volume.nodeIds.includes(one.nodeId);
  const offer = (verb: keyof typeof VERBS, Dialog = OperationDialog): JSX.Element => (
    <ActionButton label={VERBS[verb][0]} needs={`volume.${verb}`}>
      {(close) => <Dialog one={one} verb={verb} onClose={close} />}
    </ActionButton>
  );
  return (
    <>
      {hasData && offer('backup', BackupDialog)}
      {(managed?.backups.length ?? 0) > 0 && offer('verify')}
      {hasData && offer('move', MoveDialog)}
      {(managed?.copies.length ?? 0) > 0 && offer('failover')}
      {openOperation(one) !== undefined && offer('cancel')}
      {volume.serviceIds.length === 0 && !isDeleted(one) && (
        <ActionButton label="Remove" needs="volume.remove">
          {(close) => <RemoveDialog one={one} onClose={close} />}
        </ActionButton>
      )}
    </>
  );
}

function Progress({ operation }: { readonly operation: VolumeOperationView }): JSX.Element {
  const second = Math.floor(useNow(1_000) / 1_000);
  const { data = operation } = useQuery('volume.operation', { ref: operation.id }, [second]);
  return (
    <Notice severity="notice" title={capitalized(operationTitle(data))}>
      <Notes notes={[capitalized(progressText(data)), ...data.notes]} />
    </Notice>
  );
}

const operationColumns: readonly Column<VolumeOperationView>[] = [
  { title: 'Operation', value: (one) => capitalized(operationTitle(one)) },
  {
    title: 'Ended',
    value: ({ phaseSince }) => phaseSince,
    cell: ({ phaseSince }) => <Age ms={phaseSince} />,
  },
  {
    title: 'Result',
    value: ({ phase }) => phase,
    cell: ({ phase }) => <Status severity={phase === 'done' ? 'fine' : 'broken'}>{phase}</Status>,
  },
  { title: 'Notes', cell: ({ error, notes }) => <Notes notes={[error, ...notes].filter(Boolean)} /> },
];

function backupColumns(one: NodeVolume, nowMs: number): Column<VolumeBackupView>[] {
  return [
    { title: 'Time', value: ({ at }) => at, cell: ({ at }) => dateTimeText(at) },
    { title: 'ID', isMinor: true, value: ({ id }) => shortId(id) },
    {
      title: 'Size',
      isNumeric: true,
      isMinor: true,
      value: ({ sizeBytes }) => sizeBytes,
      cell: ({ sizeBytes }) => bytesText(sizeBytes),
    },
    { title: 'Target', value: ({ target }) => target },
    { title: 'Verified', value: (backup) => verifiedText(backup, nowMs) || 'not yet' },
    { title: 'Note', isMinor: true, value: backupNote },
    {
      title: 'Action',
      cell: (backup) => (
        <ActionButton label="Restore" needs="volume.restore">
          {(close) => <RestoreDialog one={one} backup={backup} onClose={close} />}
        </ActionButton>
      ),
    },
  ];
}

export function UnprotectedNotices({ all }: { readonly all: readonly NodeVolume[] }): JSX.Element {
  return (
    <>
      {unprotectedByRemedy(all).map(([remedy, names]) => (
        <Notice key={remedy} severity="troubled" title={counted(names.length, 'unprotected volume')}>
          No backup is scheduled for{' '}
          {names.map((name, at) => [at > 0 && ', ', <Link key={name} kind="volume" name={name} />])}.{' '}
          {sentence(remedy)}
        </Notice>
      ))}
    </>
  );
}

export function VolumeData({ one }: Props): JSX.Element {
  const nowMs = useNow();
  const {
    conditions = [],
    failures = [],
    copies = [],
    backups = [],
    operations = [],
    policy,
  } = one.managed ?? {};
  const [open, ended] = [openOperation(one), operations.filter(hasEnded)];
  const { to, schedule = 'on demand' } = policy?.backup ?? {};
  return (
    <>
      {conditions.map(({ type, message, hint }) => (
        <Notice key={type} severity={type === 'VolumeLost' ? 'broken' : 'troubled'} title={sentence(message)}>
          {sentence(hint)}
        </Notice>
      ))}
      <UnprotectedNotices all={[one]} />
      {open !== undefined && <Progress operation={open} />}
      <Card title={`Data on ${one.hostname}`} actions={<Actions one={one} />}>
        <Facts
          facts={[
            ['Status', statusText(one)],
            ['Path', pathText(one) || false],
            ['Size', one.sizeBytes !== null && bytesText(one.sizeBytes)],
            ['Backed up to', to !== undefined && `${to} (${schedule})`],
            ['Last backup', ageText(lastBackup(one), nowMs) || 'none'],
            [
              'Standby copies',
              copies.map((copy) => `${copy.hostname} (${ageText(copy, nowMs)})`).join(', ') || 'none',
            ],
            ...failures.map(({ kind, message }) => [`Last ${kind} failed`, message] as const),
          ]}
        />
      </Card>
      {backups.length > 0 && (
        <Card title="Backups" flush>
          <Table noun="backups" rows={backups} columns={backupColumns(one, nowMs)} keyOf={({ id }) => id} />
        </Card>
      )}
      {ended.length > 0 && (
        <Card title="Recent operations" flush>
          <Table noun="operations" rows={ended} columns={operationColumns} keyOf={({ id }) => id} />
        </Card>
      )}
    </>
  );
}
