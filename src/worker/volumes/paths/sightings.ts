/** Remembers the directory behind each path that a project writes on this node, and finds it again (ADR 170). */
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Clock } from '../../../base/clock.ts';
import { compact } from '../../../base/compact.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { syncDirectory, writeFileAtomically } from '../../../base/durable-files.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import { STACK_LABEL } from '../../../model/objects.ts';
import { REPORTED_VOLUMES_MAX, type TaskWithVolumes } from '../../../model/placement/local-volumes.ts';
import { DATABASE_FILE, isOneFileDatabase } from '../../../model/volumes/databases.ts';
import type { BoundData, LostData, Whereabouts } from '../../../model/volumes/whereabouts.ts';
import { boundData } from '../../../model/volumes/written-data.ts';
import { decodeWorkerFile, encodeWorkerFile } from '../../store.ts';
import { holdsDeleted } from './deleted-mounts.ts';
import { findDirectory, identityOf, idOf, isAllInGit, sampleFiles } from './identity.ts';
import { lostDatabaseFiles, search, type Sighting } from './search.ts';

/** A directory is sampled at every report until it has files, or is this old. From then on this is the interval. */
const SAMPLE_MS = 60_000;

type Owner = Pick<Sighting, 'stack' | 'stackCreatedAt'>;

interface Use {
  readonly task: TaskWithVolumes;
  readonly data: BoundData;
}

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
  /** Those whose database was deleted while a container had it open. */
  readonly #held = new WeakSet<Sighting>();
  /** At the last check. Before the first, it is unknown what has happened since a task ended. */
  #exitedIds: ReadonlySet<string> | undefined;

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

  /** Whether a person or a build, and no task, has put the first files into the directory at `found`. */
  async isPrefilled(name: string, found: string): Promise<boolean> {
    const seen = this.#seen.get(name);
    return seen !== undefined && (seen.id !== (await idOf(found)) || seen.isPrefilled === true);
  }

  /**
   * Checks the directories of the live tasks. It never rejects, and its caller need not wait.
   * @param exited the tasks that have ended by themselves.
   */
  async check(tasks: readonly TaskWithVolumes[], exited: readonly TaskWithVolumes[]): Promise<void> {
    const usesOf = (some: readonly TaskWithVolumes[]): Map<string, Use[]> =>
      Map.groupBy(
        some.flatMap((task) => boundData(task).map((data) => ({ task, data }))),
        ({ data }) => data.name,
      );
    const known = this.#exitedIds;
    this.#exitedIds = new Set(exited.map(({ id }) => id));
    const used = usesOf(tasks);
    const ended = usesOf(exited.filter(({ id }) => known?.has(id) === false));
    const checks = Array.from(new Set([...used.keys(), ...ended.keys()]), async (name) => {
      if (this.#checking.has(name)) return;
      this.#checking.add(name);
      const uses = used.get(name) ?? [];
      const running = uses.map(({ task }) => task).filter(({ status }) => status.state === 'running');
      const last = uses.at(-1);
      try {
        if (running.length > 0 || ended.has(name)) await this.#forgetOwnDeletions(name, running);
        if (last !== undefined) await this.#check(last, running.length > 0);
      } catch {
        // The next report checks again.
      }
      this.#checking.delete(name);
    });
    await Promise.all(checks);
    for (const name of this.#lost.keys()) if (!used.has(name)) this.#lost.delete(name);
  }

  /** A program may delete a database that it has closed, as an import does with its scratch file. */
  async #forgetOwnDeletions(name: string, running: readonly TaskWithVolumes[]): Promise<void> {
    const seen = this.#seen.get(name);
    if (seen === undefined || this.#held.has(seen) || !seen.files?.some(isOneFileDatabase)) return;
    const path = await findDirectory(seen, [seen.path]);
    const gone = path === null ? [] : await lostDatabaseFiles(seen, path);
    if (gone.length === 0) return;
    for (const task of running) if (await holdsDeleted(task, gone)) return void this.#held.add(seen);
    if (this.#seen.get(name) === seen)
      await this.#put({ ...seen, files: seen.files.filter((one) => !DATABASE_FILE.test(one)) });
  }

  async #check({ task, data }: Use, isRunning: boolean): Promise<void> {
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
    // A start, a restore or a person has decided meanwhile.
    if (this.#seen.get(name) !== seen) return;
    if ('loss' in now) this.#lost.set(name, now);
    else this.#lost.delete(name);
    if (sample === null || (sample.files.length === 0 && !isDue)) return;
    this.#sampledMs.set(name, this.#clock.monotonicMs());
    await this.#put({ ...seen, ...ownerOf(task), ...sample });
  }

  async #search(data: BoundData, purpose: Parameters<typeof search>[2]): Promise<Whereabouts> {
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
    const isPrefilled = before?.id === identity.id ? before.isPrefilled : sample.files.length > 0;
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
