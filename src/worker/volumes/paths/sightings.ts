/** Remembers the directory behind each path that a project writes on this node, and finds it again (ADR 170). */
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Clock } from '../../../base/clock.ts';
import { compact } from '../../../base/compact.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { syncDirectory, writeFileAtomically } from '../../../base/durable-files.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import type { DeletedMount } from '../../../model/status/node-description.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import { REPORTED_VOLUMES_MAX, type TaskWithVolumes } from '../../../model/placement/local-volumes.ts';
import { isStartingOrRunning } from '../../../model/task-state.ts';
import { isDatabaseFile, isOneFileDatabase } from '../../../model/volumes/databases.ts';
import { directoryAmong, isHostName } from '../../../model/volumes/directories.ts';
import type { BoundData, LostData, Whereabouts } from '../../../model/volumes/whereabouts.ts';
import { boundData } from '../../../model/volumes/written-data.ts';
import { decodeWorkerFile, encodeWorkerFile } from '../../store.ts';
import { deletedMounts, holdsDeleted } from './deleted-mounts.ts';
import { findDirectory, identityOf, idOf, isAllInGit, SAMPLE_FILES_MAX, sampleFiles } from './identity.ts';
import { lostDatabaseFiles, search, type Sighting } from './search.ts';

/** A directory is sampled at every report until it has files, or is this old. From then on this is the interval. */
const SAMPLE_MS = 60_000;

type Owner = Pick<Sighting, 'stack' | 'stackCreatedAt'>;

function ownerOf({ serviceAnnotations, stackCreatedAt }: TaskWithVolumes): Owner {
  return { stack: serviceAnnotations.labels[STACK_LABEL] ?? '', ...compact({ stackCreatedAt }) };
}

async function sampleOf(directory: string): Promise<{ files: string[]; isAllInGit: boolean }> {
  const files = await sampleFiles(directory);
  return { files, isAllInGit: await isAllInGit(directory, files) };
}

export class Sightings {
  readonly #file: string;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #writes = new Semaphore(1);
  /** By name. */
  #seen = new Map<string, Sighting>();
  readonly #sampledMs = new Map<string, number>();
  readonly #lost = new Map<string, LostData>();
  /** A hung file system keeps one check of each name waiting, and no more. */
  readonly #checking = new Set<string>();
  /** By name, the tasks that may have a container on the directory, with its process id or 0. */
  #started = new Map<string, Map<string, number>>();

  constructor(dataDir: string, clock: Pick<Clock, 'monotonicMs'>) {
    this.#file = join(dataDir, 'sightings.json');
    this.#clock = clock;
  }

