/** The system calls on files that Node lacks. None follows a link. They throw as Node's own do. */
import type { WrappedFunctionsFromDefinitions } from 'node:ffi';
import type { BigIntStats } from 'node:fs';
import { getSystemErrorName } from 'node:util';
import { foreignFunctions, loadLibc } from '../../../system/libc.ts';

/** From the headers of Linux. */
const AT_FDCWD = -100;
const AT_SYMLINK_NOFOLLOW = 0x100;
const UTIME_NOW = (1n << 30n) - 1n;
const UTIME_OMIT = (1n << 30n) - 2n;
const FICLONE = 0x40049409n;
const SYS_MKNODAT = process.arch === 'arm64' ? 33n : 259n;
const XATTR_BYTES_MAX = 65_536;
const SECOND_NS = 1_000_000_000n;

const definitions = {
  utimensat: { arguments: ['i32', 'pointer', 'pointer', 'i32'], return: 'i32' },
  futimens: { arguments: ['i32', 'pointer'], return: 'i32' },
  flistxattr: { arguments: ['i32', 'pointer', 'u64'], return: 'i32' },
  llistxattr: { arguments: ['pointer', 'pointer', 'u64'], return: 'i32' },
  lgetxattr: { arguments: ['pointer', 'pointer', 'pointer', 'u64'], return: 'i32' },
  lsetxattr: { arguments: ['pointer', 'pointer', 'pointer', 'u64', 'i32'], return: 'i32' },
  ioctl: { arguments: ['i32', 'u64', 'i32'], return: 'i32' },
  syncfs: { arguments: ['i32'], return: 'i32' },
  // glibc exports `mknod` only from 2.33 on.
  syscall: { arguments: ['i64', 'i64', 'pointer', 'u64', 'u64'], return: 'i32' },
} as const;

type Functions = WrappedFunctionsFromDefinitions<typeof definitions>;
let functions: Functions | undefined;
const attribute = Buffer.alloc(XATTR_BYTES_MAX);
const timespecs = Buffer.alloc(32);

function call(make: (functions: Functions) => number): number {
  const libc = loadLibc();
  const ffi = functions === undefined ? foreignFunctions() : undefined;
  functions ??= ffi && new ffi.DynamicLibrary(null).getFunctions(definitions);
  if (libc === null || functions === undefined) throw new Error('the C library cannot be called');
  const result = make(functions);
  if (result >= 0) return result;
  const errno = -libc.errno();
  const code = getSystemErrorName(errno);
  throw Object.assign(new Error(code), { code, errno });
}

function terminated(text: Buffer): Buffer {
  return Buffer.concat([text], text.length + 1);
}

function setTimes(at: Buffer | number, times: readonly bigint[]): void {
  for (const [index, value] of times.entries()) timespecs.writeBigInt64LE(value, 8 * index);
  if (typeof at === 'number') call(({ futimens }) => futimens(at, timespecs));
  else call(({ utimensat }) => utimensat(AT_FDCWD, terminated(at), timespecs, AT_SYMLINK_NOFOLLOW));
}

export function touchAccessTime(at: Buffer): void {
  setTimes(at, [0n, UTIME_NOW, 0n, UTIME_OMIT]);
}

/** Node's `utimes` drops the nanoseconds. */
export function copyTimes({ atimeNs, mtimeNs }: BigIntStats, to: Buffer | number): void {
  const split = (ns: bigint): bigint[] => {
    const rest = ((ns % SECOND_NS) + SECOND_NS) % SECOND_NS;
    return [(ns - rest) / SECOND_NS, rest];
  };
  setTimes(to, [...split(atimeNs), ...split(mtimeNs)]);
}

export function hasAttributes(fd: number): boolean {
  return call(({ flistxattr }) => flistxattr(fd, 0n, 0n)) > 0;
}

/** Extended attributes, which include ACLs and capabilities. */
export function copyAttributes(from: Buffer, to: Buffer): void {
  const [source, room] = [terminated(from), BigInt(XATTR_BYTES_MAX)];
  const listed = call(({ llistxattr }) => llistxattr(source, attribute, room));
  for (const text of attribute.toString('latin1', 0, listed).split('\0').slice(0, -1)) {
    const name = terminated(Buffer.from(text, 'latin1'));
    const size = call(({ lgetxattr }) => lgetxattr(source, name, attribute, room));
    call(({ lsetxattr }) => lsetxattr(terminated(to), name, attribute, BigInt(size), 0));
  }
}

export function cloneContents(fromFd: number, toFd: number): void {
  call(({ ioctl }) => ioctl(toFd, FICLONE, fromFd));
}

/** A device, pipe or socket. */
export function makeSpecialFile({ mode, rdev }: BigIntStats, at: Buffer): void {
  call(({ syscall }) => syscall(SYS_MKNODAT, BigInt(AT_FDCWD), terminated(at), mode, rdev));
}

export function syncFileSystemOf(fd: number): void {
  call(({ syncfs }) => syncfs(fd));
}
