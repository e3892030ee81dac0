/**
 * Visits a directory tree that tasks may be changing. It blocks, so only the thread uses it.
 * Invariants: it follows no link, also none that replaces a directory meanwhile, because every file is reached
 * through the descriptor of its directory; it enters no other file system; files that vanish are skipped.
 */
import { type BigIntStats, closeSync, constants, lstatSync, openSync, readdirSync } from 'node:fs';
import { systemErrorCode } from '../../../base/errors.ts';

export interface Entry {
  /** For system calls, until the walk goes on. */
  readonly at: Buffer;
  /** Below the root. Names need not be UTF-8, so each character is one byte. */
  readonly names: readonly string[];
  readonly stats: BigIntStats;
}

interface WalkOptions {
  readonly depthMax?: number;
  /** Skips what cannot be read. */
  readonly isLenient?: boolean;
  /** Called for a directory after its contents. */
  onLeave?(directory: Entry): void;
}

/** In the order of the names, a directory before its contents. The root may be a file, or missing. */
export type Tree = (options?: WalkOptions) => Generator<Entry, void>;

/** Whether a file was removed or replaced between two looks at it. */
export function isGone(error: unknown): boolean {
  return ['ENOENT', 'ENOTDIR', 'ELOOP'].includes(systemErrorCode(error) ?? '');
}

export function opened(at: Buffer | string, flags: number): Disposable & { readonly fd: number } {
  const fd = openSync(at, flags | constants.O_NOFOLLOW | constants.O_NONBLOCK, 0o600);
  return { fd, [Symbol.dispose]: () => closeSync(fd) };
}

export function pathOf(names: readonly string[]): Buffer {
  return Buffer.from(names.join('/'), 'latin1');
}

/** `onStep` is called before each file, and may throw to end the walk. */
export function treeAt(root: string, onStep: (names: readonly string[]) => void): Tree {
  return ({ depthMax = Infinity, isLenient = false, onLeave } = {}) => {
    const unlessGone = <T>(read: () => T): T | undefined => {
      try {
        return read();
      } catch (error) {
        if (isLenient || isGone(error)) return undefined;
        throw error;
      }
    };
    function* visit(at: Buffer, names: readonly string[], device?: bigint): Generator<Entry, void> {
      onStep(names);
      const stats = unlessGone(() => lstatSync(at, { bigint: true }));
      if (stats === undefined) return;
      yield { at, names, stats };
      if (!stats.isDirectory()) return;
      if (names.length < depthMax && stats.dev === (device ?? stats.dev)) {
        using directory = unlessGone(() => opened(at, constants.O_DIRECTORY));
        if (directory === undefined) return;
        const base = `/proc/self/fd/${directory.fd}`;
        for (const name of unlessGone(() => readdirSync(base, 'latin1').sort()) ?? [])
          yield* visit(pathOf([base, name]), [...names, name], stats.dev);
      }
      onStep(names);
      onLeave?.({ at, names, stats });
    }
    return visit(Buffer.from(root), []);
  };
}
