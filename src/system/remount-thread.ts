/**
 * Performs one {@link Remount} and exits.
 *
 * A thread can enter another mount namespace only after it stops sharing its root and working directory with the rest
 * of the process. That cannot be undone, so it is done in a disposable thread. A host path cannot be named from inside
 * the container; `open_tree` first turns it into a detached mount, which `move_mount` attaches there.
 */
import { openSync, readFileSync } from 'node:fs';
import { getSystemErrorName } from 'node:util';
import { workerData } from 'node:worker_threads';
import { foreignFunctions, loadLibc } from './libc.ts';
import type { Remount } from './remount.ts';

/** From the headers of Linux; the same on x86-64 and arm64. */
const SYS_OPEN_TREE = 428n;
const SYS_MOVE_MOUNT = 429n;
const AT_FDCWD = -100n;
const O_CLOEXEC = 0o2000000n;
const OPEN_TREE_CLONE = 1n;
const MOVE_MOUNT_F_EMPTY_PATH = 0x4n;
const MOVE_MOUNT_T_SYMLINKS = 0x10n;
const CLONE_FS = 0x200;
const CLONE_NEWNS = 0x20000;
const MNT_DETACH = 2;
const MS_RDONLY = 0x1n;
const MS_REMOUNT = 0x20n;
const MS_BIND = 0x1000n;
const MS_PRIVATE = 0x40000n;

const definitions = {
  unshare: { arguments: ['i32'], return: 'i32' },
  setns: { arguments: ['i32', 'i32'], return: 'i32' },
  umount2: { arguments: ['string', 'i32'], return: 'i32' },
  mount: { arguments: ['pointer', 'string', 'pointer', 'u64', 'pointer'], return: 'i32' },
  syscall: { arguments: ['i64', 'i64', 'string', 'i64', 'string', 'i64'], return: 'i64' },
} as const;

function run({ pid, containerId, source, targets }: Remount): void {
  const [system, ffi] = [loadLibc(), foreignFunctions()];
  if (system === null || ffi === undefined) throw new Error('the C library cannot be called');
  const { unshare, setns, umount2, mount, syscall } = new ffi.DynamicLibrary(null).getFunctions(definitions);
  const check = (call: string, result: number | bigint): number => {
    if (result < 0) throw new Error(`${call} failed with ${getSystemErrorName(-system.errno())}`);
    return Number(result);
  };

  const host = openSync('/proc/self/ns/mnt', 'r');
  const container = openSync(`/proc/${pid}/ns/mnt`, 'r');
  if (!readFileSync(`/proc/${pid}/cgroup`, 'utf8').includes(containerId))
    throw new Error(`process ${pid} does not belong to the container`);
  check('unshare', unshare(CLONE_FS));
  for (const { path, readOnly } of targets) {
    const tree = check(
      'open_tree',
      syscall(SYS_OPEN_TREE, AT_FDCWD, source, OPEN_TREE_CLONE | O_CLOEXEC, '', 0n),
    );
    try {
      check('setns', setns(container, CLONE_NEWNS));
      // The kernel mounts nothing on top of a deleted file, so the old mount must go first.
      check('umount', umount2(path, MNT_DETACH));
      const flags = MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_SYMLINKS;
      check('move_mount', syscall(SYS_MOVE_MOUNT, BigInt(tree), '', AT_FDCWD, path, flags));
      check('mount', mount(0n, path, 0n, MS_PRIVATE, 0n));
      if (readOnly) check('mount', mount(0n, path, 0n, MS_REMOUNT | MS_BIND | MS_RDONLY, 0n));
    } finally {
      // Node may still read or write files when the thread exits, and those must be the host's.
      setns(host, CLONE_NEWNS);
      system.functions.close(tree);
    }
  }
}

// Node closes the descriptors of `openSync` when the thread exits.
run(workerData as Remount);
