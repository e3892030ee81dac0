/** Entry point of `swarmd data-plane DIRECTORY`, which only the daemon runs. It loads nothing of the CLI or the daemon. */
import { flushCompileCache } from 'node:module';
import { errorMessage } from '../base/errors.ts';
import { countBuffersInHeapLimit, keepMemoryLow, keepTicksFast } from '../system/trim-memory.ts';
import { setInherited } from '../system/inherited-fds.ts';
import { FIRST_INHERITED_FD, INHERITED_VARIABLE } from './launch.ts';
import { PlaneProcess } from './process.ts';

/** Starts the process; `argv` is as in `process.argv`. Resolves with the exit code 1 if it cannot start. */
export async function main(argv: readonly string[]): Promise<number> {
  const dataDir = argv[3];
  const inherited = process.env[INHERITED_VARIABLE];
  if (dataDir === undefined || inherited === undefined) {
    process.stderr.write('The data-plane process is started by the daemon. Run "swarmd daemon" instead.\n');
    return 1;
  }
  // The parent closes both pipes once it has the first line.
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {});
  // Signals that are meant for the daemon, but sent by process name, must not stop this process.
  for (const signal of ['SIGHUP', 'SIGUSR2']) process.on(signal, () => {});
  keepTicksFast();
  setInherited(JSON.parse(inherited) as string[], FIRST_INHERITED_FD);
  try {
    await new PlaneProcess(dataDir).start();
  } catch (error) {
    process.stderr.write(`${errorMessage(error)}\n`);
    return 1;
  }
  process.stdout.write('listening\n');
  // Node would write it only at the exit.
  flushCompileCache();
  countBuffersInHeapLimit();
  keepMemoryLow();
  return 0;
}
