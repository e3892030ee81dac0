/** The executable's counterpart of bin/swarmd.ts: runs the command line and sets the exit code. */
import { main } from '../../../src/cli/main.ts';

// Every write of the Raft log passes through libuv's pool: four slow DNS lookups must not hold it up.
process.env['UV_THREADPOOL_SIZE'] ??= '16';
main(process.argv).then(
  (code) => {
    process.exitCode = code;
  },
  (error: unknown) => {
    console.error(error);
    process.exitCode = 1;
  },
);
