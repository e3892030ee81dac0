/**
 * Turns a saved state into that of a cluster whose machines are all gone, and says what is left to a person.
 * Invariants:
 * - All data of the former nodes becomes required, so no slot starts without it, unless it has opted out.
 * - Nothing remains that would write to, or prune, the former cluster's repositories of volumes.
 */
import { assert } from '../../../base/assert.ts';
import { counted } from '../../../base/counted.ts';
import type { Random } from '../../../base/random.ts';
import { utcText } from '../../../model/cron.ts';
import { type ClusterNode, type Service, type VolumeLocation } from '../../../model/objects.ts';
import {
  abandonAdvice,
  localVolumeSources,
  volumeName,
  writtenSources,
  isAnonymousRecord,
} from '../../../model/placement/local-volumes.ts';
import { isOneOff } from '../../../model/stack/one-off.ts';
import { isPinnedTo } from '../../../model/stack/project.ts';
import type { BackupSource } from '../../../model/volumes/target.ts';
import type { BackupTarget, ManagedVolume, VolumeBackup } from '../../../model/volumes/objects.ts';
import { isGlobal, isJob } from '../../../model/workload/service-mode.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { holdStart } from '../../planning/orchestrator/hold.ts';
import { newPlanBuilder } from '../../planning/orchestrator/plan-builder.ts';
import { changePins } from '../../planning/orchestrator/rejoined.ts';
import { ownerOf } from '../../state/volume-locations.ts';
import { namePatterns, volumeGroup } from '../../planning/volumes/group.ts';
import { nodeRemoval } from '../../cluster/membership/removal.ts';
import type { Action } from '../../state/actions.ts';
import {
  restoredBackup,
  backupsOf,
  managedVolume,
  lastGoodBackup,
  liveVolumesOn,
} from '../../state/managed-volumes.ts';
import { Store, type StoreContents } from '../../state/store.ts';
import type { StateView } from '../../state/view.ts';
import { nextEpoch } from '../volumes/core/adoption.ts';
import { doubtNote, refillDoubt } from '../volumes/core/doubtful-backups.ts';
import { skippedHookNote } from '../volumes/core/hooks.ts';
import { commonBackup, recoveryBackup } from '../volumes/core/lookup.ts';
import { put, remove } from '../volumes/core/records.ts';
import { fileCopiesOf } from '../../../model/stack/file-copies.ts';
import { goesToManager, lostPath, repinning, type Ties, tiesOf, unmetConstraints } from './ties.ts';
import { volumeArgument } from '../../state/volume-commands.ts';
import { policyOf, wasOptedOut } from '../../state/volume-policy.ts';
import { listData } from '../../state/data-list.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { recordedData } from '../../state/unlisted-data.ts';
import { compact } from '../../../base/compact.ts';
import { nodeNamedUses } from '../../planning/volumes/node-named.ts';
import { volumesOfPattern } from '../../state/node-named.ts';

export interface Origin {
  readonly source: BackupSource;
  /** The name of its target in the state. */
  readonly target: string;
  readonly backup: Omit<NonNullable<BackupTarget['clusterBackup']>, 'index'>;
  /** The digests of the images that came back. */
  readonly images: readonly string[];
  readonly notes: readonly string[];
}

/** The report is part of a record, which must fit in a log entry. */
const REPORT_LINES_MAX = 200;