  /** A damaged file is rebuilt from the tasks. */
  async load(): Promise<void> {
    this.#seen = await readFile(this.#file, 'utf8')
      .then((text) => (decodeWorkerFile(this.#file, text) as { seen: Sighting[] }).seen)
      .then((all) => new Map(all.map((one) => [one.name, one])))
      .catch(() => new Map());
  }

  has(name: string): boolean {
    return this.#seen.has(name);
  }

  /** What the last check found missing. */
  get lost(): LostData[] {
    return [...this.#lost.values()];
  }

  /** The directory that the next container of the stack would get. */
  forStart(data: BoundData, stackCreatedAt: number | undefined): Promise<Whereabouts> {
    return this.#search(data, {
      isStart: true,
      isAfterRemoval: this.isAfterRemoval(data.name, stackCreatedAt),
    });
  }

  /** Whether the stack that last used the directory has been removed since. */
  isAfterRemoval(name: string, stackCreatedAt: number | undefined): boolean {
    return stackCreatedAt === undefined || this.#seen.get(name)?.stackCreatedAt !== stackCreatedAt;
  }

  /** The directory that containers have now, or had last. */
  inUse(data: BoundData): Promise<Whereabouts> {
    return this.#search(data, { isStart: false, isAfterRemoval: false });
  }

  /** What the stack's next containers would get, if they bind the same paths as before. */
  ofStack(stack: string, stackCreatedAt: number | undefined): Promise<Whereabouts[]> {
    const own = [...this.#seen.values()].filter((one) => one.stack === stack);
    return Promise.all(own.map(({ name, path }) => this.forStart({ name, path }, stackCreatedAt)));
  }

  /** Notes that a task starts on the directory at `found`. */
  adoptFor(task: TaskWithVolumes, data: BoundData, found: string): Promise<void> {
    this.#noteStarted(task, data.name);
    return this.#adopt(ownerOf(task), data, found);
  }

  /** Notes that a restore or a move has put the data at `found`. */
  async refilled(name: string, found: string): Promise<void> {
    const seen = this.#seen.get(name);
    if (seen !== undefined) await this.#adopt(seen, seen, found);
  }

  async forget(name: string): Promise<void> {
    this.#lost.delete(name);
    this.#sampledMs.delete(name);
    if (this.#seen.delete(name)) await this.#save();
  }

  /** The path that tasks last bound for the name. */
  pathOf(name: string): string | undefined {
    return this.#seen.get(name)?.path;
  }

  /** Whether the directory at `found` had files before a task got it, as after a build. Never if a database is involved. */
  async isPrefilled(name: string, found: string): Promise<boolean> {
    const seen = this.#seen.get(name);
    if (seen === undefined || seen.files?.some(isDatabaseFile)) return false;
    return seen.id !== (await idOf(found)) || seen.isPrefilled === true;
  }

  /** Call it before the node stops the task's container, which closes its files. */
  async stopping(taskId: string): Promise<void> {
    for (const [name, tasks] of this.#started) if (tasks.has(taskId)) await this.#noteHeld(name);
  }

  /** Notes that the node has stopped the task's container. It never rejects, and its caller need not wait. */
  async stopped(taskId: string): Promise<void> {
    for (const [name, tasks] of this.#started)
      if (tasks.has(taskId) && tasks.size === 1) await this.#noteIdle(name).catch(() => {});
  }

  /** The deleted mounts that a restart would repair. Lost data needs more, and the last check may be too old to tell. */
  async repairableMounts(live: readonly TaskWithVolumes[]): Promise<DeletedMount[]> {
    const found: DeletedMount[] = [];
    for (const one of await deletedMounts(live)) {
      const own = live.filter(({ serviceId }) => serviceId === one.serviceId);
      const all = own.flatMap(boundData);
      const mount = own
        .flatMap(({ spec }) => spec.container.mounts)
        .find(({ target }) => target === one.target);
      const data = mount && directoryAmong(all, mount);
      const now = data && (await this.inUse(data).catch(() => undefined));
      if (!(now && 'loss' in now) && !all.some(({ name }) => this.#lost.has(name))) found.push(one);
    }
    return found;
  }

  /** Checks the directories of the node's tasks. It never rejects, and its caller need not wait. */
  async check(live: readonly TaskWithVolumes[], others: readonly TaskWithVolumes[]): Promise<void> {
    const used = new Map(
      live.flatMap((task) => boundData(task).map((data) => [data.name, { task, data }] as const)),
    );
    const running = new Set(
      live
        .filter(({ status }) => status.state === 'running')
        .flatMap(boundData)
        .map(({ name }) => name),
    );
    const before = this.#started;
    this.#started = new Map();
    for (const task of [...live, ...others].filter(isStartingOrRunning))
      for (const { name } of boundData(task)) this.#noteStarted(task, name);
    for (const name of this.#lost.keys()) if (!used.has(name)) this.#lost.delete(name);
    const idle = [...before.keys()].filter((name) => !this.#started.has(name));
    await Promise.allSettled(idle.map((name) => this.#noteIdle(name)));
    const checks = Array.from(used.values(), async ({ task, data }) => {
      if (this.#checking.has(data.name)) return;
      this.#checking.add(data.name);
      await this.#check(task, data, running.has(data.name)).catch(() => {});
      this.#checking.delete(data.name);
    });
    await Promise.all(checks);
  }

  #noteStarted({ id, status }: TaskWithVolumes, name: string): void {
    this.#started.getOrInsertComputed(name, () => new Map()).set(id, status.container?.pid ?? 0);
  }

  /** Until the next start, no program can delete the databases that are there now. Host paths are left out, since a source tree has caches and fixtures. */
  async #noteIdle(name: string): Promise<void> {
    const seen = isHostName(name) ? undefined : this.#seen.get(name);
    const path = seen && !seen.needsDatabase && (await findDirectory(seen, [seen.path]));
    const databases = path ? (await sampleFiles(path)).filter(isOneFileDatabase) : [];
    if (seen === undefined || databases.length === 0 || this.#seen.get(name) !== seen) return;
    const others = (seen.files ?? []).filter((one) => !isOneFileDatabase(one));
    const files = [...databases, ...others].slice(0, SAMPLE_FILES_MAX);
    await this.#put({ ...seen, files, isAllInGit: false, needsDatabase: true });
  }

  /** A program closes a database before it deletes it, so someone else has deleted one that is still open. */
  async #noteHeld(name: string): Promise<void> {
    const [seen, tasks] = [this.#seen.get(name), this.#started.get(name)];
    if (tasks === undefined || !seen?.files?.some(isOneFileDatabase) || seen.needsDatabase) return;
    const path = await findDirectory(seen, [seen.path]);
    const gone = path === null ? [] : await lostDatabaseFiles(seen, path);
    if (gone.length > 0 && (await holdsDeleted([...tasks.values()], gone)) && this.#seen.get(name) === seen)
      await this.#put({ ...seen, needsDatabase: true });
  }

  async #check(task: TaskWithVolumes, data: BoundData, isRunning: boolean): Promise<void> {
    const { name } = data;
    const seen = this.#seen.get(name);
    // An earlier release has started the task, or an earlier leader has assigned it.
    if (seen === undefined) return isRunning ? await this.adoptFor(task, data, data.path) : undefined;
    const now = await (isRunning ? this.inUse(data) : this.forStart(data, task.stackCreatedAt));
    const isDue = this.#clock.monotonicMs() - (this.#sampledMs.get(name) ?? -Infinity) >= SAMPLE_MS;
    const own =
      isRunning &&
      'found' in now &&
      (isDue || !seen.files?.length) &&
      (await findDirectory(seen, [now.found]));
    const sample = own ? await sampleOf(own) : null;
    // A start, a restore or a person has decided meanwhile, or the search has noted something.
    if (this.#seen.get(name) !== seen) return;
    if ('loss' in now) this.#lost.set(name, now);
    else this.#lost.delete(name);
    if (sample === null || (sample.files.length === 0 && !isDue)) return;
    this.#sampledMs.set(name, this.#clock.monotonicMs());
    await this.#put({ ...seen, ...ownerOf(task), ...sample, needsDatabase: false });
  }

  async #search(data: BoundData, purpose: Parameters<typeof search>[2]): Promise<Whereabouts> {
    await this.#noteHeld(data.name);
    const seen = this.#seen.get(data.name);
    return seen === undefined
      ? { name: data.name, path: data.path, found: data.path }
      : await search(seen, data, purpose);
  }

  async #adopt({ stack, stackCreatedAt }: Owner, { name, path }: BoundData, found: string): Promise<void> {
    const identity = await identityOf(found);
    if (identity === null) return await this.forget(name);
    const [sample, before] = [await sampleOf(found), this.#seen.get(name)];
    const isKnown = sample.files.length > 0 || (before?.id === identity.id && before.files !== null);
    const isPrefilled =
      before?.id === identity.id
        ? before.isPrefilled
        : sample.files.length > 0 && !before?.files?.some(isDatabaseFile);
    this.#lost.delete(name);
    this.#sampledMs.set(name, this.#clock.monotonicMs());
    await this.#put({
      name,
      path,
      stack,
      ...compact({ stackCreatedAt, isPrefilled }),
      ...identity,
      ...(isKnown ? sample : { files: null }),
    });
  }

  async #put(seen: Sighting): Promise<void> {
    if (deepEqual(this.#seen.get(seen.name), seen)) return;
    this.#seen.delete(seen.name);
    this.#seen.set(seen.name, seen);
    const [oldest = ''] = this.#seen.keys();
    if (this.#seen.size > REPORTED_VOLUMES_MAX) this.#seen.delete(oldest);
    await this.#save();
  }

  /** A full disk must not keep a task from starting. The next change writes everything again. */
  #save(): Promise<void> {
    return this.#writes
      .run(new AbortController().signal, async () => {
        await writeFileAtomically(this.#file, encodeWorkerFile({ seen: [...this.#seen.values()] }));
        await syncDirectory(dirname(this.#file));
      })
      .catch(() => {});
  }
}
