/** The leader's request that a node pull the images of a deployment that is not applied yet (ADR 176). */
import type { Task } from '../objects.ts';

export const PULL_METHOD = 'worker.pull';

export interface PullRequest {
  /** A task that the node would get. It is stored nowhere. */
  readonly task: Task;
  /** `X-Registry-Auth` values by registry. */
  readonly auths: Readonly<Record<string, string>>;
}

export interface PullFailure {
  readonly message: string;
  /** A login is missing, or the node cannot run the image. Time alone will not help. */
  readonly isRefusal: boolean;
}
