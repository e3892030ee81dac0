/** Disks and backup targets in memory, behind the real ordering and epoch checks of a node's steps. */
import { keptName } from '../../../src/model/volumes/kept.ts';
import { failedPrecondition, SwarmdError } from '../../../src/base/errors.ts';
import type { FileAges } from '../../../src/model/volumes/objects.ts';
import type {
  CaptureItem,
  RemoteRepository,
  StepHandlers,
  StepRequest,
  VolumeRef,
} from '../../../src/model/volumes/steps.ts';
import { type OnProgress, serialized, type StepRunner } from '../../../src/worker/volumes/step-server.ts';

/** Contents by snapshot id. */
type Repository<T> = Map<string, T>;

export class FakeDisk<T> {
  /** Contents by name, with those that were set aside. */
  readonly volumes = new Map<string, T>();
  /** These four are by volume id. */
  readonly repositories = new Map<string, Repository<T>>();
  readonly staged = new Map<string, { readonly snapshot: string; readonly content: T }>();
  readonly activated = new Map<string, { readonly epoch: number; readonly keptAs: readonly string[] }>();
  readonly epochs = new Map<string, number>();
  /** Of every volume's directory. */
  createdAt = '1';
  isPrefilled?: true;
  /** Of every volume. */
  sizeBytes = SIZE_BYTES;
  files: FileAges = { count: 100, oldestAt: 1, newestAt: 1 };
  freeBytes = 1e12;
  hookFailures: string[] = [];
  preparedTasks: string[] = [];
}

type Hook = (
  nodeId: string,
  request: StepRequest,
  signal: AbortSignal,
  onProgress: OnProgress,
) => Promise<void> | void;
const SIZE_BYTES = 1_000;

function found<T>(value: T | undefined, what: string): T {
  if (value === undefined) throw new SwarmdError('NOT_FOUND', `there is no ${what}`);
  return value;
}

/** `T` is a volume's content, which must be immutable. */
export class FakeVolumeNodes<T = string> {
  /** By node id. A machine that rejoins takes its disk to the new id. */
  readonly disks = new Map<string, FakeDisk<T>>();
  /** By `URL/PATH`. */
  readonly remotes = new Map<string, Repository<T>>();
  /** The URL under which `remotes` has the files of an address. */
  resolve: (url: string) => string = (url) => url;
  /** Whether a task runs on the volume. */
  isInUse: (nodeId: string, name: string) => boolean = () => false;
  /** Whether the owner can be reached, and admits the reader. */
  mayPull: (volumeId: string, owner: string, reader: string) => boolean = () => true;
  /** These may delay or fail a step, before or after its effect. */
  before: Hook = () => {};
  after: Hook = () => {};
  #count = 0;

  disk(nodeId: string): FakeDisk<T> {
    return this.disks.getOrInsertComputed(nodeId, () => new FakeDisk());
  }

