/** Runs the host's tar, bzip2 or xz on a stream. */
import { spawn } from 'node:child_process';
import type { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { systemErrorCode } from '../base/errors.ts';

export async function* outputOf(
  program: string,
  args: readonly string[],
  input: Readable,
): AsyncGenerator<Uint8Array> {
  const env = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin', XZ_DEFAULTS: '--memlimit-decompress=1GiB' };
  const child = spawn(program, args, { cwd: '/', env });
  let stderr = '';
  child.stderr.on('data', (bytes: Buffer) => (stderr = `${stderr}${bytes.toString()}`.slice(0, 500)));
  const failure = new Promise<string | null>((resolve) => {
    child.on('error', (error) =>
      resolve(systemErrorCode(error) === 'ENOENT' ? `install ${program} on this node` : error.message),
    );
    child.on('close', (code) =>
      resolve(code === 0 ? null : stderr.trim() || `${program} ended with ${code}`),
    );
  });
  // If the program stops reading, its exit tells why.
  pipeline(input, child.stdin).catch(() => {});
  try {
    yield* child.stdout as AsyncIterable<Uint8Array>;
    const reason = await failure;
    if (reason !== null) throw new Error(reason);
  } finally {
    child.kill('SIGKILL');
  }
}
