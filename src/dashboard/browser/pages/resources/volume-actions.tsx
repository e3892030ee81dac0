/** The dialogs that back up, restore, move and remove one node's volume. */
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { failedPrecondition } from '../../../../base/errors.ts';
import type { VolumeBackupView } from '../../../../model/volumes/views.ts';
import { naturalCompare, shortId } from '../../../../presentation/format.ts';
import { type NodeVolume, operationTitle, removalTexts } from '../../../../presentation/volumes.ts';
import { useOnce } from '../../api/actions.ts';
import { call } from '../../api/client.ts';
import { useQuery } from '../../api/query.ts';
import { useCluster } from '../../app/cluster.ts';
import { ActionDialog } from '../../ui/dialog.tsx';
import { Field } from '../../ui/form.tsx';
import { sentence } from '../../ui/format.ts';
import { Failure } from '../../ui/states.tsx';
import { toast } from '../../ui/toast.tsx';

export interface VolumeDialogProps {
  readonly one: NodeVolume;
  readonly onClose: () => void;
}

export const VERBS = {
  backup: ['Back up', 'Its tasks are paused briefly, unless x-capture says otherwise.'],
  verify: ['Verify', 'It reads all data of the backups. No task is affected.'],
  restore: ['Restore', 'Its tasks restart. The present data is kept as a volume of another name.'],
  move: ['Move', 'Its tasks run during the first copy, then restart on the other node.'],
  failover: ['Fail over', 'Its tasks start on the copy. The old data is kept if its node returns.'],
  cancel: ['End operation', 'Its tasks go on with the data that they had.'],
} as const;

interface OperationProps extends VolumeDialogProps {
  readonly verb: keyof typeof VERBS;
  /** Null while the form is incomplete. */
  readonly params?: Readonly<Record<string, string>> | null;
  /** The same, as words of the command. */
  readonly words?: readonly string[];
  readonly effect?: string | undefined;
  readonly children?: ComponentChildren;
}

export function Notes({ notes }: { readonly notes: readonly string[] }): JSX.Element {
  return (
    <>
      {notes.map((note) => (
        <p key={note}>{sentence(note)}</p>
      ))}
    </>
  );
}

/** Shows the notes of a dry run, or its refusal, before anything is confirmed. */
export function OperationDialog(props: OperationProps): JSX.Element {
  const { one, verb, params = {}, words = [], effect = VERBS[verb][1], onClose, children } = props;
  const [{ name }, [label], method] = [one.volume, VERBS[verb], `volume.${verb}` as const];
  const request = { name, node: one.nodeId, ...params };
  const { data, error } = useQuery(method, params && { ...request, dryRun: true });
  const once = useOnce(JSON.stringify(request));
  const apply = async (): Promise<void> => {
    const operation = await call(method, { ...request, once });
    toast(`${verb === 'cancel' ? 'Cancelled' : 'Started'} the ${operationTitle(operation)}`);
  };
  return (
    <ActionDialog
      title={`${label}: ${name}`}
      command={['volume', verb, name, ...words, '--node', one.hostname]}
      confirm={label}
      isDestructive={verb === 'failover'}
      apply={data === undefined ? null : apply}
      onClose={onClose}
    >
      {children}
      {error !== null && <Failure error={error} />}
      <Notes notes={data?.notes ?? []} />
      <p class="soft">{effect}</p>
    </ActionDialog>
  );
}

export function BackupDialog(props: VolumeDialogProps): JSX.Element {
  const { policy, backups = [] } = props.one.managed ?? {};
  const names = useQuery('backup-target.list', {}).data?.map(({ id }) => id) ?? [];
  const [chosen, setTarget] = useState(policy?.backup?.to ?? backups[0]?.target);
  const target = chosen ?? names[0];
  const choice =
    target === undefined || target === policy?.backup?.to
      ? {}
      : { params: { target }, words: ['--to', target] };
  return (
    <OperationDialog {...props} verb="backup" {...choice}>
      <Field label="Target">
        <select value={target} onChange={({ currentTarget }) => setTarget(currentTarget.value)}>
          {names.map((name) => (
            <option key={name}>{name}</option>
          ))}
        </select>
      </Field>
    </OperationDialog>
  );
}

export function RestoreDialog({
  backup,
  ...props
}: VolumeDialogProps & { readonly backup: VolumeBackupView }): JSX.Element {
  const [as, setAs] = useState('');
  return (
    <OperationDialog
      {...props}
      verb="restore"
      params={{ backup: backup.id, ...(as !== '' && { as }) }}
      words={['--backup', shortId(backup.id), ...(as === '' ? [] : ['--as', as])]}
      effect={as === '' ? undefined : 'No task is affected.'}
    >
      <Field label="As a new volume (optional)" hint="Without a name, it replaces the volume's data.">
        <input
          autocomplete="off"
          value={as}
          onInput={({ currentTarget }) => setAs(currentTarget.value.trim())}
        />
      </Field>
    </OperationDialog>
  );
}

export function MoveDialog(props: VolumeDialogProps): JSX.Element {
  const [to, setTo] = useState('');
  const nodes = [...(useCluster().data?.nodes.values() ?? [])]
    .filter(({ id }) => id !== props.one.nodeId)
    .sort((a, b) => naturalCompare(a.name, b.name));
  return (
    <OperationDialog
      {...props}
      verb="move"
      params={to === '' ? null : { to }}
      words={[nodes.find(({ id }) => id === to)?.name ?? 'NODE']}
    >
      <Field label="To node">
        <select required value={to} onChange={({ currentTarget }) => setTo(currentTarget.value)}>
          <option value="">{nodes.length === 0 ? 'There is no other node' : 'Choose a node'}</option>
          {nodes.map(({ id, name }) => (
            <option key={id} value={id}>
              {name}
            </option>
          ))}
        </select>
      </Field>
    </OperationDialog>
  );
}

export function RemoveDialog({ one, onClose }: VolumeDialogProps): JSX.Element {
  const [{ name }, { goes, stays }] = [one.volume, removalTexts(one)];
  const apply = async (): Promise<void> => {
    const { isRemoved } = await call('volume.remove', { name, node: one.nodeId });
    if (!isRemoved) throw failedPrecondition('a former task still has the volume; try again');
    toast(`Deleted ${name} on ${one.hostname}`);
  };
  return (
    <ActionDialog
      title={`Remove ${name}`}
      command={['volume', 'rm', name, '--node', one.hostname]}
      confirm="Remove"
      isDestructive
      apply={apply}
      onClose={onClose}
    >
      <Notes
        notes={[...goes.map((text) => `This deletes ${text}.`), ...stays.map((text) => `It keeps ${text}.`)]}
      />
      {(one.managed?.backups.length ?? 0) === 0 && <p>It has no backup, so this cannot be undone.</p>}
    </ActionDialog>
  );
}
