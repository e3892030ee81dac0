/** Captures volumes at one moment (ADR 101). Invariant: no pause waits for a network. */
import { constants, copyFile, mkdir, statfs, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import {
  errorMessage,
  failedPrecondition,
  hasCode,
  SwarmdError,
  toSwarmdError,
} from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { damagedPath, volumeDeleted } from '../../../model/volumes/checks.ts';
import type { Captured, CaptureItem, Steps, VolumeRef } from '../../../model/volumes/steps.ts';
import {
  BTRFS_MAGIC,
  cloneTree,
  fileAges,
  inodeOf,
  mountBelow,
  NEVER,
  removeTree,
  requireRoom,
  roomBytes,
  subvolumeBelow,
  syncFileSystem,
  usedBytes,
  withinRoom,
} from '../disk.ts';
import { writeManifest } from '../mirror.ts';
import { localSnapshots } from '../restic/restic.ts';
import type { ReadableVolume, StoreOf } from '../stores/types.ts';
import type { OwedHooks } from './owed-hooks.ts';
import { allEnded, type Pauses } from './pause.ts';
import { type QuietWork, type VolumeSet, whileQuiet } from './quiet.ts';
import { Series, type SeriesContext } from './series.ts';
import type { HostPaths } from '../paths/host-paths.ts';
import { isExposed, type Scratches, WORK_DIRECTORY, workDirectoryOf } from '../paths/scratches.ts';
import { FILE_ENTRY } from '../../../model/volumes/directories.ts';
import { birthTime } from '../paths/identity.ts';

/** The magic numbers of XFS, btrfs, bcachefs and ZFS. */
const MAY_HAVE_REFLINKS = [0x58465342, BTRFS_MAGIC, 0xca451a4e, 0x2fc12fc1];
/** Each leaves less for the pause. */
const LIVE_PASSES_MAX = 3;
const PURPOSE = 'to capture a volume';

export interface CaptureContext extends SeriesContext {
  readonly log: Logger;
  readonly storeOf: StoreOf;
  readonly paths: HostPaths;
  readonly scratches: Scratches;
  readonly runHooks: OwedHooks['run'];
  pausesOf(runtime: VolumeRef['runtime']): Pauses;
  homeOf(volumeId: string): string;
  /** On the file system of the node's repositories. */
  readonly root: string;
}

interface Source extends ReadableVolume {
  readonly item: CaptureItem;
}

interface Part extends Source {
  readonly series: Series;
}

type Result = Steps['capture']['result'];

const cloneKey = ({ id }: VolumeRef): string => `${id}-clone`;

/** One run of the step. */
export class Capture {
  readonly #params: Steps['capture']['params'];
  readonly #context: CaptureContext;
  readonly #sources: Source[] = [];
  readonly #warnings: string[] = [];
  #parts: readonly Part[] = [];
  #hookFailures: string[] = [];
  #preparedTasks: string[] = [];
  #pausedMs = 0;

  constructor(params: Steps['capture']['params'], context: CaptureContext) {
    this.#params = params;
    this.#context = { ...context, onWarning: (text) => this.#warnings.push(text) };
  }

  async run(signal: AbortSignal): Promise<Result> {
    const { paths, restic, log } = this.#context;
    await using held = new AsyncDisposableStack();
    for (const item of this.#params.items) {
      const { name } = item.volume;
      const found = await paths.open(item.volume, held, signal);
      if (found === null) throw volumeDeleted(name, `volume ${name} does not exist on its node`);
      if (found.directory === null)
        throw failedPrecondition(`volume ${name} cannot be read: ${found.unmovable}`);
      await paths.settleKind(item.volume, found);
      const shown = found.hostPath ?? found.directory;
      const mount = await mountBelow(found.boundAt ?? found.directory);
      if (mount !== undefined)
        throw failedPrecondition(
          `volume ${name} has another file system mounted at ${join(shown, mount)}, whose files would be left out; unmount it, and give the service a separate volume for it`,
        );
      const subvolume = await subvolumeBelow(found.directory, signal);
      if (subvolume !== undefined)
        throw failedPrecondition(
          `volume ${name} has a btrfs subvolume at ${join(shown, subvolume)}, whose files would be left out; replace it with a directory`,
        );
      const hasWork =
        found.isFile === false && (await inodeOf(join(found.directory, WORK_DIRECTORY))) !== null;
      const exclude = [...(item.exclude ?? []), WORK_DIRECTORY];
      this.#sources.push({
        ...found,
        directory: found.directory,
        item: hasWork ? { ...item, exclude } : item,
      });
    }
    await restic.ready(signal);
    const captured = await this.#attempt(signal)
      .catch(async (error: unknown) => {
        if (signal.aborted || !(await this.#removeDamaged(error, signal))) throw error;
        log.warn("the node's repository of a volume is damaged, and is rebuilt", {
          error: errorMessage(error),
        });
        return await this.#attempt(signal);
      })
      .catch((error: unknown) => {
        if (this.#hookFailures.length === 0) throw error;
        const { code, message, details } = toSwarmdError(error, 'RUNTIME');
        throw new SwarmdError(code, [message, ...this.#hookFailures].join('; '), { details });
      });
    return {
      captured,
      pausedMs: this.#pausedMs,
      warnings: this.#warnings,
      hookFailures: this.#hookFailures,
      preparedTasks: this.#preparedTasks,
    };
  }

  /** The node's repository has nothing that the volume lacks, and standby copies do not depend on it. */
  async #removeDamaged(error: unknown, signal: AbortSignal): Promise<boolean> {
    if (!hasCode(error, 'CORRUPT', 'PERMISSION_DENIED', 'NOT_FOUND', 'RUNTIME')) return false;
    if (damagedPath(error) !== undefined) return false;
    let isRemoved = false;
    for (const { series } of this.#parts) {
      if (!series.isLocal || (await inodeOf(series.local.directory)) === null) continue;
      const isDamaged = await this.#context.restic.check(series.local, [], { signal, isWriter: true }).then(
        (damage) => damage !== '',
        (cause: unknown) => hasCode(cause, 'CORRUPT', 'PERMISSION_DENIED', 'NOT_FOUND'),
      );
      if (isDamaged) await removeTree(series.local.directory);
      isRemoved ||= isDamaged;
    }
    return isRemoved;
  }

  async #attempt(signal: AbortSignal): Promise<Captured[]> {
    const { restic, onProgress, onWarning } = this.#context;
    const { mode } = this.#params.capture;
    const captured: Captured[] = [];
    try {
      if (mode !== 'pause' || !(await this.#fromClones(signal))) await this.#fromOriginals(signal);
      for (const {
        series,
        item: { remote },
        labels,
        directory,
        hostPath,
        isFile,
        isPrefilled,
      } of this.#parts) {
        let { snapshot } = series.result;
        if (series.isLocal && remote !== undefined) {
          const options = { mayCreate: remote.mayCreate, isWriter: true, signal, onProgress, onWarning };
          snapshot = await restic.copy(series.local, remote, snapshot, options);
        }
        // restic counts holes, which need no room in a restore. Only a snapshot without data has the size 0.
        const sizeBytes = Math.min(series.result.sizeBytes, (await usedBytes(directory, signal)) || 1);
        captured.push({
          ...series.result,
          snapshot,
          sizeBytes,
          labels,
          // Editors replace a file whenever they save it.
          createdAt: isFile ? '' : await birthTime(directory),
          ...(isPrefilled && { isPrefilled }),
          ...(!isFile && (await fileAges(directory, hostPath, signal))),
        });
      }
    } finally {
      // The tasks are down meanwhile. The next capture prunes.
      if (mode !== 'stop' && !signal.aborted)
        await this.#prune(captured.length === this.#sources.length, signal);
    }
    for (const part of this.#parts)
      if (part.item.remote === undefined) await this.#requireWhole(part, signal);
    return captured;
  }

  /** restic builds on packs without looking for them, and a node that pulls can verify only the files that it is offered. */
  async #requireWhole({ series: { local } }: Part, signal: AbortSignal): Promise<void> {
    // Stopped tasks do not wait for a check: the live capture before had one.
    const isStopped = this.#params.capture.mode === 'stop';
    await writeManifest(local.directory, isStopped);
    const damage = isStopped ? '' : await this.#context.restic.check(local, [], { signal, skipsData: true });
    if (damage !== '') throw new SwarmdError('CORRUPT', damage);
  }

  async #prune(hasSucceeded: boolean, signal: AbortSignal): Promise<void> {
    const { root, clock, log, restic } = this.#context;
    for (const { series, name } of this.#parts) {
      await withinRoom([root], PURPOSE, { clock, signal }, (inner) =>
        series.prune(hasSucceeded, inner),
      ).catch(async (error: unknown) => {
        const damage = hasCode(error, 'RUNTIME') ? await restic.check(series.local, [], { signal }) : '';
        if (damage !== '') throw new SwarmdError('CORRUPT', damage);
        log.warn("cannot prune the node's repository of a volume", {
          volume: name,
          error: errorMessage(error),
        });
      });
    }
  }

  /** Opens the series, and runs `work` while there is room for them and on `paths`. */
  async #withSeries<T>(
    isDirect: boolean,
    paths: readonly string[],
    signal: AbortSignal,
    work: (signal: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { root, clock, homeOf } = this.#context;
    this.#parts = this.#sources.map((one) => ({
      ...one,
      series: new Series(one.item, homeOf(one.item.volume.id), isDirect, this.#context),
    }));
    let neededBytes = 0;
    for (const { series, directory, item } of this.#parts) {
      const damage = await series.open(this.#params.capture.mode !== 'stop', signal);
      if (damage !== '') throw new SwarmdError('CORRUPT', damage);
      if (series.isLocal && (await localSnapshots(series.local.directory)).length === 0) {
        await removeTree(series.local.directory);
        // Excluded paths may be most of the volume. The work still stops before the disk is full.
        if (item.exclude === undefined) neededBytes += await usedBytes(directory, signal);
      }
    }
    const local = this.#parts.filter(({ series }) => series.isLocal);
    try {
      if (local.length > 0) await requireRoom(root, neededBytes, PURPOSE);
      return await withinRoom(local.length > 0 ? [root, ...paths] : paths, PURPOSE, { clock, signal }, work);
    } catch (error) {
      // The tasks need the space more, and pruning would need some too.
      if ((await roomBytes(root)) === 0)
        for (const { series } of local) await removeTree(series.local.directory);
      throw error;
    }
  }

  /** Returns false if the file system cannot clone them. */
  async #fromClones(outer: AbortSignal): Promise<boolean> {
    if (this.#params.moment?.mayClone === false) return false;
    const clones = new Map<string, string>();
    await using cleanup = new AsyncDisposableStack();
    const { scratches } = this.#context;
    for (const source of this.#sources) {
      const [{ directory, hostPath }, { volume }] = [source, source.item];
      if (!MAY_HAVE_REFLINKS.includes((await statfs(directory)).type >>> 0)) return false;
      const [store, key] = [this.#context.storeOf(volume.runtime), cloneKey(volume)];
      const work = await workDirectoryOf(store, source);
      if (work !== null && (dirname(work) === hostPath || (await isExposed(store, work)))) return false;
      await scratches.remove(store, key);
      cleanup.defer(() =>
        scratches.remove(store, key).catch((error: unknown) => {
          this.#warnings.push(
            `the clone of volume ${volume.name} could not be removed: ${errorMessage(error)}`,
          );
        }),
      );
      const scratch = await scratches.create(store, key, work).catch((error: unknown) => {
        // The daemon may be unable to write beside the path.
        if (work === null) throw error;
        return null;
      });
      if (scratch === null || !(await hasReflinks(scratch))) return false;
      // The clone of a file that has become a link is a link, which restic does not follow in a directory.
      if (source.isFile) await mkdir(join(scratch, 'data'));
      clones.set(directory, join(scratch, 'data'));
    }
    const cloneOf = ({ directory }: Source): string => clones.get(directory) as string;
    return await this.#withSeries(true, [...clones.keys()], outer, async (signal) => {
      let isCloned = true;
      const clone = (part: Part, inner: AbortSignal): Promise<unknown> =>
        cloneTree(part.directory, join(cloneOf(part), part.isFile ? FILE_ENTRY : ''), inner).catch(
          (error: unknown) => {
            inner.throwIfAborted();
            // As with a file on btrfs that has copy-on-write turned off.
            this.#context.log.warn('cannot clone a volume', {
              volume: part.name,
              error: errorMessage(error),
            });
            isCloned = false;
          },
        );
      await this.#withHooks(signal, async () => {
        await this.#flush(signal);
        await this.#whileQuiet(signal, {
          read: (inner) => allEnded(this.#parts.map((part) => clone(part, inner))),
          listingOf: (part) => (part as Part).series.listing,
          advice: 'raise max_pause in x-capture',
        });
      });
      for (const part of isCloned ? this.#parts : []) {
        const { volume } = part.item;
        const store = this.#context.storeOf(volume.runtime);
        await part.series.addClone(cloneOf(part), () => scratches.has(store, cloneKey(volume)), signal);
      }
      return isCloned;
    });
  }

  async #fromOriginals(outer: AbortSignal): Promise<void> {
    const { clock } = this.#context;
    const { mode, maxPauseMs } = this.#params.capture;
    // A stopped task has no mappings, so it needs no flush.
    let flushedAt = clock.nowMs();
    const prepare = (signal: AbortSignal): Promise<unknown> =>
      allEnded(this.#parts.map(({ series, directory }) => series.markChanges(directory, signal)));
    const read = (signal: AbortSignal, isLive = false): Promise<unknown> =>
      allEnded(
        this.#parts.map(({ series, directory }) => series.addOriginal(directory, flushedAt, isLive, signal)),
      );
    const passes = async (signal: AbortSignal): Promise<void> => {
      for (let left = { stop: 0, live: 1, pause: LIVE_PASSES_MAX }[mode]; left > 0; left--) {
        flushedAt = clock.nowMs();
        await this.#flush(signal);
        await prepare(signal);
        await read(signal, true);
        if (clock.nowMs() - flushedAt < maxPauseMs) break;
      }
      const advice =
        'raise max_pause in x-capture, keep volumes on a file system with reflinks (XFS, btrfs), or write a dump in a pre_backup hook and use the mode live';
      if (mode !== 'live') await this.#whileQuiet(signal, { prepare, read, advice });
    };
    await this.#withSeries(mode === 'live', [], outer, (signal) =>
      this.#withHooks(signal, () => passes(signal)),
    );
  }

  async #flush(signal: AbortSignal): Promise<void> {
    for (const { directory } of this.#sources) await syncFileSystem(directory, signal);
  }

  #sets(): VolumeSet[] {
    const { storeOf, pausesOf } = this.#context;
    return [...Map.groupBy(this.#parts, ({ item }) => item.volume.runtime)].map(([runtime, volumes]) => ({
      store: storeOf(runtime),
      pauses: pausesOf(runtime),
      volumes,
    }));
  }

  async #whileQuiet(signal: AbortSignal, work: QuietWork): Promise<void> {
    const { capture, moment } = this.#params;
    this.#pausedMs += await whileQuiet(
      this.#sets(),
      capture,
      { ...work, reach: moment?.reach },
      {
        clock: this.#context.clock,
        signal,
      },
    );
  }

  async #withHooks(signal: AbortSignal, work: () => Promise<void>): Promise<void> {
    if (!this.#params.runsHooks) return await work();
    const { runHooks } = this.#context;
    const users = await Promise.all(this.#sets().map((set) => set.store.users(set.volumes, signal)));
    const volumes = this.#params.items.map(({ volume }) => volume);
    const begun: string[] = [];
    this.#preparedTasks = [];
    try {
      for (const taskId of new Set(users.flat().map((user) => user.taskId))) {
        begun.unshift(taskId);
        const failures = await runHooks(taskId, 'preBackup', signal, volumes);
        signal.throwIfAborted();
        if (failures?.[0] !== undefined) throw failedPrecondition(failures[0]);
        if (failures !== null) this.#preparedTasks.push(taskId);
      }
      await work();
    } finally {
      this.#hookFailures = [];
      for (const taskId of begun)
        this.#hookFailures.push(...((await runHooks(taskId, 'postBackup', NEVER)) ?? []));
    }
  }
}

async function hasReflinks(directory: string): Promise<boolean> {
  const probe = join(directory, 'probe');
  await writeFile(probe, 'probe');
  return await copyFile(probe, `${probe}.clone`, constants.COPYFILE_FICLONE_FORCE).then(
    () => true,
    () => false,
  );
}
