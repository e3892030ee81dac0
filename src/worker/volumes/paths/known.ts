/** The directories of projects whose current data is on this machine. The node reports them as volumes. */
import { readFile, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { syncDirectory, writeFileAtomically } from '../../../base/durable-files.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import { REPORTED_VOLUMES_MAX } from '../../../model/placement/local-volumes.ts';
import { isLive } from '../../../model/task-state.ts';
import type { LocalTask } from '../../core/local-task.ts';
import { decodeWorkerFile, encodeWorkerFile } from '../../store.ts';
import { realPathOf } from './links.ts';
import { movedNoteOf } from '../../../model/volumes/directories.ts';
import type { BoundData } from '../../../model/volumes/whereabouts.ts';

export class KnownDirectories {
  readonly #file: string;
  readonly #turn = new Semaphore(1);
  /** By name. */
  #paths: ReadonlyMap<string, string> = new Map();
  #used: readonly { readonly key: string; readonly name: string }[] = [];
  /** Uses from before their directory was forgotten: a node that returns may still have its old tasks. */
  #outdated = new Set<string>();

  constructor(dataDir: string) {
    this.#file = join(dataDir, 'directories.json');
  }

  /** A damaged file is rebuilt from the tasks. */
  async load(): Promise<void> {
    this.#paths = await readFile(this.#file, 'utf8')
      .then((text) => new Map((decodeWorkerFile(this.#file, text) as { paths: [string, string][] }).paths))
      .catch(() => new Map());
  }

  has(name: string): boolean {
    return this.#paths.has(name);
  }

  /** Without a path, it forgets the name. */
  set(name: string, path?: string): Promise<void> {
    if (path === undefined) for (const one of this.#used) if (one.name === name) this.#outdated.add(one.key);
    return this.#turn.run(new AbortController().signal, async () => {
      if (this.#paths.get(name) === path) return;
      const paths = [...this.#paths].filter(([other]) => other !== name).slice(1 - REPORTED_VOLUMES_MAX);
      if (path !== undefined) paths.push([name, path]);
      await writeFileAtomically(this.#file, encodeWorkerFile({ paths }));
      this.#paths = new Map(paths);
      await syncDirectory(dirname(this.#file));
      if (path !== undefined) await rm(movedNoteOf(path)).catch(() => {});
    });
  }

  /** Learns the directories of live tasks, and returns the names of all that exist. It never rejects. */
  async report(
    tasks: readonly Pick<LocalTask, 'task' | 'status' | 'assigned'>[],
    isElsewhere: (data: BoundData) => Promise<boolean> = () => Promise.resolve(false),
  ): Promise<string[]> {
    const used = tasks.flatMap(({ task, status, assigned }) =>
      task?.spec.placement.directories && assigned && isLive({ ...task, status })
        ? task.spec.placement.directories.map((one) => ({ ...one, key: `${task.id} ${one.name}` }))
        : [],
    );
    this.#used = used;
    this.#outdated = this.#outdated.intersection(new Set(used.map(({ key }) => key)));
    const paths = new Map(
      used.filter(({ key }) => !this.#outdated.has(key)).map(({ name, path }) => [name, path]),
    );
    // The report does not wait for the disk, and the next one repeats a failed write.
    for (const [name, path] of paths)
      if (this.#paths.get(name) !== path) this.set(name, path).catch(() => {});
    const names: string[] = [];
    for (const [name, path] of new Map([...this.#paths, ...paths]))
      if ((await realPathOf(path)) !== null || (await isElsewhere({ name, path }))) names.push(name);
    return names;
  }
}
