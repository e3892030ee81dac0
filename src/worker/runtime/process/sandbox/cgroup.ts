/**
 * Limits of process tasks through cgroups, version 1 or 2.
 *
 * Layout: `<unit>/processes/task-<id>` and `<unit>/daemon` in a systemd unit with delegation, otherwise `swarmd/<id>`
 * below the root of each hierarchy. A task stays where it was started, so both places are searched. The level between
 * unit and task pins the unit's controllers: systemd tries to disable them when it starts the unit.
 * Invariants: with delegation nothing is created outside the unit's cgroup; a limit that could not be set is named in
 * the returned note and never keeps a task from running.
 */
import { existsSync, readFileSync } from 'node:fs';
import { mkdir, readFile, rmdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { errorMessage, systemErrorCode } from '../../../../base/errors.ts';
import type { ResourceAmount } from '../../../../model/spec.ts';

const CONTROLLERS = ['memory', 'cpu', 'pids'] as const;
type Controller = (typeof CONTROLLERS)[number];

/** A value to write to a control file of the task's cgroup. */
export interface LimitWrite {
  readonly controller: Controller;
  readonly file: string;
  readonly value: string;
}

const CPU_PERIOD_US = 100_000;

/** The writes that apply `limits` under a cgroup version. Empty if there are no limits. */
export function limitWrites(limits: ResourceAmount | undefined, version: 1 | 2): LimitWrite[] {
  const writes: LimitWrite[] = [];
  if (limits?.memoryBytes !== undefined && limits.memoryBytes > 0) {
    const file = version === 2 ? 'memory.max' : 'memory.limit_in_bytes';
    writes.push({ controller: 'memory', file, value: String(Math.floor(limits.memoryBytes)) });
  }
  const swap = limits?.swapBytes;
  if (swap !== undefined) {
    const file = version === 2 ? 'memory.swap.max' : 'memory.memsw.limit_in_bytes';
    // Version 1 limits memory and swap together.
    const bytes = version === 2 ? swap : swap + (limits?.memoryBytes ?? 0);
    writes.push({
      controller: 'memory',
      file,
      value: swap >= 0 ? String(bytes) : version === 2 ? 'max' : '-1',
    });
  }
  if (limits?.nanoCpus !== undefined && limits.nanoCpus > 0) {
    const quota = Math.max(1_000, Math.round((limits.nanoCpus / 1e9) * CPU_PERIOD_US));
    if (version === 2)
      writes.push({ controller: 'cpu', file: 'cpu.max', value: `${quota} ${CPU_PERIOD_US}` });
    else {
      writes.push({ controller: 'cpu', file: 'cpu.cfs_period_us', value: String(CPU_PERIOD_US) });
      writes.push({ controller: 'cpu', file: 'cpu.cfs_quota_us', value: String(quota) });
    }
  }
  if (limits?.pids !== undefined && limits.pids > 0) {
    writes.push({ controller: 'pids', file: 'pids.max', value: String(limits.pids) });
  }
  return writes;
}

/** Where the cgroups of tasks are created. */
export interface CgroupLayout {
  /** Mount point of the cgroup file systems. */
  readonly root: string;
  /** The daemon's /proc/self/cgroup if its systemd unit delegates cgroups to it; otherwise null. */
  readonly membership: string | null;
}

/** The layout of this host. `isDelegated`: the daemon runs as a systemd service with `Delegate=yes`. */
export function hostCgroupLayout(isDelegated: boolean): CgroupLayout {
  const hasUnit = isDelegated && existsSync('/proc/self/cgroup');
  return { root: '/sys/fs/cgroup', membership: hasUnit ? readFileSync('/proc/self/cgroup', 'utf8') : null };
}

/** The leaf for the daemon's own processes; the unit names it in `DelegateSubgroup=`. */
const DAEMON_LEAF = 'daemon';
/** Passes over the unit's processes while moving them to the leaf; they may fork meanwhile. */
const MOVE_PASSES_MAX = 5;

/**
 * The cgroup of the service in a /proc/PID/cgroup text, for a version 1 controller or for version 2 (''). Null if the
 * process is not in a service there, as with a controller that systemd did not delegate.
 */
export function unitCgroup(membership: string, controller: string): string | null {
  for (const [, controllers = '', path = ''] of membership.matchAll(/^\d+:([^:\n]*):(.*)$/gm)) {
    if (!controllers.split(',').includes(controller)) continue;
    const unit = path.endsWith(`/${DAEMON_LEAF}`) ? dirname(path) : path;
    return unit.endsWith('.service') ? unit : null;
  }
  return null;
}

/** The cgroups of the process tasks of one daemon. */
export class TaskCgroups {
  readonly #layout: CgroupLayout;
  readonly #version: 1 | 2;

  constructor(layout: CgroupLayout) {
    this.#layout = layout;
    this.#version = existsSync(join(layout.root, 'cgroup.controllers')) ? 2 : 1;
  }

  /** Puts a process under a task's limits. Returns a note on what this host cannot enforce; '' if all are set. */
  apply(taskId: string, pid: number, limits: ResourceAmount | undefined): Promise<string> {
    return this.#setLimits(limits, async (controller) => {
      const isDelegated = this.#layout.membership !== null;
      const group = isDelegated ? this.#inUnit(controller, taskId) : this.#inRoot(controller, taskId);
      if (group === null) throw new Error(`systemd did not delegate the ${controller} controller to swarmd`);
      // Not a recursive mkdir, which never returns where the kernel allows no directories.
      await createGroup(dirname(group));
      await this.#enable(controller, dirname(group));
      await createGroup(group);
      await writeFile(join(group, 'cgroup.procs'), String(pid));
      return group;
    });
  }

  /**
   * Sets the limits of an adopted task again, with a note as {@link apply}. Most systemd versions cannot start a unit
   * whose cgroup has controllers enabled, so the unit disables them when the daemon exits, which erases the limits.
   */
  async restore(taskId: string, limits: ResourceAmount | undefined): Promise<string> {
    const group = this.#version === 2 ? this.#inUnit('memory', taskId) : null;
    if (group === null || !existsSync(group)) return '';
    return await this.#setLimits(limits, async (controller) => {
      await this.#enable(controller, dirname(group));
      return group;
    });
  }

  /** The files through which a process joins the cgroups of a task; none without limits. */
  joinFiles(taskId: string): string[] {
    return this.#existing(CONTROLLERS, taskId).map((group) => join(group, 'cgroup.procs'));
  }

  /** Whether the kernel's OOM killer killed a process of the task. */
  async wasOutOfMemory(taskId: string): Promise<boolean> {
    const [group] = this.#existing(['memory'], taskId);
    if (group === undefined) return false;
    const file = this.#version === 2 ? 'memory.events' : 'memory.oom_control';
    const text = await readFile(join(group, file), 'utf8').catch(() => '');
    return Number(/^oom_kill (\d+)$/m.exec(text)?.[1] ?? 0) > 0;
  }

  /** Removes the cgroups of a task whose processes are gone. */
  async remove(taskId: string): Promise<void> {
    for (const group of this.#existing(CONTROLLERS, taskId)) await rmdir(group).catch(() => {});
  }

  /** Writes the limits, each controller's into the cgroup that `prepare` returns. */
  async #setLimits(
    limits: ResourceAmount | undefined,
    prepare: (controller: Controller) => Promise<string>,
  ): Promise<string> {
    const failed = new Map<string, string>();
    const byController = Map.groupBy(limitWrites(limits, this.#version), (write) => write.controller);
    for (const [controller, writes] of byController) {
      try {
        const group = await prepare(controller);
        for (const { file, value } of writes) {
          await writeFile(join(group, file), value).catch((error: unknown) =>
            failed.set(file, errorMessage(error)),
          );
        }
      } catch (error) {
        failed.set(controller, errorMessage(error));
      }
    }
    if (failed.size === 0) return '';
    const [reason] = failed.values();
    return `limits not enforced on this node: ${[...failed.keys()].join(', ')}: ${reason}`;
  }

  /** Version 2: enables a controller for the children of `parent`. */
  async #enable(controller: Controller, parent: string): Promise<void> {
    if (this.#version === 1) return;
    const top = dirname(parent);
    if (this.#layout.membership !== null) await moveProcessesToLeaf(top);
    for (const group of [top, parent]) await enableController(group, controller);
  }

  #existing(controllers: readonly Controller[], taskId: string): string[] {
    const places = controllers.flatMap((one) => [this.#inUnit(one, taskId), this.#inRoot(one, taskId)]);
    return [...new Set(places)].filter((group): group is string => group !== null && existsSync(group));
  }

  #inUnit(controller: Controller, taskId: string): string | null {
    const unit = unitCgroup(this.#layout.membership ?? '', this.#version === 2 ? '' : controller);
    return unit === null ? null : join(this.#hierarchy(controller), unit, 'processes', `task-${taskId}`);
  }

  #inRoot(controller: Controller, taskId: string): string {
    return join(this.#hierarchy(controller), 'swarmd', taskId);
  }

  #hierarchy(controller: Controller): string {
    return this.#version === 2 ? this.#layout.root : join(this.#layout.root, controller);
  }
}

async function createGroup(path: string): Promise<void> {
  await mkdir(path).catch((error: unknown) => {
    if (systemErrorCode(error) !== 'EEXIST') throw error;
  });
}

async function enableController(group: string, controller: Controller): Promise<void> {
  const file = join(group, 'cgroup.subtree_control');
  const enabled = await readFile(file, 'utf8');
  if (!enabled.split(/\s+/).includes(controller)) await writeFile(file, `+${controller}`);
}

/**
 * A version 2 cgroup cannot both hold processes and enable controllers. Before systemd 254 the daemon starts in the
 * unit's own cgroup, and so do its children and the tasks without limits, also those of earlier daemons.
 */
async function moveProcessesToLeaf(unit: string): Promise<void> {
  const leaf = join(unit, DAEMON_LEAF);
  for (let pass = 0; pass < MOVE_PASSES_MAX; pass++) {
    const pids = (await readFile(join(unit, 'cgroup.procs'), 'utf8')).match(/\d+/g) ?? [];
    if (pids.length === 0) return;
    await createGroup(leaf);
    for (const pid of pids) {
      await writeFile(join(leaf, 'cgroup.procs'), pid).catch((error: unknown) => {
        if (systemErrorCode(error) !== 'ESRCH') throw error;
      });
    }
  }
}
