/** The limit on this process's file descriptors. Node raises the soft limit to the hard one when it starts. */
import { readFileSync } from 'node:fs';

/** Infinity if there is no limit, or no /proc to tell it. */
export function openFilesMax(): number {
  try {
    return Number(
      /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1] ?? Infinity,
    );
  } catch {
    return Infinity;
  }
}