  /** For one life of a node's daemon. Serve it with `stepStream`. */
  runner(nodeId: string): StepRunner {
    const disk = this.disk(nodeId);
    const run = serialized(this.#handlers(nodeId, disk), {
      epochOf: (id) => disk.epochs.get(id) ?? 0,
      raise: async (volumes) => {
        for (const { id, epoch } of volumes) disk.epochs.set(id, epoch);
      },
    });
    return async (request, signal, onProgress) => {
      await this.before(nodeId, request, signal, onProgress);
      const result = await run(request, signal, onProgress);
      await this.after(nodeId, request, signal, onProgress);
      return result;
    };
  }

  #remote({ url, path, mayCreate = false }: RemoteRepository & { mayCreate?: boolean }): Repository<T> {
    const key = `${this.resolve(url)}/${path}`;
    if (mayCreate) this.remotes.getOrInsert(key, new Map());
    return found(this.remotes.get(key), `repository ${path}`);
  }

  #handlers(nodeId: string, disk: FakeDisk<T>): StepHandlers {
    /** As little stays as the steps' contract allows. */
    const pruned = ({ id }: VolumeRef, keep: readonly string[]): Repository<T> => {
      const repository = new Map(
        [...(disk.repositories.get(id) ?? [])].filter(([one]) => keep.includes(one)),
      );
      disk.repositories.set(id, repository);
      return repository;
    };
    const save = ({ volume, remote, keep }: CaptureItem, content: T): string => {
      const snapshot = (++this.#count).toString(16).padStart(64, '0');
      (remote === undefined ? pruned(volume, keep) : this.#remote(remote)).set(snapshot, content);
      return snapshot;
    };
    const read = (from: FakeDisk<T>, { id }: VolumeRef, snapshot: string): T =>
      found(from.repositories.get(id)?.get(snapshot), 'such snapshot');
    const requireUnused = ({ name }: VolumeRef): void => {
      if (this.isInUse(nodeId, name)) throw failedPrecondition(`volume ${name} is in use`);
    };
    const setAside = ({ name }: VolumeRef): string[] => {
      const [content, keptAs] = [
        disk.volumes.get(name),
        keptName(name, new Date(++this.#count * 1_000).toISOString()),
      ];
      if (content === undefined) return [];
      disk.volumes.set(keptAs, content).delete(name);
      return [keptAs];
    };
    return {
      capture: async ({ items, capture, moment }) => {
        for (const stage of moment ? (['ready', 'quiet'] as const) : []) await moment?.reach?.(stage);
        const captured = items.map((item) => {
          const { name, labels } = item.volume;
          if (capture.mode === 'stop') requireUnused(item.volume);
          const snapshot = save(item, found(disk.volumes.get(name), `volume ${name}`));
          const sizeBytes = disk.volumes.get(name) === '' ? 0 : disk.sizeBytes;
          return {
            snapshot,
            sizeBytes,
            addedBytes: sizeBytes,
            labels,
            files: disk.files,
            createdAt: `${disk.createdAt} ${disk.activated.get(item.volume.id)?.epoch}`,
            ...(disk.isPrefilled && { isPrefilled: true }),
          };
        });
        return {
          captured,
          pausedMs: capture.mode === 'pause' ? 40 : 0,
          warnings: [],
          hookFailures: disk.hookFailures,
          preparedTasks: disk.preparedTasks,
        };
      },
      upload: async ({ item, snapshot }) => ({ snapshot: save(item, read(disk, item.volume, snapshot)) }),
      pull: async ({ volume, from, snapshot, keep }) => {
        if (!this.mayPull(volume.id, from.nodeId, nodeId))
          throw new SwarmdError('UNAVAILABLE', `${from.hostname} does not serve the volume`);
        const content = read(this.disk(from.nodeId), volume, snapshot);
        pruned(volume, keep).set(snapshot, content);
        return null;
      },
      stage: async ({ volume, source, snapshot }) => {
        const content =
          'key' in source
            ? read(disk, volume, snapshot)
            : found(this.#remote(source).get(snapshot), 'such snapshot');
        disk.staged.set(volume.id, { snapshot, content });
        return null;
      },
      activate: async ({ items }) => {
        const due = items.filter(({ volume }) => disk.activated.get(volume.id)?.epoch !== volume.epoch);
        for (const { volume, snapshot } of due) {
          if (this.isInUse(nodeId, volume.name)) return { refusal: `volume ${volume.name} is in use` };
          if (disk.staged.get(volume.id)?.snapshot !== snapshot) return { refusal: 'the data is not staged' };
        }
        for (const { volume } of due) {
          disk.activated.set(volume.id, { epoch: volume.epoch, keptAs: setAside(volume) });
          disk.volumes.set(volume.name, found(disk.staged.get(volume.id), 'staged data').content);
          disk.staged.delete(volume.id);
        }
        const placed = items.map(({ volume: { id, epoch } }) => ({
          id,
          at: disk.files.newestAt,
          createdAt: `${disk.createdAt} ${epoch}`,
        }));
        return { placed, keptAs: items.flatMap(({ volume }) => disk.activated.get(volume.id)?.keptAs ?? []) };
      },
      setAside: async ({ volume }) => {
        requireUnused(volume);
        disk.activated.delete(volume.id);
        return { keptAs: setAside(volume) };
      },
      keep: async ({ volume, snapshot }) => {
        const keptAs = keptName(volume.name, new Date(++this.#count * 1_000).toISOString());
        disk.volumes.set(keptAs, read(disk, volume, snapshot));
        return { keptAs };
      },
      discard: async ({ volume, keepsRepository }) => {
        disk.staged.delete(volume.id);
        if (!keepsRepository) disk.repositories.delete(volume.id);
        return null;
      },
      forget: async ({ remote, snapshots }) => {
        for (const snapshot of snapshots) this.#remote(remote).delete(snapshot);
        return null;
      },
      verify: async ({ remote, snapshots }) => ({
        damage: snapshots.every((one) => this.#remote(remote).has(one)) ? '' : 'a snapshot is missing',
        intact: [...this.#remote(remote).keys()],
      }),
      measure: async ({ names }) => ({
        volumes: names
          .filter((name) => disk.volumes.has(name))
          .map((name) => ({ name, sizeBytes: SIZE_BYTES })),
        freeBytes: disk.freeBytes,
      }),
    };
  }
}
