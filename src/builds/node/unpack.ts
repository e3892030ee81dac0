/** Unpacks a build context with GNU tar, which writes nothing outside the directory, not even through a link. */
import { chmod, mkdir } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { finished } from 'node:stream/promises';
import { outputOf } from '../../system/archive-program.ts';

const FLAGS = [
  '--extract',
  '--file=-',
  '--no-same-owner',
  '--same-permissions',
  // BuildKit takes a file with the size and time of the last build for unchanged.
  '--touch',
  // This makes tar read all of its input.
  '--ignore-zeros',
];

/** `root` may have files of an earlier archive, but no links. */
export async function unpackContext(archive: AsyncIterable<Uint8Array>, root: string): Promise<void> {
  await mkdir(root, { recursive: true });
  // The daemon's umask must not reach the image.
  await chmod(root, 0o755);
  const input = Readable.from(archive);
  await Array.fromAsync(outputOf('tar', [...FLAGS, `--directory=${root}`], input));
  // tar accepts an archive that breaks off between two files.
  await finished(input);
}
