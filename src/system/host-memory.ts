/** The memory that this process and its children can use. */
import { totalmem } from 'node:os';

/** The host's memory, or the limit of the process's cgroup if that is lower. */
export function usableMemoryBytes(): number {
  return Math.min(totalmem(), process.constrainedMemory() || Infinity);
}
