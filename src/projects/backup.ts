/** The backup of a stack before its deployment. */
import { sleep } from '../base/clock.ts';
import { SwarmdError, failedPrecondition, toSwarmdError } from '../base/errors.ts';
import type { ApiParams } from '../model/api.ts';
import { stackRestoreCommand } from '../model/stack/backups.ts';
import type { VolumeOperationView } from '../model/volumes/views.ts';
import type { Cluster } from './ports.ts';

const POLL_MS = 200;

/** Seconds that a node may take to report the volumes of a new container. */
const REPORT_WAITS_MAX = 30;

export async function startBackup(
  cluster: Cluster,
  params: ApiParams<'stack.backup'>,
): Promise<VolumeOperationView> {
  for (let waits = 0; ; waits++) {
    try {
      return await cluster.api.call('stack.backup', params);
    } catch (error) {
      if (toSwarmdError(error).details['reason'] !== 'unreported' || waits === REPORT_WAITS_MAX) throw error;
      await sleep(cluster.clock, 1_000, cluster.interrupt);
    }
  }
}

export interface PlannedBackup extends ApiParams<'stack.backup'> {
  /** The names and paths for which the files ask no backup. */
  readonly omitted?: readonly string[];
}

async function untilDone({ api, clock, interrupt }: Cluster, started: VolumeOperationView): Promise<void> {
  for (let operation = started; operation.phase !== 'done';) {
    if (operation.phase === 'failed') throw failedPrecondition(`the backup failed: ${operation.error}`);
    await sleep(clock, POLL_MS, interrupt);
    operation = await api.call('volume.operation', { ref: started.id });
  }
}

/** Throws unless the stack's data is saved. Resolves to the backup's id, or to null if there is no data. */
export async function takeBackup(
  cluster: Cluster,
  { omitted = [], ...params }: PlannedBackup,
  wait = (started: VolumeOperationView): Promise<void> => untilDone(cluster, started),
): Promise<string | null> {
  const nameOmitted = ({ notes, volumes }: Pick<VolumeOperationView, 'notes' | 'volumes'>): void => {
    for (const one of omitted)
      if (!volumes.includes(one) && !notes.some((note) => note.includes(` ${one},`)))
        cluster.report('note', `the files ask for no backup of ${one}`);
  };
  try {
    const started = await startBackup(cluster, params);
    nameOmitted(started);
    await wait(started);
    return started.id;
  } catch (error) {
    const { code, message, details } = toSwarmdError(error);
    if (details['reason'] !== 'no-data')
      throw new SwarmdError(code, `nothing was deployed: ${message}`, { details });
    nameOmitted({ notes: [message], volumes: [] });
    cluster.report('note', message);
    return null;
  }
}

export function undoText(stack: string, backupId: string): string {
  return `To undo this deployment, with its changes to the data: ${stackRestoreCommand(stack, backupId)}`;
}
