/** The API socket that containers mount, as the container runtime sees it. */

/** Its name in the data directory. Running containers are recognised by it, so it must not change. */
export const TASK_SOCKET_NAME = 'tasks-api.sock';

export interface TaskApi {
  /** The socket that the command line uses. */
  readonly daemonSocketPath: string;
  /** Starts listening if necessary, and returns the path of the socket for tasks. */
  open(): Promise<string>;
}
