/**
 * Gives a container the file for its termination message, and reads it after the exit (ADR 153).
 * The file is mounted from the data directory, because a container's own /dev goes with its last process.
 * Where the engine cannot mount it, the container runs without it.
 */
import { dirname } from 'node:path';
import type Dockerode from 'dockerode';
import { timeLimit } from '../../../base/abort.ts';
import type { Clock } from '../../../base/clock.ts';
import type { TaskId } from '../../../model/ids.ts';
import {
  LOG_TAIL,
  MESSAGE_BYTES_MAX,
  POD_MESSAGES_BYTES_MAX,
} from '../../../model/status/termination-messages.ts';
import { MESSAGE_FROM_LOG_LABEL } from '../../../model/workload/run-labels.ts';
import { OUTPUT_READ_MS } from '../../tasks/failure-outputs.ts';
import type { PodShape } from '../../types.ts';
import type { ContainerPlan } from './container-options.ts';
import type { DockerEngine } from './engine.ts';
import { containerLogs } from './log-request.ts';
import { targetOf } from './mounts.ts';
import { NodeFiles } from './node-files.ts';
import { FileTrimmer, readEnd } from './file-trimmer.ts';

type Info = Dockerode.ContainerInspectInfo;

const DIRECTORY = 'termination-logs';

export function isTerminationLog(source: string): boolean {
  return dirname(source).endsWith(`/${DIRECTORY}`);
}

/** The engine would create the mount point in a directory of the host, or fail to in a read-only mount. */
function isCovered({ Binds = [], Mounts = [] }: Dockerode.HostConfig, path: string): boolean {
  return [...Binds, ...Mounts].some((mount) => {
    const isWritable = typeof mount !== 'string' && mount.Type !== 'bind' && mount.ReadOnly !== true;
    return (
      `${targetOf(mount)}/`.startsWith(`${path}/`) || (!isWritable && path.startsWith(`${targetOf(mount)}/`))
    );
  });
}

export class TerminationLogs extends NodeFiles {
  readonly #engine: DockerEngine;
  readonly #clock: Clock;
  /** By task, the message of its last container that has exited. */
  readonly #read = new Map<string, { readonly containerId: string; readonly message: string }>();
  #trimmer: FileTrimmer | undefined;
  #isClosed = false;

  constructor(engine: DockerEngine, clock: Clock, dataDir: string | undefined) {
    super(engine, dataDir, DIRECTORY);
    this.#engine = engine;
    this.#clock = clock;
  }

  async mount(taskId: TaskId, plan: ContainerPlan, path: string | undefined): Promise<ContainerPlan> {
    if (path === undefined || !/^\/[^:]+$/.test(path) || isCovered(plan.body.HostConfig ?? {}, path))
      return plan;
    const source = await this.write(taskId, '', 0o666);
    return source === null ? plan : this.withMount(plan, source, path, false);
  }

  /** Each run begins with an empty file. */
  async beforeStart(taskId: TaskId, info: Info): Promise<void> {
    if (info.State.Status === 'created' && this.#fileOf(taskId, info) !== null)
      await this.write(taskId, '', 0o666);
  }

  /** From the first container that has a file, keeps them all from filling the data directory. */
  observe(taskId: TaskId, info: Info): void {
    const file = this.#trimmer !== undefined || this.#isClosed ? null : this.#fileOf(taskId, info);
    if (file !== null) this.#trimmer = new FileTrimmer(dirname(file), this.#clock);
  }

  close(): void {
    this.#isClosed = true;
    this.#trimmer?.close();
  }

  /** The message of a container that has exited; empty if it has none, or none can be read. */
  async messageOf(
    taskId: TaskId,
    info: Info,
    { init, sidecars }: PodShape,
    signal: AbortSignal,
  ): Promise<string> {
    const known = this.#read.get(taskId);
    if (known?.containerId === info.Id) return known.message;
    const share = Math.floor(POD_MESSAGES_BYTES_MAX / (init.length + sidecars.length + 1));
    const file = this.#fileOf(taskId, info);
    let message =
      file === null ? '' : await readEnd(file, Math.min(share, MESSAGE_BYTES_MAX)).catch(() => '');
    if (message === '' && info.State.ExitCode !== 0 && MESSAGE_FROM_LOG_LABEL in info.Config.Labels)
      message = await this.#logEnd(taskId, info, Math.min(share, LOG_TAIL.bytes), signal).catch(() => '');
    signal.throwIfAborted();
    this.#read.set(taskId, { containerId: info.Id, message });
    return message;
  }

  override remove(taskId: string): Promise<void> {
    this.#read.delete(taskId);
    return super.remove(taskId);
  }

  #fileOf(taskId: TaskId, { Mounts }: Info): string | null {
    const path = this.pathOf(taskId);
    // Go writes an empty list as null.
    return (Mounts as Info['Mounts'] | null)?.some(({ Source }) => Source === path) ? path : null;
  }

  async #logEnd(taskId: TaskId, info: Info, bytesMax: number, signal: AbortSignal): Promise<string> {
    using limit = timeLimit(this.#clock, OUTPUT_READ_MS, () => new Error('timed out'), signal);
    const request = { taskId, follow: false, tail: LOG_TAIL.lines, sinceMs: null };
    let text = '';
    for await (const { records } of containerLogs(this.#engine, this.#clock, info, request, limit.signal))
      for (const { line, partial } of records) text += partial ? line : `${line}\n`;
    return Buffer.from(text).subarray(-bytesMax).toString();
  }
}
