/** A directory in the data directory with one file for each container, which mounts it. */
import { chmod, mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import type Dockerode from 'dockerode';
import { errorMessage } from '../../../base/errors.ts';
import type { TaskId } from '../../../model/ids.ts';
import type { ContainerPlan } from './container-options.ts';
import type { DockerEngine } from './engine.ts';
import { seesProcessesOf } from './liveness.ts';

type Engine = Pick<DockerEngine, 'host' | 'remapsUsers' | 'usesSelinux'>;

export class NodeFiles {
  readonly #engine: Engine;
  /** Null if the engine cannot mount the files, or the daemon does not see the engine's processes. */
  #directory: string | null;

  constructor(engine: Engine, dataDir: string | undefined, name: string) {
    this.#engine = engine;
    this.#directory = dataDir && seesProcessesOf(engine.host) ? resolve(dataDir, name) : null;
  }

  protected pathOf(taskId: TaskId): string | null {
    // A remapped user cannot access the data directory.
    return this.#directory === null || this.#engine.remapsUsers ? null : join(this.#directory, taskId);
  }

  /** Returns the file's path; null if the container must do without it. */
  protected async write(taskId: TaskId, text: string, mode: number): Promise<string | null> {
    const path = this.pathOf(taskId);
    if (path === null) return null;
    try {
      await mkdir(dirname(path), { recursive: true, mode: 0o700 });
      await writeFile(path, text);
      await chmod(path, mode);
      return path;
    } catch {
      // A full disk must not keep the task from starting.
      return null;
    }
  }

  protected withMount(plan: ContainerPlan, Source: string, Target: string, ReadOnly: boolean): ContainerPlan {
    const { HostConfig: config = {} } = plan.body;
    // Only the short form labels the file, and only the long form fails if the engine does not see it.
    const HostConfig: Dockerode.HostConfig = this.#engine.usesSelinux
      ? { ...config, Binds: [...(config.Binds ?? []), `${Source}:${Target}:${ReadOnly ? 'ro' : 'rw'},z`] }
      : { ...config, Mounts: [...(config.Mounts ?? []), { Type: 'bind', Source, Target, ReadOnly }] };
    return { ...plan, body: { ...plan.body, HostConfig } };
  }

  /** Whether a creation failed because the engine does not see the files. The next one has none. */
  disableAfter(error: unknown): boolean {
    if (this.#directory === null || !errorMessage(error).includes(`${this.#directory}/`)) return false;
    this.#directory = null;
    return true;
  }

  async remove(taskId: string): Promise<void> {
    if (this.#directory !== null) await rm(join(this.#directory, taskId), { force: true, recursive: true });
  }

  /** Removes the files of all tasks except those that `needed` returns. */
  async keepOnly(needed: () => Promise<readonly string[]>): Promise<void> {
    const found = this.#directory === null ? [] : await readdir(this.#directory).catch(() => []);
    if (found.length === 0) return;
    for (const taskId of new Set(found).difference(new Set(await needed()))) await this.remove(taskId);
  }
}
