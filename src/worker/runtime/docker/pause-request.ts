/** Asks the engine to pause or resume a container. */
import { hasCode } from '../../../base/errors.ts';
import type { DockerEngine } from './engine.ts';

const PAUSE_ATTEMPTS = 4;

/**
 * Under cgroup 1, runc gives up a pause if a process keeps the group from freezing, as a starting health check can on a
 * busy node. It then thaws the container, and leaves the next attempt to its caller. runc has already waited by then.
 */
export async function requestPause(
  engine: Pick<DockerEngine, 'json'>,
  id: string,
  isPaused: boolean,
  signal: AbortSignal,
): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      await engine.json('POST', `/containers/${id}/${isPaused ? 'pause' : 'unpause'}`, signal);
      return;
    } catch (error) {
      if (!isPaused || attempt === PAUSE_ATTEMPTS || !hasCode(error, 'RUNTIME')) throw error;
    }
  }
}
