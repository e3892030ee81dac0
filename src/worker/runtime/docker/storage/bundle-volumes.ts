/** Unpacks the files that a project has sent into their volumes, and holds back containers meanwhile. */
import { lstat } from 'node:fs/promises';
import { join } from 'node:path';
import type Dockerode from 'dockerode';
import { failedPrecondition } from '../../../../base/errors.ts';
import { Semaphore } from '../../../../base/semaphore.ts';
import { STACK_LABEL, type Task } from '../../../../model/objects.ts';
import type { Mount } from '../../../../model/spec.ts';
import {
  BUNDLE_RECORDS,
  BUNDLE_ROOT,
  type BundleEntry,
  bundleOf,
  bundlePrefix,
  directoryEntry,
  SENT_BYTES_MAX,
} from '../../../../model/stack/bundle.ts';
import { blankVolumes } from '../../../../model/stack/sent-files.ts';
import { isBindName, stackOfBind } from '../../../../model/volumes/directories.ts';
import { isTaskVolume } from '../../../../model/volumes/mounts.ts';
import type { TaskSetup } from '../../../types.ts';
import { NODE_LABEL } from '../container-options.ts';
import { DockerContainers } from '../containers.ts';
import type { DockerEngine } from '../engine.ts';
import { type BundleVolume, readBundle, unpackBundle } from './bundles.ts';
import { type HelperJob, OWNER_LABEL, volumeMounts, withHelper } from './helper.ts';
import { removeBeneath } from './host-mounts.ts';
import { MASKED_VOLUMES, TASK_VOLUME_PREFIX } from './plan.ts';
import { createDirectories, flatVolume, needsRecords, recordsCover, showsRecords } from './bundle-layout.ts';
import { withWriterAsOwner } from './bundle-owner.ts';
import { canSetOwners, changeOwner, markIfNew } from './new-storage.ts';
import { canKeepReplaced, keepingReplaced } from './replaced-files.ts';
import { isPlain } from './volume-groups.ts';
import { inspectVolume, type Volume } from './engine-volume.ts';

const STRANGER_TEXT =
  'a container that is no task mounted it during the update, and may have lost a write to an updated file';

/** How a container uses the volume of a bundle. */
interface BundleUse {
  /** Its subpaths. */
  readonly mounted: readonly string[];
  readonly service: string;
  /** The spec's `user`, or '' for that of the image. Null if the container only reads. */
  readonly writer: string | null;
}

interface Unpacked {
  readonly warnings: readonly string[];
  /** The volumes that have records. */
  readonly recorded: readonly string[];
}

export class BundleVolumes {
  readonly #engine: DockerEngine;
  readonly #containers: DockerContainers;
  readonly #nodeId: string;
  /** Tasks share the volumes of bundles, and a bundle is unpacked in memory. */
  readonly #unpacking = new Semaphore(1);
  /** The volume whose files are being overwritten, so that no container may start on it. */
  #overwritten: string | null = null;
  /** The ids of the containers that are about to start, perhaps again. */
  readonly #starting = new Set<string>();

  constructor(engine: DockerEngine, nodeId: string) {
    this.#engine = engine;
    this.#containers = new DockerContainers(engine);
    this.#nodeId = nodeId;
  }

