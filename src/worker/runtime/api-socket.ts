/** The API socket that containers mount, as the container runtime sees it. */

/** The socket's name in the data directory. It identifies the mounts of running containers, so it must not change. */
export const TASK_SOCKET_NAME = 'tasks-api.sock';

export interface TaskApi {
  /** The socket that the command line uses. */
  readonly daemonSocketPath: string;
  /** Starts listening if necessary, and returns the path of the socket for tasks. */
  open(): Promise<string>;
}
