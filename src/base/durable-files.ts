/** Writes files so that a crash leaves the old content or the new, never a part. */
import { open, rename, rm, writeFile } from 'node:fs/promises';

/**
 * Replaces a file. The new one is certain to survive a power loss only after {@link syncDirectory}.
 * Calls for one path must not overlap.
 */
export async function writeFileAtomically(
  path: string,
  content: string | Uint8Array,
  mode = 0o600,
): Promise<void> {
  const temporary = `${path}.new`;
  try {
    // A leftover temporary file would keep its mode.
    await rm(temporary, { force: true });
    await writeFile(temporary, content, { mode, flush: true });
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true }).catch(() => {});
    throw error;
  }
}

/** Makes the creation, renaming and removal of a directory's files durable. */
export async function syncDirectory(path: string): Promise<void> {
  await using directory = await open(path, 'r');
  await directory.sync();
}
