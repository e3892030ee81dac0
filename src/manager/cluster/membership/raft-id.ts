/** Raft member ids. */
import { randomBelow, type Random } from '../../../base/random.ts';

/** A random member id in 1 .. 2^47. Ids are never reused. */
export function newRaftId(random: Random): number {
  return randomBelow(random, 0x8000) * 0x1_0000_0000 + random.uint32() + 1;
}
