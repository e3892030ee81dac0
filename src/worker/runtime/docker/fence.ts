/**
 * Puts the containers of fenced tasks under their watchdog, and finds out whether it can end them (ADR 90).
 *
 * Each one mounts its watchdog's permit. An engine refuses to start a container whose mount has no source, so a start
 * request that a hung engine serves after the lease has ended fails.
 */
import { existsSync } from 'node:fs';
import type Dockerode from 'dockerode';
import { errorMessage } from '../../../base/errors.ts';
import type { TaskId } from '../../../model/ids.ts';
import type { Target, WatchdogTargets } from '../../fence/types.ts';
import type { ContainerPlan } from './container-options.ts';
import { hasProcess, seesProcessesOf } from './liveness.ts';
import { historyOf } from './runs.ts';
import { firstTaskOf } from './ownership.ts';

export const PERMIT_TARGET = '/.swarmd-fence';

export class DockerFence {
  readonly #watchdog: WatchdogTargets | undefined;
  /** Whether the engine's containers appear in this daemon's /proc. */
  #visibility: 'seen' | 'expected' | 'hidden';
  #mountsPermits = true;

  constructor(engineHost: string, watchdog: WatchdogTargets | undefined) {
    this.#watchdog = watchdog;
    this.#visibility = seesProcessesOf(engineHost) ? 'expected' : 'hidden';
  }

  get isEnforced(): boolean {
    return process.getuid?.() === 0 && this.#visibility !== 'hidden' && this.#mountsPermits;
  }

  guards(taskId: TaskId): boolean {
    return (this.#watchdog?.permitOf(taskId) ?? null) !== null;
  }

  withPermit(taskId: TaskId, plan: ContainerPlan, remapsUsers: boolean): ContainerPlan {
    const permit = this.#watchdog?.permitOf(taskId, firstTaskOf(plan.body.Labels)) ?? null;
    if (permit === null) return plan;
    // A remapped user cannot access the data directory.
    this.#mountsPermits &&= !remapsUsers;
    if (!this.#mountsPermits) return plan;
    const { HostConfig } = plan.body;
    const mount = { Type: 'bind', Source: permit, Target: PERMIT_TARGET, ReadOnly: true } as const;
    return {
      ...plan,
      body: { ...plan.body, HostConfig: { ...HostConfig, Mounts: [...(HostConfig?.Mounts ?? []), mount] } },
    };
  }

  /** Whether a creation failed because the engine does not see the data directory. The next one has no permit. */
  disableAfter(taskId: TaskId, error: unknown): boolean {
    const permit = this.#watchdog?.permitOf(taskId) ?? null;
    if (!this.#mountsPermits || permit === null) return false;
    this.#mountsPermits = !(errorMessage(error).includes(permit) && existsSync(permit));
    return !this.#mountsPermits;
  }

  beforeStart(taskId: TaskId, info: Dockerode.ContainerInspectInfo): void {
    this.#watchdog?.beforeStart(taskId, targetOf(info), firstTaskOf(info.Config.Labels));
  }

  observe(taskId: TaskId, info: Dockerode.ContainerInspectInfo): void {
    if (!info.State.Running || !this.guards(taskId)) return;
    this.#watchdog?.found(taskId, targetOf(info));
    if (this.#visibility === 'seen') return;
    this.#visibility = hasProcess({ containerId: info.Id, pid: info.State.Pid }) === true ? 'seen' : 'hidden';
  }
}

function targetOf({ Id, Config }: Dockerode.ContainerInspectInfo): Target {
  const { replaces } = historyOf(Config.Labels);
  return {
    ...(replaces !== undefined && { replaces }),
    kind: 'cgroup',
    containerId: Id,
    stopSignal: (Config as { StopSignal?: string }).StopSignal ?? '',
  };
}
