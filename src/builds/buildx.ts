/** Finds and runs buildx, the client of BuildKit. */
import { spawn } from 'node:child_process';

export interface BuildxUser {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly signal: AbortSignal;
  /** Whether buildx must end with this process, even if that is killed. It then has no terminal. */
  readonly isDaemon?: boolean;
}

/** Kills the process group once descriptor 3 is closed. The engine cancels a build whose client is gone. */
const WATCHDOG = '(read _ <&3; kill -9 0) >/dev/null 2>&1 & exec "$@" 3<&-';

/** The command that starts buildx: Docker's plugin, or else the program by itself. Null if there is neither. */
export async function findBuildx(user: BuildxUser): Promise<readonly string[] | null> {
  for (const command of [['docker', 'buildx'], ['docker-buildx']]) {
    try {
      await runBuildx(user, [...command, 'version'], '', () => {});
      return command;
    } catch {
      user.signal.throwIfAborted();
    }
  }
  return null;
}

/** Rejects with the last error that buildx printed. */
export function runBuildx(
  { env, signal, isDaemon }: BuildxUser,
  argv: readonly string[],
  input: string,
  onOutput: (text: string) => void,
): Promise<void> {
  return new Promise((done, reject) => {
    const child =
      isDaemon === true
        ? spawn('/bin/sh', ['-c', WATCHDOG, 'sh', ...argv], {
            env,
            signal,
            cwd: env['HOME'],
            killSignal: 'SIGKILL',
            detached: true,
            stdio: ['pipe', 'pipe', 'pipe', 'pipe'],
          })
        : spawn(argv[0] ?? '', argv.slice(1), { env, signal });
    child.once('error', reject).once('exit', () => child.stdio[3]?.destroy());
    let tail = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.setEncoding('utf8').on('data', (text: string) => {
        tail = (tail + text).slice(-(2 ** 16));
        onOutput(text);
      });
    }
    child.stdin.on('error', () => {}).end(input);
    child.once('close', (code, killedBy) => {
      const reason = [...tail.matchAll(/^ERROR: (?:failed to (?:build|solve): )*(.*)$/gm)].at(-1)?.[1];
      if (code === 0) done();
      else reject(new Error(reason ?? `docker ended with ${killedBy ?? `exit code ${code}`}`));
    });
  });
}
