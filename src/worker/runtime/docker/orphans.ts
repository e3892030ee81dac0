/**
 * Finds containers that other nodes created on this node's engine. Their volumes are never removed, even anonymous
 * ones, except for task volumes.
 */
import { hostname } from 'node:os';
import type Dockerode from 'dockerode';
import type { Clock } from '../../../base/clock.ts';
import type { Logger } from '../../../base/log.ts';
import { isId, type TaskId } from '../../../model/ids.ts';
import type { Orphan } from '../../core/former-nodes.ts';
import { taskOfListed } from './ownership.ts';
import { CLUSTER_LABEL, DATA_DIR_LABEL, NODE_LABEL } from './container-options.ts';
import { DockerEngine, ENGINE_SLOW_CALL_MS } from './engine.ts';
import { statusOf } from './errors.ts';
import { TaskStorage } from './storage/task-storage.ts';
import { DockerTaskFiles } from './task-files.ts';
import { TASK_LABEL } from '../../../model/slots/kept-container.ts';

/** A task of another node. */
export interface OrphanedTask extends Orphan {
  /** Stops it with its stop signal and removes it. */
  remove(signal: AbortSignal): Promise<void>;
}

/** Lists the containers of other nodes. Rejects if the engine is unreachable. */
export async function orphanedContainers(
  own: { readonly engineHost: string; readonly nodeId: string; readonly dataDir: string },
  dependencies: { readonly clock: Clock; readonly log: Logger },
  signal: AbortSignal,
): Promise<OrphanedTask[]> {
  const engine = new DockerEngine(own.engineHost, {
    ...dependencies,
    labels: [],
    onEvent: () => {},
    onConnected: () => {},
  });
  const filters = JSON.stringify({ label: [TASK_LABEL] });
  const found = await engine.call('list containers', signal, (abortSignal) =>
    engine.changes.listContainers({ all: true, filters, abortSignal } as Dockerode.ContainerListOptions),
  );
  return found.flatMap(({ Id, Names, Labels }): OrphanedTask[] => {
    const nodeId = Labels[NODE_LABEL] ?? own.nodeId;
    const taskId = Labels[TASK_LABEL] ?? '';
    // A user's container has these labels too if its image was committed from a task, but not the task's name.
    const isTask =
      taskOfListed({ Names, Labels }) !== taskId ||
      Names.some((name) => name.includes(Labels['com.docker.swarm.task.id'] ?? taskId));
    if (nodeId === own.nodeId || !isTask || !isId(nodeId) || !isId(taskId)) return [];
    const remove = async (inner: AbortSignal): Promise<void> => {
      await removeContainer(engine, Id, inner);
      await new DockerTaskFiles(engine, nodeId, dependencies.clock).remove(taskId as TaskId, inner);
      await new TaskStorage(engine, nodeId).remove(taskId as TaskId, inner);
    };
    const isFromOwnDirectory = Labels[DATA_DIR_LABEL] === `${hostname()}:${own.dataDir}`;
    return [{ nodeId, clusterId: Labels[CLUSTER_LABEL] ?? '', isFromOwnDirectory, remove }];
  });
}

async function removeContainer(engine: DockerEngine, id: string, signal: AbortSignal): Promise<void> {
  const container = engine.changes.getContainer(id);
  // 304: it has stopped; 404: it is gone; 409: it is being removed.
  const unlessDone = (error: unknown): unknown =>
    [304, 404, 409].includes(statusOf(error) ?? 0) ? null : Promise.reject(error as Error);
  const call = (what: string, work: (abortSignal: AbortSignal) => Promise<unknown>): Promise<unknown> =>
    engine.call(
      `${what} container ${id.slice(0, 12)}`,
      signal,
      (inner) => work(inner).catch(unlessDone),
      ENGINE_SLOW_CALL_MS,
    );
  await call('stop', (abortSignal) => container.stop({ abortSignal } as object));
  await call('remove', (abortSignal) => container.remove({ force: true, v: false, abortSignal } as object));
}
