/** Managed volumes and their operations as one caller may see them. */
import { type Authority, isInScope } from '../../../model/access/caller.ts';
import type { VolumeView } from '../../../model/resource-api.ts';
import { KEPT_DATA_NOTE, keptFrom } from '../../../model/volumes/kept.ts';
import {
  type FailureKind,
  type ManagedVolume,
  type VolumeOperation,
  isRecoveryRestore,
  awaitsSettingAside,
} from '../../../model/volumes/objects.ts';
import type { ManagedVolumeView, VolumeOperationView } from '../../../model/volumes/views.ts';
import { reported } from '../../access/shown.ts';
import { ProposedState } from '../../admission/proposed-state.ts';
import { partsOf } from '../../state/stack-operations.ts';
import { reachingStack } from '../../admission/volume-access.ts';
import type { CallerScope } from '../../access/caller-scope.ts';
import { backupsOf, lastGoodBackup, openOperationOf } from '../../state/managed-volumes.ts';
import type { StateView } from '../../state/view.ts';
import { volumeConditions } from '../../state/volume-conditions.ts';
import { hostnameOf } from '../../state/hostname.ts';
import { policyOf } from '../../state/volume-policy.ts';

export function operationView(
  view: StateView,
  operation: VolumeOperation,
  parts: readonly VolumeOperation[] = partsOf(view, operation),
): VolumeOperationView {
  const { id, kind, cause, phase, phaseSince, error, notes, volumes } = operation;
  const first = view.get('managedVolume', volumes[0]?.id ?? '');
  const hostname = (nodeId: string): string =>
    view.get('node', nodeId)?.description.hostname ??
    (first?.nodeId === nodeId ? first : first?.formerMachines?.[nodeId])?.hostname ??
    nodeId;
  const keepsData =
    operation.epoch !== undefined &&
    !operation.isNew &&
    !first?.removed &&
    !isRecoveryRestore(operation) &&
    phase !== 'failed';
  return {
    id,
    kind,
    cause,
    phase,
    phaseSince,
    error,
    notes: keepsData ? [KEPT_DATA_NOTE, ...notes] : notes,
    ...(operation.whole && { stack: operation.stack }),
    volumes: [operation, ...parts].flatMap((one) => one.volumes.map(({ name }) => name)),
    from: hostname(operation.fromNode),
    to: hostname(operation.toNode),
  };
}

/** Its notes and its error may be about any of its volumes, so the caller must reach them all. */
export function seesOperation(
  state: ProposedState,
  caller: Authority,
  { volumes, stack, whole }: VolumeOperation,
): boolean {
  if (whole !== undefined) return isInScope(caller, stack);
  return volumes.every(
    ({ id, name }) =>
      reachingStack(state, caller, state.get('managedVolume', id) ?? { name, stack }) !== undefined,
  );
}

function leftoversOf(view: StateView, all: readonly ManagedVolume[]): Pick<ManagedVolumeView, 'leftovers'> {
  const gone = all.filter(({ removed }) => removed === true);
  const copies = gone.flatMap((one) => one.copies).map(({ nodeId }) => hostnameOf(view, nodeId));
  const backups = gone
    .flatMap(({ id }) => backupsOf(view, id))
    .map(({ path, target }) => `${path} at ${target}`);
  return gone.length === 0 ? {} : { leftovers: { copies, backups: [...new Set(backups)] } };
}

/** One for each name and node: the backups of deleted data are listed with the volume that took its place. */
export function managedViews(
  view: StateView,
  caller: Authority,
  only: string | null,
  nowMs: number,
): (readonly [name: string, ManagedVolumeView])[] {
  const state = new ProposedState(view);
  const visible = [...view.all('managedVolume')]
    .filter((one) => (only ?? one.name) === one.name && reachingStack(state, caller, one) !== undefined)
    .filter(
      (one) =>
        one.removed !== true ||
        one.copies.length + backupsOf(view, one.id).length > 0 ||
        (awaitsSettingAside(one) && view.get('node', one.nodeId) !== undefined),
    );
  const operationsOf = ({ id }: ManagedVolume): VolumeOperation[] =>
    only === null
      ? [openOperationOf(view, id) ?? []].flat()
      : [...view.all('volumeOperation')].filter(({ volumes }) => volumes.some((one) => one.id === id));
  return Array.from(Map.groupBy(visible, ({ name, nodeId }) => `${name} ${nodeId}`).values(), (all) => {
    const volume =
      all.find(({ removed }) => removed !== true) ??
      all.find(awaitsSettingAside) ??
      (all[0] as ManagedVolume);
    const { id, name, stack, nodeId, hostname, formerNodes } = volume;
    const policy = policyOf(view, volume);
    const copies = volume.copies
      .map(({ nodeId: on, at, sizeBytes }) => ({
        nodeId: on,
        hostname: hostnameOf(view, on),
        at,
        sizeBytes,
      }))
      .sort((a, b) => b.at - a.at);
    const backups = all
      .flatMap((one) => (only === null ? (lastGoodBackup(view, one.id) ?? []) : backupsOf(view, one.id)))
      .map(({ meta: _meta, volumeId: _volume, operationId: _operation, index: _index, ...shown }) => shown)
      .sort((a, b) => b.at - a.at);
    const operations = all
      .flatMap(operationsOf)
      .filter((one) => seesOperation(state, caller, one))
      .sort((a, b) => b.meta.version - a.meta.version)
      .map((one) => operationView(view, one));
    const failures = Object.entries(volume.failures).map(([kind, failure]) => ({
      kind: kind as FailureKind,
      ...failure,
    }));
    const [isRemoved, conditions] = [volume.removed === true, volumeConditions(view, volume, nowMs)];
    return [
      name,
      {
        id,
        stack,
        nodeId,
        hostname,
        isRemoved,
        formerNodes,
        ...(policy && { policy }),
        ...(volume.check && { check: volume.check }),
        conditions,
        failures,
        copies,
        backups,
        operations,
        ...leftoversOf(view, all),
      },
    ];
  });
}

/** Without the names of other stacks' services in its texts. */
export function redactedOperation(scope: CallerScope, operation: VolumeOperationView): VolumeOperationView {
  const { kind, error, notes, volumes, progress } = operation;
  const isKnown = (word: string): boolean => volumes.includes(keptFrom(word) ?? word);
  const texts = {
    ...(progress && { progress }),
    error: reported(scope, error),
    // Any operation may name a host path.
    notes: notes.map((note) =>
      kind === 'backup' || kind === 'copy' || note.includes(' /') || note.startsWith('/')
        ? reported(scope, note)
        : note,
    ),
  };
  return { ...operation, ...scope.redact(texts, isKnown) };
}

export function redactedVolume(scope: CallerScope, volume: VolumeView): VolumeView {
  const managed = volume.managed?.map((one) => ({
    ...one,
    conditions: scope.redact(one.conditions, (word) => word === volume.name),
    failures: one.failures.map((failure) => ({
      ...failure,
      message: scope.redact(reported(scope, failure.message)),
    })),
    backups: one.backups.map(({ verified, ...backup }) => ({
      ...backup,
      ...(verified && { verified: { ...verified, error: reported(scope, verified.error) } }),
    })),
    operations: one.operations.map((operation) => redactedOperation(scope, operation)),
  }));
  return { ...volume, ...(managed && { managed }) };
}
