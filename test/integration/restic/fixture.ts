/** A volume with every kind of file, and a restic to try on it. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { openSync } from 'node:fs';
import { join } from 'node:path';
import { mock } from 'node:test';
import { systemClock } from '../../../src/base/clock.ts';
import { loadLibc } from '../../../src/system/libc.ts';
import { Restic } from '../../../src/worker/volumes/restic/restic.ts';
import type { RemoteRepository } from '../../../src/model/volumes/steps.ts';
import type { LocalRepository } from '../../../src/worker/volumes/restic/repository.ts';

export const plain = { signal: new AbortController().signal };
export const creating = { ...plain, mayCreate: true };

export function sh(cwd: string, script: string): string {
  return execFileSync('sh', ['-ec', script], { cwd, encoding: 'latin1' }).trim();
}

const [UNSHARE, SETNS] = process.arch === 'arm64' ? [97n, 268n] : [272n, 308n];
const CLONE_NEWNS = 0x2_0000;

function syscall(number: bigint, argument: number): void {
  assert.equal(loadLibc()?.functions.syscall(number, BigInt(argument), 0n, 0n, 0n, 0n, 0n), 0n);
}

/** Moves this thread, and the programs that it starts, to a network namespace. Returns the way back. */
export function enterNetwork(path: string): () => void {
  const original = openSync('/proc/thread-self/ns/net', 'r');
  syscall(SETNS, openSync(path, 'r'));
  return () => syscall(SETNS, original);
}

/** Later mounts are seen only by this thread and the programs that it starts. */
export function unshareMounts(): void {
  syscall(UNSHARE, CLONE_NEWNS);
  sh('/', 'mount --make-rslave /');
}

export function resticIn(directory: string): Restic {
  return new Restic({ directory: join(directory, 'restic'), dockerHost: null, clock: systemClock() });
}

/** Copies a snapshot, with restic's own listing as the judge of its id, which the first copy must not need. */
export async function checkCopy(
  directory: string,
  from: LocalRepository,
  to: RemoteRepository,
  snapshot: string,
): Promise<string> {
  const restic = resticIn(directory);
  const listings = mock.method(restic, 'snapshots').mock;
  const id = await restic.copy(from, to, snapshot, creating);
  assert.equal(listings.callCount(), 0);
  assert.equal(await restic.copy(from, to, snapshot, plain), id);
  assert.equal(listings.callCount(), 1);
  return id;
}

export function makeVolume(parent: string, name: string): string {
  sh(
    parent,
    `mkdir "${name}"; cd "${name}"; mkdir empty sub
    head -c 3000000 /dev/urandom >random; echo one >sub/text; echo odd >"$(printf 'a\\377\\nb')"
    truncate -s 32M holes; echo end >>holes
    head -c 4000000 /dev/urandom >hard; ln hard sub/hard; echo twin >twin; ln twin sub/twin
    ln -s ../outside link; mkfifo fifo; mknod null c 1 3
    chown -h 70:71 . sub/text link; chmod 2750 .; chmod 4711 random; chmod 1777 empty
    python3 -c "import os
os.setxattr('.', 'user.top', b'a')
os.setxattr('sub/text', 'trusted.note', b'b')
os.setxattr('random', 'security.capability', bytes.fromhex('0100000200040000' + '00' * 12))"`,
  );
  return join(parent, name);
}

export function contentsOf(directory: string): string[] {
  const script = `find . -printf '%p %y %U:%G %m %n %T@ %l\\n'; find . -type f -exec sha256sum {} +
    find . ! -type l -exec python3 -c "import os, sys
for p in sys.argv[1:]: print(ascii(p), sorted((a, os.getxattr(p, a)) for a in os.listxattr(p)))" {} +`;
  return sh(directory, script).split('\n').sort();
}