/** @param own the new manager, which `contents` has already. */
export function withoutFormerMachines(
  contents: StoreContents,
  own: ClusterNode,
  origin: Origin,
  random: Random,
): StoreContents {
  const nowMs = own.meta.createdAt;
  const store = new Store();
  store.load(contents);
  const apply = (actions: readonly Action[]): void => {
    const { result } = store.apply(store.index + 1, { at: nowMs, actions });
    assert(result.ok, 'a step of the recovery was refused');
  };
  const former = store.all('node').filter(({ id }) => id !== own.id);
  apply(resetVolumes(store, nowMs));
  const ties = tiesOf(store);
  const omissions = omissionNotes(store);
  apply(markOrigins(store, own, ties));
  const moments = new Set(store.all('managedVolume').flatMap((one) => momentNotes(store, one)));
  const builder = newPlanBuilder({ nowMs, random });
  for (const service of store.all('service'))
    if (traitsOf(service.spec).pinFollowsData)
      changePins(builder, store, service, repinning(service, own, ties));
  apply(builder.actions);
  apply(requireData(store));
  for (const { id } of former) apply(nodeRemoval(store, id, nowMs));
  apply(store.all('service').flatMap((service) => startAnew(store, service)));
  apply(
    store.all('image').map((image) => {
      const { unusedSince: _expiring, ...rest } = image;
      return put('image', { ...rest, holders: origin.images.includes(image.id) ? [own.id] : [] });
    }),
  );
  const notes = [
    ...origin.notes,
    ...moments,
    ...omissions,
    ...new Set(store.all('managedVolume').flatMap((one) => namingNotes(store, one))),
    ...dataNotes(store),
    ...store.all('service').flatMap((one) => serviceNotes(one, own, ties)),
  ];
  apply(
    store
      .all('backupTarget')
      .map((one) => put('backupTarget', recoveredTarget(store, one, { ...origin, notes }, nowMs))),
  );
  return store.contents();
}

function resetVolumes(view: StateView, nowMs: number): Action[] {
  const volumes = Array.from(view.all('managedVolume'), (volume) => {
    // The former cluster may have written data or copies under later epochs.
    const epoch = nextEpoch([volume], nowMs);
    const isLeft = isLeftBehind(view, volume);
    const { awaitsRecovery: _awaited, recovered, ...rest } = volume;
    const isSaved = !isLeft && (restoredBackup(view, volume) ?? backupsOf(view, volume.id)[0]) !== undefined;
    return put('managedVolume', {
      ...rest,
      ...(isLeft && { removed: true }),
      epoch,
      backupEpoch: epoch,
      copies: [],
      scratchNodes: [],
      expired: [],
      failures: {},
      ...(isSaved && { awaitsRecovery: true }),
      // It still waits since an earlier recovery, so its node cannot tell what its name means.
      ...(isSaved &&
        volume.awaitsRecovery &&
        recovered?.users && {
          recovered: {
            from: recovered.from,
            users: recovered.users,
            ...compact({ pattern: recovered.pattern }),
          },
        }),
    });
  });
  return [...volumes, ...Array.from(view.all('volumeOperation'), (one) => remove('volumeOperation', one))];
}

/** Its backups stay, and are not restored. A restore never writes to a path of a new machine by itself. */
export function isLeftBehind(view: StateView, volume: ManagedVolume): boolean {
  return volume.removed ?? volume.isHostPath ?? isOptedOut(view, volume);
}

function isOptedOut(view: StateView, { name }: { readonly name: string }): boolean {
  return policyOf(view, { name })?.noBackup ?? wasOptedOut(view, name);
}

function markOrigins(view: StateView, own: ClusterNode, ties: Ties): Action[] {
  if (!clusterSupports(view, 'recoveryOrigins')) return [];
  const patterns = new Map(Array.from(view.all('node'), (node) => [node.id, namePatterns(view, node)]));
  const uses = nodeNamedUses(view);
  const fixed = [...view.all('service')].filter((one) => goesToManager(one, own, ties));
  return [...view.all('managedVolume')]
    .filter(({ awaitsRecovery }) => awaitsRecovery)
    .map((volume) => {
      const isAnchored = fixed.some(({ spec }) => isPinnedTo(spec.task, volume.nodeId));
      const pattern = patterns.get(volume.nodeId)?.get(volume.name) ?? volume.name;
      const recovered = {
        ...volume.recovered,
        from: volume.nodeId,
        ...(isAnchored && { anchor: own.id }),
        ...(pattern !== volume.name && { pattern }),
        ...uses.get(volume.id),
      };
      return put('managedVolume', { ...volume, recovered });
    });
}

function isAwaited(view: StateView, record: VolumeLocation): boolean {
  return liveVolumesOn(view, volumeName(record), record.nodeId).some(({ awaitsRecovery }) => awaitsRecovery);
}

