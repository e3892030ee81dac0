/**
 * The cluster's repository at a backup target. A snapshot has `state`, and `images/` as a node stores them.
 * At a target for volumes only, it has just `catalogue`.
 * Invariants:
 * - The state is encrypted before it touches the disk.
 * - Other clusters may write there too, so only this cluster's snapshots are forgotten.
 * - A recovery must find the repository, so damage is repaired in place.
 */
import { createHmac } from 'node:crypto';
import { mkdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { isDatedAhead } from '../../base/steady-time.ts';
import {
  errorMessage,
  failedPrecondition,
  hasCode,
  ignoreMissing,
  SwarmdError,
  toSwarmdError,
} from '../../base/errors.ts';
import type { ClusterArchive } from '../../manager/controllers/backup-targets/archive.ts';
import { retained } from '../../model/volumes/retention.ts';
import type { SnapshotInPieces } from '../../model/api.ts';
import {
  backupTags,
  chooseBackup,
  tagOf,
  writerTag,
  catalogueTag,
  type ClusterBackup,
} from './saved-states.ts';
import type { BackupTarget } from '../../model/volumes/objects.ts';
import { type BackupSource, CLUSTER_PATH, repositoryOf } from '../../model/volumes/target.ts';
import { Sealer } from '../../raft/storage/encryption.ts';
import { version } from '../../system/program.ts';
import type { NodeImages } from '../../worker/images/node-images.ts';
import { ImageStore } from '../../worker/images/store.ts';
import type { CallOptions } from '../../worker/volumes/restic/command.ts';
import type { Repository, Restic } from '../../worker/volumes/restic/restic.ts';
import { decodeSnapshotFile, encodeSnapshotFile, type SnapshotFile } from './snapshot-file.ts';
import { readable } from './restore.ts';
import { missingBackupNotes } from '../../manager/controllers/backup-targets/missing-backups.ts';
import { Store, type StoreContents } from '../../manager/state/store.ts';
import { type Catalogue, catalogueOf } from '../../manager/controllers/backup-targets/catalogue.ts';

const STAGING = 'cluster-backup';
/** The most clusters whose lists are read. Each also lists what it took over from earlier ones. */
const WRITERS_MAX = 4;
/** Pruning locks the repository, so this many outdated catalogues go together. */
const CATALOGUES_MAX = 10;

function sealerOf(key: string): Sealer {
  return new Sealer({ keys: [createHmac('sha256', key).update('state').digest()], isSealing: true });
}

async function sealedState(
  { state, ...header }: SnapshotInPieces,
  takenAt: number,
  key: string,
): Promise<Uint8Array> {
  const pieces: Uint8Array[] = [];
  for (const piece of state) pieces.push(await setImmediate(piece));
  const file = encodeSnapshotFile({ format: 1, ...header, takenAt, version }, Buffer.concat(pieces));
  return sealerOf(key).seal(await promisify(gzip)(file), 0);
}

/** An empty directory for the time of a scope. */
async function scratch(path: string): Promise<AsyncDisposable & { readonly path: string }> {
  const remove = (): Promise<void> => rm(path, { recursive: true, force: true });
  await remove();
  await mkdir(join(path, 'images'), { recursive: true, mode: 0o700 });
  return { path, [Symbol.asyncDispose]: remove };
}

function writerOptions(target: BackupTarget, signal: AbortSignal): CallOptions {
  return { signal, owner: `swarmd-${writerTag(target)}` };
}

/** For damage that a repair has not ended. */
function damaged({ id }: Pick<BackupTarget, 'id'>, damage: string): SwarmdError {
  return new SwarmdError(
    'CORRUPT',
    `${damage}; rename the folder "${CLUSTER_PATH}" at the target, then run "swarmd backup-target save ${id} --new-repository"`,
  );
}

async function snapshotIds(
  restic: Restic,
  repository: Repository,
  signal: AbortSignal,
): Promise<string[] | null> {
  try {
    return (await restic.snapshots(repository, { signal })).map(({ id }) => id);
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return null;
    throw hasCode(error, 'PERMISSION_DENIED') ? failedPrecondition(errorMessage(error)) : error;
  }
}

function listings(
  dataDir: string,
  restic: Restic,
): Pick<ClusterArchive, 'snapshots' | 'writeCatalogue' | 'readCatalogues'> {
  const read = async (target: BackupTarget, one: ClusterBackup, signal: AbortSignal): Promise<Catalogue> => {
    await using staged = await scratch(join(dataDir, STAGING, `from-${target.id}-${one.id}`));
    const name = tagOf(one, 'catalogue') === '' ? 'state' : 'catalogue';
    await restic.restore(repositoryOf(target, CLUSTER_PATH), one.id, staged.path, {
      signal,
      include: [name],
    });
    if (name === 'catalogue') return JSON.parse(await readFile(join(staged.path, name), 'utf8')) as Catalogue;
    const store = new Store();
    store.load(readable(await openState(staged.path, target.key, '')));
    return catalogueOf(store, tagOf(one, 'target'));
  };
  return {
    snapshots: (target, path, signal) => snapshotIds(restic, repositoryOf(target, path), signal),
    async writeCatalogue(target, catalogue, signal) {
      await using staged = await scratch(join(dataDir, STAGING, `to-${target.id}`));
      await writeFile(join(staged.path, 'catalogue'), JSON.stringify(catalogue), { mode: 0o600 });
      const [repository, tag] = [repositoryOf(target, CLUSTER_PATH), catalogueTag(target)];
      const options = writerOptions(target, signal);
      const earlier = (await restic.snapshots(repository, { signal })).filter(({ tags }) =>
        tags.includes(tag),
      );
      await restic.backup(repository, staged.path, { ...options, tags: [tag] });
      if (earlier.length >= CATALOGUES_MAX)
        await restic.forget(
          repository,
          earlier.map(({ id }) => id),
          { ...options, prunes: true },
        );
    },
    async readCatalogues(target, signal) {
      const all = await restic.snapshots(repositoryOf(target, CLUSTER_PATH), { signal });
      const byWriter = new Map(all.map((one) => [tagOf(one, 'since') || tagOf(one, 'catalogue'), one]));
      byWriter.delete('');
      const latest = [...byWriter.values()].sort((a, b) => b.at - a.at).slice(0, WRITERS_MAX);
      return await Promise.allSettled(latest.map((one) => read(target, one, signal)));
    },
  };
}

async function openState(directory: string, key: string, advice: string): Promise<SnapshotFile> {
  // A repair leaves a state without the data that it had lost.
  const sealed = await readFile(join(directory, 'state')).catch(ignoreMissing);
  const opened = sealed && sealerOf(key).open(sealed, 0);
  const file = opened && decodeSnapshotFile(await promisify(gunzip)(opened));
  if (file?.ok) return file.value;
  throw new SwarmdError(
    'CORRUPT',
    `the saved state cannot be used: ${file?.reason ?? 'it is damaged'}${advice}`,
  );
}

export function clusterArchive(
  dataDir: string,
  restic: Restic,
  store: Pick<NodeImages, 'linkInto'>,
): ClusterArchive {
  const repository = (target: BackupTarget) => repositoryOf(target, CLUSTER_PATH);
  return {
    ...listings(dataDir, restic),
    async open(target, signal) {
      const exists = await restic.exists(repository(target), { signal }).catch((error: unknown) => {
        if (!hasCode(error, 'PERMISSION_DENIED')) throw error;
        if (toSwarmdError(error).details['isWrongKey'] !== true)
          throw failedPrecondition(errorMessage(error));
        throw failedPrecondition(
          `${errorMessage(error)}; a target that was used before needs its --key-file`,
        );
      });
      if (!exists) await restic.ensure(repository(target), { signal, mayCreate: true });
      return exists;
    },
    async save(target, { state, at, images }, signal) {
      await using staged = await scratch(join(dataDir, STAGING, `to-${target.id}`));
      await writeFile(join(staged.path, 'state'), await sealedState(state, at, target.key), { mode: 0o600 });
      const missing: string[] = [];
      for (const digest of images)
        await store.linkInto(digest, join(staged.path, 'images'), signal).catch(() => missing.push(digest));
      signal.throwIfAborted();
      const tags = backupTags(target, state.clusterId);
      let isRepaired = false;
      const onWarning = (): void => void (isRepaired = true);
      // A new link changes the ctime of a layer.
      const options = { ...writerOptions(target, signal), tags, ignoresInodes: true, onWarning };
      try {
        const { snapshot } = await restic.backup(repository(target), staged.path, options);
        return { snapshot, missing, isRepaired };
      } catch (error) {
        if (!hasCode(error, 'CORRUPT')) throw error;
      }
      const examination = restic.examine(repository(target), options);
      await examination.dropBrokenPacks('none');
      // Storing the images again also repairs the earlier states that have them.
      const repair = { ...options, readsAll: true, skipsCheck: true };
      const { snapshot } = await restic.backup(repository(target), staged.path, repair);
      await examination.trimSnapshots();
      const { damage } = await examination.findings([snapshot], 'none');
      if (damage !== '') throw damaged(target, damage);
      return { snapshot, missing, isRepaired: true };
    },
    async verify(target, signal, endsRepair = false) {
      const last = target.clusterBackup ? [target.clusterBackup.snapshot] : [];
      const examination = restic.examine(repository(target), writerOptions(target, signal));
      if (endsRepair) await examination.trimSnapshots();
      const { damage } = await examination.findings(last, 'all');
      if (damage === '') return;
      await examination.dropBrokenPacks('all');
      throw damaged(target, damage);
    },
    async prune(target, signal) {
      if (target.cluster === undefined) return;
      const all = await restic.snapshots(repository(target), { signal });
      // States that are dated ahead of the last one stay, and take no place from the others.
      const lastMs = target.clusterBackup?.at ?? Infinity;
      const own = all
        .filter(({ tags, at }) => tags.includes(writerTag(target)) && !isDatedAhead(at, lastMs))
        .reverse();
      const kept = retained(own, target.cluster.keep);
      const expired = own
        .filter((one) => !kept.has(one) && one.id !== target.clusterBackup?.snapshot)
        .map(({ id }) => id);
      await restic.forget(repository(target), expired, { ...writerOptions(target, signal), prunes: true });
    },
  };
}

/** How long a recovery may look for the backups of volumes before it starts. */
const LISTING_MS_MAX = 5_000;

export interface FetchedBackup {
  readonly file: SnapshotFile;
  readonly snapshot: string;
  /** The target's name in the saved state. */
  readonly target: string;
  /** The digests of those that are intact. */
  readonly images: readonly string[];
  readonly notes: readonly string[];
}

/** Reads a backup's state, and makes its images those of the data directory. At the target it only rebuilds a lost index. */
export async function fetchBackup(
  dataDir: string,
  restic: Restic,
  source: BackupSource,
  signal: AbortSignal,
): Promise<FetchedBackup> {
  const repository = repositoryOf(source, CLUSTER_PATH);
  const chosen = chooseBackup(await restic.snapshots(repository, { signal }), source.untilMs, Date.now());
  if (!chosen.ok) throw failedPrecondition(chosen.reason);
  const { backup, notes } = chosen.value;
  await using staged = await scratch(join(dataDir, STAGING));
  await restic
    .restore(repository, backup.id, staged.path, { signal, include: ['state'] })
    .catch((error: unknown) => {
      if (!hasCode(error, 'CORRUPT')) throw error;
      throw new SwarmdError(
        'CORRUPT',
        `${errorMessage(error)}; try a state before ${new Date(backup.at).toISOString()} with --at`,
      );
    });
  const file = await openState(staged.path, source.key, '; try an earlier one with --at');
  // Every save shares the packs of an image, so one that is damaged must not cost the cluster.
  await restic.restore(repository, backup.id, staged.path, { signal }).catch((error: unknown) => {
    if (!hasCode(error, 'CORRUPT')) throw error;
    notes.push(`the cluster's repository is damaged, and the next save repairs it: ${errorMessage(error)}`);
  });
  const images = await intactImages(new ImageStore(join(staged.path, 'images')));
  await rm(join(dataDir, 'images'), { recursive: true, force: true });
  await rename(join(staged.path, 'images'), join(dataDir, 'images'));
  return { file, snapshot: backup.id, target: tagOf(backup, 'target'), images, notes };
}

/** Notes on the backups of volumes that the saved state counts on, and the target lacks. */
export async function findMissingBackups(
  restic: Restic,
  source: BackupSource,
  target: string,
  contents: StoreContents,
  signal: AbortSignal,
): Promise<string[]> {
  const saved = new Store();
  saved.load(contents);
  const limit = AbortSignal.any([signal, AbortSignal.timeout(LISTING_MS_MAX)]);
  const notes = await missingBackupNotes(saved, target, async (path) =>
    limit.aborted
      ? undefined
      : await snapshotIds(restic, repositoryOf(source, path), limit).catch(() => undefined),
  );
  signal.throwIfAborted();
  return notes;
}

/** Reading a damaged layer deletes it. */
async function intactImages(store: ImageStore): Promise<readonly string[]> {
  await store.tidy();
  for (const layer of new Set(store.report.whole.flatMap((digest) => store.config(digest)?.layers ?? [])))
    await finished(Readable.from(store.read(layer)).resume()).catch((error: unknown) => {
      if (!hasCode(error, 'CORRUPT')) throw error;
    });
  return store.report.whole;
}
