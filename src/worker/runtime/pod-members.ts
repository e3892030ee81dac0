/** What pods need from the runtime of their containers. */
import { SwarmdError } from '../../base/errors.ts';
import type { TaskId } from '../../model/ids.ts';
import type { LogBatch, LogRequest } from '../../model/task-io.ts';
import { memberTitle } from '../core/pod.ts';
import { memberId } from '../../model/workload/member-id.ts';
import type { GraceOf, PodShape, RunHistory, Runtime } from '../types.ts';

export interface Containers extends Runtime {
  /** Lets a container start after the holder has exited and taken the network with it. */
  leaveNetwork?(taskId: TaskId, signal: AbortSignal): Promise<void>;
  /** Frees what the containers of a pod that has ended hold. */
  release?(holder: TaskId, members: readonly TaskId[]): Promise<void>;
  /** Replaces a container that has exited by one that has not started, with the same settings and volumes. */
  renew?(taskId: TaskId, history: RunHistory, signal: AbortSignal): Promise<void>;
  /** Once that container has exited, its state has `isOutdated`, also for a later daemon. */
  markOutdated?(taskId: TaskId, containerId: string): void;
  stop(taskId: TaskId, signal: AbortSignal, graceOf?: GraceOf, isFailure?: boolean): Promise<void>;
  /** `run` selects a container by the restarts before it. */
  logs(request: LogRequest & { readonly run?: number }, signal: AbortSignal): AsyncIterable<LogBatch>;
  readonly pauseImage?: {
    use(signal: AbortSignal): Promise<Disposable>;
    release(signal: AbortSignal): Promise<void>;
  };
}

/** Runs `work` on one container of a pod, and adds the container's name to any error. */
export async function onMember(
  shape: PodShape,
  name: string,
  work: (id: TaskId) => Promise<unknown>,
): Promise<void> {
  const id = memberId(shape, name);
  try {
    await work(id);
  } catch (cause) {
    if (name === '' || !(cause instanceof SwarmdError)) throw cause;
    const message = `${memberTitle(shape, name)}: ${cause.message.replaceAll(id, shape.taskId)}`;
    throw new SwarmdError(cause.code, message, { cause, details: cause.details });
  }
}