function requireData(view: StateView): Action[] {
  return [...view.all('volume')]
    .filter(({ abandoned }) => abandoned !== true)
    .map((record) => {
      // Without a backup, a pin holds its service back instead, so that `up` releases it.
      if (isAnonymousRecord(record)) return (isAwaited(view, record) ? put : remove)('volume', record);
      if (isOptedOut(view, { name: volumeName(record) })) return remove('volume', record);
      const owner = ownerOf(view, record);
      const isPreferred = owner?.spec.task.placement.volumeAffinity === 'preferred';
      return put('volume', {
        ...record,
        required: true,
        ...(isPreferred && { keptAtSpecVersion: owner.specVersion }),
      });
    });
}

/** What ran starts as if it were new: whatever its restart policy, and after its dependencies. What finished stays so. */
function startAnew(view: StateView, service: Service): Action[] {
  const { spec, launch, pendingDelete } = service;
  const tasks = [...view.tasksOfService(service.id)].filter(({ finished }) => finished !== true);
  if (isJob(spec) || isOneOff(spec) || launch !== undefined || pendingDelete || tasks.length === 0) return [];
  const isChanging = (service.dependencyStatus?.hold ?? service.canaryStatus) !== undefined;
  return [
    ...tasks.map((task) => remove('task', task)),
    ...(isChanging ? [] : [put('service', holdStart(service))]),
  ];
}

function plannedBackup(view: StateView, volume: ManagedVolume | undefined): VolumeBackup | undefined {
  return volume?.awaitsRecovery && (recoveryBackup(view, volume) ?? backupsOf(view, volume.id)[0]);
}

/** Says if a volume does not come from its newest backup, or not from the moment of those that tasks use with it. */
function momentNotes(view: StateView, volume: ManagedVolume): string[] {
  const own = plannedBackup(view, volume);
  if (own === undefined) return [];
  const doubt = refillDoubt(view, volume, own);
  const notes = doubt ? [doubtNote(view, volume, doubt)] : [];
  if (own.preBackup === 'skipped') notes.push(skippedHookNote(view, volume.id, volume.name));
  if (own === restoredBackup(view, volume))
    notes.push(`volume ${volume.name} gets its backup from ${utcText(own.at)}, which its last restore chose`);
  else if (own !== backupsOf(view, volume.id)[0])
    notes.push(
      `volume ${volume.name} is not restored from its newest backup: that, or one made with it, is damaged`,
    );
  const names = volumeGroup(view, [volume.name], volume.nodeId).names.filter(
    (name) => !isOptedOut(view, { name }),
  );
  const group = names.map((name) => managedVolume(view, name, volume.nodeId));
  const backups = group.map((one) => plannedBackup(view, one));
  if (backups.every((one) => one?.operationId === own.operationId)) return notes;
  const origins = backups.map(
    (one, index) => `${names[index]} ${one ? `is from ${utcText(one.at)}` : 'has no backup'}`,
  );
  const [first = volume, ...others] = group.flatMap((one) => one ?? []);
  const common = backups.includes(undefined) ? undefined : commonBackup(view, first, others);
  const advice = common
    ? `; to have all as of ${utcText(common.at)} and lose newer writes, run "swarmd volume restore ${first.name} --backup ${common.id.slice(0, 12)}" once they are restored`
    : '';
  return [...notes, `volumes that tasks use together may disagree: ${origins.join(', ')}${advice}`];
}

/** The data that is not restored although no task waits for it, or although it has a backup. */
function omissionNotes(view: StateView): Set<string> {
  return new Set(
    [...listData(view), ...recordedData(view)].flatMap((data) => {
      const { name, nodeId, kind, path } = data;
      if (kind !== 'host')
        return isOptedOut(view, data) ? `volume ${name} opted out of backups, and starts empty` : [];
      const backup = lastGoodBackup(view, managedVolume(view, name, nodeId)?.id ?? '');
      if (backup === undefined) return [];
      return `the host path ${path} is not restored by itself; to fetch a copy, run "swarmd volume cp ${name}:/ ${name} --node ${nodeId}"`;
    }),
  );
}

function namingNotes(view: StateView, volume: ManagedVolume): string[] {
  const [pattern, backup] = [volume.recovered?.pattern, plannedBackup(view, volume)];
  if (pattern === undefined || backup === undefined) return [];
  const users = volume.recovered?.users;
  if (users === undefined)
    return [
      `volume ${volume.name} was not in use, and keeps that name; to give its data to a running task, fill in the node and run "swarmd volume restore ${pattern} --backup ${backup.id}"`,
    ];
  const { length } = volumesOfPattern(view, pattern);
  return length > 1 && users.some(({ slot }) => slot === 0)
    ? [
        `${length} nodes had a volume ${pattern}; under a new host name, its tasks wait until as many have joined`,
      ]
    : [];
}

