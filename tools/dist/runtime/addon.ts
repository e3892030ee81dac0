/**
 * Loads a native addon from the executable's assets.
 *
 * The dynamic linker needs a path. The addon is written to an anonymous memory file (memfd_create(2)) and opened through
 * /proc, so it never lies where another user could replace it, and no directory has to be writable or executable.
 */
import { writeFileSync } from 'node:fs';
import { constants } from 'node:os';
import { getRawAsset } from 'node:sea';
import { foreignFunctions } from '../../../src/system/libc.ts';
import { addonAsset } from '../assets.ts';

const MFD_CLOEXEC = 1;
/**
 * Node unloads a worker thread's copy of an addon when that thread exits. LevelDB's compaction thread never ends, and
 * would crash the process if it were still running code of the addon then.
 */
const RTLD_NODELETE = 0x1000;

/** The exports of the addon `name`. */
export function loadAddon(name: string): unknown {
  const code = new Uint8Array(getRawAsset(addonAsset(name)));
  const ffi = foreignFunctions();
  if (ffi === undefined) throw new Error(`cannot load ${name}: node:ffi is unavailable`);
  const { memfd_create: createMemoryFile } = new ffi.DynamicLibrary(null).getFunctions({
    memfd_create: { arguments: ['pointer', 'u32'], return: 'i32' },
  } as const);
  const fd = createMemoryFile(Buffer.from(`swarmd-${name}\0`), MFD_CLOEXEC);
  if (fd < 0) throw new Error(`cannot load ${name}: the system call memfd_create is denied or failed`);
  writeFileSync(fd, code);
  // The descriptor stays open: the linker knows libraries by path, and would return this one for a reused number.
  const module = { exports: {} };
  process.dlopen(module, `/proc/self/fd/${fd}`, constants.dlopen.RTLD_LAZY | RTLD_NODELETE);
  return module.exports;
}
