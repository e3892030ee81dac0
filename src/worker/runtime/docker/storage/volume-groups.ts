/**
 * Gives the volumes of a task to their groups, once, before the first container that mounts them starts.
 *
 * That is after the task that it replaces has stopped, and after a restore or a move. A later container finds the modes
 * that an init container has set.
 */
import { mkdir, realpath, stat } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { abortable } from '../../../../base/abort.ts';
import type { TaskId } from '../../../../model/ids.ts';
import type { Task } from '../../../../model/objects.ts';
import type { Mount } from '../../../../model/spec.ts';
import { DockerContainers } from '../containers.ts';
import type { DockerEngine } from '../engine.ts';
import { giveToGroup } from './group-tree.ts';

interface Walk {
  readonly abort: AbortController;
  readonly warnings: Promise<string[]>;
}

export class VolumeGroups {
  readonly #engine: DockerEngine;
  readonly #containers: DockerContainers;
  /** A walk outlasts a start that times out, whose next attempt waits for it. */
  readonly #walks = new Map<TaskId, Walk>();

  constructor(engine: DockerEngine) {
    this.#engine = engine;
    this.#containers = new DockerContainers(engine);
  }

  /** Whether this process can change the engine's directory `path`, with the ids that containers see. */
  async reaches(path: string): Promise<boolean> {
    const { host, remapsUsers } = this.#engine;
    if (process.getuid?.() !== 0 || !host.startsWith('unix:') || remapsUsers) return false;
    return (await stat(path).catch(() => null))?.isDirectory() === true;
  }

  /** `members` are the task's containers, with expanded mounts. Resolves to warnings. */
  apply(taskId: TaskId, members: readonly Task[], signal: AbortSignal): Promise<string[]> {
    const { warnings } = this.#walks.getOrInsertComputed(taskId, () => {
      const abort = new AbortController();
      const walk = this.#walk(members, abort.signal);
      walk.catch(() => this.#walks.delete(taskId));
      return { abort, warnings: walk };
    });
    return abortable(signal, () => warnings);
  }

  /** Ends the task's walk, or all of them. */
  forget(taskId?: TaskId): void {
    for (const id of taskId === undefined ? [...this.#walks.keys()] : [taskId]) {
      this.#walks.get(id)?.abort.abort();
      this.#walks.delete(id);
    }
  }

  async #walk(members: readonly Task[], signal: AbortSignal): Promise<string[]> {
    const uses = members.flatMap(({ id, spec }) => spec.container.mounts.map((mount) => ({ id, mount })));
    const warnings: string[] = [];
    for (const [source, same] of Map.groupBy(uses, ({ mount }) => mount.source ?? '')) {
      const mount = same.find((one) => one.mount.group !== undefined)?.mount;
      if (mount?.group === undefined) continue;
      const started = await Promise.all(same.map(({ id }) => this.#hasStarted(id, signal)));
      if (started.includes(true)) continue;
      const path = await (mount.type === 'bind' ? this.#boundPath(mount) : this.#volumePath(source, signal));
      const failure =
        path === null ? 'swarmd cannot change them' : await giveToGroup(path, mount.group, signal);
      if (failure !== null) warnings.push(`files in ${source} lack the group ${mount.group.gid}: ${failure}`);
    }
    return warnings;
  }

  async #hasStarted(id: TaskId, signal: AbortSignal): Promise<boolean> {
    const found = await this.#containers.find(id, signal);
    const info = found === null ? null : await this.#containers.inspect(found.id, signal);
    return info !== null && info.State.Status !== 'created';
  }

  /** Any volume but a plain local one may stand for a directory that is not the task's to change. */
  async #volumePath(name: string, signal: AbortSignal): Promise<string | null> {
    const volume = await this.#engine.call(`inspect volume ${name}`, signal, (abortSignal) =>
      this.#engine.reads.getVolume(name).inspect({ abortSignal } as object),
    );
    return isPlain(volume) && (await this.reaches(volume.Mountpoint)) ? volume.Mountpoint : null;
  }

  /** A container may have made a link of a subpath, which the engine would create if it is missing. */
  async #boundPath({ source = '', bind }: Mount): Promise<string | null> {
    const path = resolve(source);
    const isDirect = async (one: string): Promise<boolean> =>
      (await this.reaches(one)) && (await realpath(one)) === one;
    if (bind?.createMountpoint !== true) return (await this.reaches(path)) ? await realpath(path) : null;
    if (await isDirect(dirname(path))) await mkdir(path).catch(() => {});
    return (await isDirect(path)) ? path : null;
  }
}

export function isPlain({
  Driver,
  Options,
}: {
  readonly Driver: string;
  readonly Options?: Readonly<Record<string, string>> | null;
}): boolean {
  return Driver === 'local' && Object.keys(Options ?? {}).every((key) => key === 'size');
}