function dataNotes(view: StateView): string[] {
  const volumes = [...view.all('volume')]
    .filter((one) => one.abandoned !== true && !isAwaited(view, one))
    .map(
      (one) =>
        `volume ${volumeName(one)} of node ${one.removedFrom} has no backup, so any task that needs it waits; ${abandonAdvice([volumeArgument(view, { name: volumeName(one), nodeId: one.nodeId })])}`,
    );
  const images = [...view.all('image')]
    .filter(({ holders }) => holders.length === 0)
    .map(
      ({ pushedAs }) => `image ${pushedAs} is missing from the backup, or damaged; build or push it again`,
    );
  return [...new Set(volumes), ...images];
}

function serviceNotes({ id, spec, pendingDelete }: Service, own: ClusterNode, ties: Ties): string[] {
  if (pendingDelete) return [];
  const notes: string[] = [];
  const path = lostPath(spec);
  const { pinFollowsData } = traitsOf(spec);
  // Such a service is still pinned to its former machine, until `up` pins it again.
  const next = pinFollowsData ? ', then run "swarmd up"' : '';
  if (path !== undefined) notes.push(`uses ${path} of its former machine; put it in place${next}`);
  if (ties.anonymous.get(id)?.isSaved === false)
    notes.push(
      `had anonymous volumes without a backup; ${ties.restored.has(id) || isGlobal({ spec }) ? 'they start empty' : 'run "swarmd up" to start without them'}`,
    );
  if (isGlobal({ spec }) && localVolumeSources(spec.task).length > 0)
    notes.push('is global, so its volumes without a backup start empty, as on any new node');
  for (const { name } of writtenSources(spec.task).filter(({ isLocal }) => !isLocal))
    notes.push(`writes volume ${name}, which is not local: the former cluster must not use it any more`);
  const copied = fileCopiesOf(spec.task).map(({ target }) => target);
  if (copied.length > 0) notes.push(`gets ${copied.join(', ')} as last deployed, without any later edits`);
  const texts = unmetConstraints(spec, own);
  if (texts.length > 0)
    notes.push(`waits for a node with ${texts.join(' and ')}; join or label one, or change the constraint`);
  return notes.map((note) => `service ${spec.name} ${note}`);
}

function recoveredTarget(view: StateView, target: BackupTarget, origin: Origin, nowMs: number): BackupTarget {
  const { clusterFailure: _failure, recovery: _earlier, ...rest } = target;
  // Whatever this machine's clock says, every recorded backup is the former cluster's.
  const recoveredAt = [...view.all('volumeBackup')].reduce((latest, { at }) => Math.max(latest, at), nowMs);
  const inherited = { ...rest, recoveredAt };
  if (target.id !== origin.target)
    return {
      ...inherited,
      ...(target.clusterBackup && { clusterBackup: { ...target.clusterBackup, index: view.index } }),
    };
  const {
    source: { url, credentials },
    backup,
    notes,
  } = origin;
  const volumes = [...view.all('managedVolume')].flatMap((one) => {
    const planned = plannedBackup(view, one);
    return planned === undefined ? [] : { name: one.name, at: planned.at, target: planned.target };
  });
  const tables = ['stack', 'service', 'secret', 'config', 'certificate'] as const;
  const more =
    notes.length > REPORT_LINES_MAX
      ? [`and ${notes.length - REPORT_LINES_MAX} more; see "swarmd doctor"`]
      : [];
  const recovery = {
    savedAt: backup.at,
    objects: [
      ...tables.map((table) => counted(view.count(table), table)),
      counted(origin.images.length, 'image'),
    ],
    volumeCount: volumes.length,
    volumes: volumes.sort((a, b) => a.at - b.at).slice(0, REPORT_LINES_MAX),
    notes: [...notes.slice(0, REPORT_LINES_MAX), ...more],
  };
  // It may be about an earlier repository.
  const { clusterVerified: _outdated, ...unverified } = inherited;
  return { ...unverified, url, credentials, clusterBackup: { ...backup, index: view.index }, recovery };
}
