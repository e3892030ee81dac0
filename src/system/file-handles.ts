/** Finds a directory again after it was renamed, by the handle that its file system gives it (open_by_handle_at(2)). */
import { closeSync, constants, openSync, readlinkSync } from 'node:fs';
import { loadLibc } from './libc.ts';

const AT_FDCWD = -100;
const AT_SYMLINK_FOLLOW = 0x400;
const O_PATH_CLOEXEC = 0o12000000;
/** `struct file_handle` has the handle's length and type, and then at most MAX_HANDLE_SZ bytes. */
const HEADER_BYTES = 8;
const HANDLE_BYTES_MAX = 128;

/** In hex; '' if the file system has none. The call blocks, so first check that the file system answers. */
export function handleOf(path: string): string {
  const libc = loadLibc();
  if (libc === null) return '';
  const [name, mountId] = [Buffer.from(`${path}\0`), Buffer.alloc(4)];
  const handle = Buffer.alloc(HEADER_BYTES + HANDLE_BYTES_MAX);
  handle.writeUInt32LE(HANDLE_BYTES_MAX);
  const result = libc.functions.name_to_handle_at(AT_FDCWD, name, handle, mountId, AT_SYMLINK_FOLLOW);
  return result === 0 ? handle.toString('hex', 0, HEADER_BYTES + handle.readUInt32LE()) : '';
}

/** The present path of a directory below `mountPoint`. Null if it is gone, or if this process is not root. */
export function pathOfHandle(handle: string, mountPoint: string): string | null {
  const libc = loadLibc();
  if (libc === null || handle === '') return null;
  using held = new DisposableStack();
  const bytes = Buffer.alloc(HEADER_BYTES + HANDLE_BYTES_MAX);
  bytes.write(handle, 'hex');
  try {
    const mount = held.adopt(openSync(mountPoint, constants.O_DIRECTORY), closeSync);
    const found = libc.functions.open_by_handle_at(mount, bytes, O_PATH_CLOEXEC);
    return found < 0 ? null : readlinkSync(`/proc/self/fd/${held.adopt(found, closeSync)}`);
  } catch {
    return null;
  }
}