  /** Waits until no update overwrites the container's files. None begins to while the result is held. */
  async admit(containerId: string, signal: AbortSignal): Promise<Disposable> {
    using held = new DisposableStack();
    this.#starting.add(containerId);
    held.defer(() => this.#starting.delete(containerId));
    const info = this.#overwritten === null ? null : await this.#containers.inspect(containerId, signal);
    if (info?.Mounts?.some(({ Name }) => Name === this.#overwritten))
      await this.#unpacking.run(signal, () => Promise.resolve());
    return held.move();
  }

  #hasRecords(volume: string, signal: AbortSignal): Promise<boolean> {
    return inspectVolume(this.#engine, volume, signal)
      .then(async ({ Mountpoint }) => (await lstat(join(Mountpoint, BUNDLE_RECORDS))).isDirectory())
      .catch(() => false);
  }

  /** A daemon without access to the volume asks the engine, so that it can name the files that stay. */
  async #gotFiles(job: HelperJob, volume: string): Promise<boolean> {
    const found = await inspectVolume(this.#engine, volume, job.signal).catch(() => null);
    if (found === null || !isPlain(found)) return false;
    if (await lstat(`${found.Mountpoint}/.`).catch(() => null))
      return await this.#hasRecords(volume, job.signal);
    const records = await withHelper(job, volumeMounts([volume]), (helper) =>
      helper.read(volume, BUNDLE_RECORDS, 0),
    );
    return records?.type === 'directory';
  }

  /** A volume keeps its records when a task has no bundle for it, as after a rollback. */
  async recordsCovers(
    { spec: { container } }: Task,
    recorded: readonly string[],
    signal: AbortSignal,
  ): Promise<Mount[]> {
    const hasRecords = async (name: string): Promise<boolean> =>
      recorded.includes(name) || (await this.#hasRecords(name, signal));
    const covers: Mount[] = [];
    for (const mount of container.mounts.filter(showsRecords))
      if (await hasRecords(mount.source ?? '')) covers.push(recordsCover(mount));
    return covers;
  }

  /** `mounts` are the task's, with the engine's names. */
  async unpack(job: HelperJob, task: Task, mounts: readonly Mount[], setup: TaskSetup): Promise<Unpacked> {
    const { container } = task.spec;
    const stack = task.serviceAnnotations.labels[STACK_LABEL] ?? '';
    const warnings: string[] = [];
    const recorded: string[] = [];
    const bundles = Map.groupBy(container.secrets, bundleOf);
    const blank = blankVolumes(task.serviceAnnotations).filter((name) => stackOfBind(name) === stack);
    // A volume that never got a file is left alone: the engine and PostgreSQL fill only an empty one.
    for (const { source = '' } of mounts)
      if (blank.includes(source) && (await this.#gotFiles(job, source))) bundles.getOrInsert(source, []);
    for (const [source, parts] of bundles) {
      const mount =
        mounts[container.mounts.findIndex((one) => one.type === 'volume' && one.source === source)];
      if (mount === undefined) continue;
      const { source: Name = '', volume: { labels: Labels = {} } = {} } = mount;
      const refusal = failedPrecondition(`volume ${Name} was not made for the files of this stack`);
      if (!isTaskVolume(mount) && !Name.startsWith(bundlePrefix(stack)) && stackOfBind(Name) !== stack)
        throw refusal;
      const request = { path: '/volumes/create', query: {}, body: { Name, Labels } };
      const found = await this.#engine.post<Volume>(`create volume ${Name}`, job.signal, request);
      if (!isPlain(found)) throw refusal;
      const contents = parts.length === 0 ? null : parts.flatMap(({ id }) => setup.secrets.get(id) ?? []);
      const mounted = mounts.flatMap((one) => (one.source === Name ? (one.volume?.subpath ?? []) : []));
      const isWritten = !isTaskVolume(mount) && mounts.some((one) => one.source === Name && !one.readOnly);
      const writer = isWritten ? (container.user ?? '') : null;
      const done = await this.#unpacking.run(job.signal, () =>
        this.#unpackOne(job, found, contents, { mounted, service: task.serviceAnnotations.name, writer }),
      );
      warnings.push(...done.warnings.map((text) => `volume ${Name}: ${text}`));
      recorded.push(...done.recorded);
    }
    return { warnings, recorded };
  }

  /** Null `parts` stand for a bundle without files. */
  async #unpackOne(
    job: HelperJob,
    { Name, Mountpoint }: Volume,
    parts: readonly Uint8Array[] | null,
    { mounted, service, writer }: BundleUse,
  ): Promise<Unpacked> {
    const sent = parts === null ? [{ ...directoryEntry(''), isSeed: true }] : await readBundle(parts);
    // Half of a file would look like a service's change, so only the reads before it can be cancelled.
    const lasting = { ...job, signal: new AbortController().signal };
    const isLocal = this.#engine.host.startsWith('unix:');
    const isFlat = isBindName(Name);
    const canKeep = isLocal && (await canKeepReplaced(Mountpoint, isFlat));
    const writers = async (): Promise<string[]> =>
      (await this.#writersOf(Name, lasting.signal)).map(({ Id }) => Id);
    return await withHelper(lasting, volumeMounts([Name]), async (helper) => {
      const stored: BundleVolume = {
        read: (path) => {
          job.signal.throwIfAborted();
          return helper.read(Name, path, SENT_BYTES_MAX);
        },
        write: (some) => helper.write(Name, some),
        remove: async (path) => isLocal && (await removeBeneath(Mountpoint, path)),
      };
      const hasRecords = !isFlat || (await needsRecords(stored, sent));
      const setsOwners = isLocal && canSetOwners(this.#engine);
      const entries = async (): Promise<readonly BundleEntry[]> =>
        parts === null || Name.startsWith(TASK_VOLUME_PREFIX)
          ? sent
          : await withWriterAsOwner(sent, {
              records: hasRecords ? { volume: stored, prefix: isFlat ? `${BUNDLE_RECORDS}/` : '' } : null,
              holder: isFlat && setsOwners ? await markIfNew(Mountpoint) : null,
              writer: async () => (writer === null ? null : await helper.user(writer)),
              give: async ({ name, uid }, owner) => {
                const path = isFlat ? name : join(BUNDLE_ROOT, name);
                // `giveToUser` changes the volume's own directory.
                if (setsOwners && path !== '') await changeOwner(Mountpoint, path, uid, owner);
              },
            });
      if (!hasRecords) {
        await createDirectories(stored, await entries());
        return { warnings: [], recorded: [] };
      }
      const volume = isFlat ? await flatVolume(stored) : stored;
      const unpack = async (into: BundleVolume): Promise<string[]> =>
        await unpackBundle(into, await entries(), isFlat ? [] : mounted, service);
      const warnings = canKeep
        ? await keepingReplaced(volume, Mountpoint, writers, unpack, isFlat)
        : await this.#overwrite(Name, lasting.signal, (isBusy) => unpack({ ...volume, isBusy }));
      return { warnings, recorded: [Name] };
    });
  }

  /** Runs an update that cannot keep what it replaces. Only this daemon's own containers can be held back meanwhile. */
  async #overwrite(
    volume: string,
    signal: AbortSignal,
    update: (isBusy: () => Promise<boolean>) => Promise<string[]>,
  ): Promise<string[]> {
    this.#overwritten = volume;
    try {
      // A writer may end between the comparison of a file and its replacement.
      const hadWriter = (await this.#writersOf(volume, signal)).length > 0;
      const hasStranger = async (): Promise<boolean> =>
        (await this.#writersOf(volume, signal)).some(({ Labels }) => Labels[NODE_LABEL] !== this.#nodeId);
      let isChanged = false;
      const warnings = await update(async () => {
        isChanged = !hadWriter && !(await hasStranger());
        return !isChanged;
      });
      return isChanged && (await hasStranger()) ? [...warnings, STRANGER_TEXT] : warnings;
    } finally {
      this.#overwritten = null;
    }
  }

  /** The containers, tasks or not, that can write to the volume now or once they start. */
  async #writersOf(volume: string, signal: AbortSignal): Promise<Dockerode.ContainerInfo[]> {
    const starting = new Set(this.#starting);
    const query = new URLSearchParams({ all: '1', filters: JSON.stringify({ volume: [volume] }) });
    const found = await this.#engine.json<Dockerode.ContainerInfo[]>(
      'GET',
      `/containers/json?${query.toString()}`,
      signal,
    );
    return found
      .filter(
        ({ Id, State, Labels }) =>
          starting.has(Id) || (State !== 'exited' && !(State === 'created' && OWNER_LABEL in Labels)),
      )
      .filter(({ Mounts }) =>
        // A masked mount stands for a subpath that is bound, perhaps for writing.
        Mounts.some(
          ({ Name, RW, Destination }) => Name === volume && (RW || Destination.startsWith(MASKED_VOLUMES)),
        ),
      );
  }
}
