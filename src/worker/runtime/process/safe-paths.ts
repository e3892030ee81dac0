/**
 * Keeps what the daemon writes for a process task inside the task's directory.
 *
 * Artifacts may contain symbolic links to paths of the node. The daemon is root, and would write through them.
 */
import { realpath } from 'node:fs/promises';
import { relative } from 'node:path';
import { invalidArgument } from '../../../base/errors.ts';

/** Throws INVALID_ARGUMENT if the existing `path` resolves to a place outside `directory`. */
export async function requireInside(directory: string, path: string): Promise<void> {
  const [base, resolved] = await Promise.all([realpath(directory), realpath(path)]);
  if (`${resolved}/`.startsWith(`${base}/`)) return;
  throw invalidArgument(
    `cannot write below ${relative(directory, path)}: an artifact links it to ${resolved}, outside the task's directory; choose another target`,
  );
}
