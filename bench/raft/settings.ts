/** Types and helpers shared by the parts of the benchmark. */
import type { RaftMember } from '../../src/raft/types.ts';
import type { ServerCredentials } from '../../src/rpc/types.ts';

/** Settings of a swarmd member process. */
export interface MemberSettings {
  readonly self: RaftMember;
  readonly directory: string;
  readonly port: number;
  readonly bootstrap: boolean;
  readonly tickMs: number;
  readonly electionTicks: number;
  readonly credentials: ServerCredentials;
}

/** Timing of leader failure detection. */
export interface Timing {
  readonly name: string;
  readonly tickMs: number;
  readonly electionTicks: number;
}

/** A client that puts load on a cluster of either system. */
export interface Target {
  /** Writes one value of 256 bytes under a key; resolves once it is committed, rejects otherwise. */
  put(key: string): Promise<void>;
  /** Reads a key linearizably. */
  get(key: string): Promise<void>;
  close(): Promise<void>;
}

/** A running cluster of three members, 0 to 2. */
export interface Group {
  /** Waits for a leader and for all members to be present, and returns the leader. */
  leader(): Promise<number>;
  /** A client over `connections` to one member. */
  target(member: number, connections: number): Promise<Target>;
  kill(member: number, signal: 'SIGKILL' | 'SIGTERM'): Promise<void>;
  /** Starts a member that was killed. */
  start(member: number): Promise<void>;
  /** Starts a member that was killed as a new one: with an empty directory, in place of the old one. */
  replace(member: number): Promise<void>;
  /** Whether a member has caught up with the cluster. */
  hasAll(member: number): Promise<boolean>;
  /** The processes of the members that run. */
  pids(): readonly number[];
  stop(): Promise<void>;
}

export const VALUE_BYTES = 256;

/** The default of both systems. */
export const defaultTiming: Timing = { name: '100 ms/1 s', tickMs: 100, electionTicks: 10 };

/** The key of the `n`th request. */
export const key = (n: number): string => `key-${n % 10_000}`;

/** Waits until `condition` holds, two minutes at most; polls every `everyMs`. */
export async function until(what: string, condition: () => Promise<boolean>, everyMs = 10): Promise<void> {
  const deadline = performance.now() + 120_000;
  while (!(await condition().catch(() => false))) {
    if (performance.now() > deadline) throw new Error(`not in two minutes: ${what}`);
    await new Promise((resolve) => setTimeout(resolve, everyMs));
  }
}
