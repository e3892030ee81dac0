/** What `npm run bench -- regress` asks of each benchmark that it runs. */
import type { Release } from '../../test/support/release.ts';

/** A version of swarmd. */
export interface Subject {
  readonly name: string;
  /** Its source tree, with its dependencies. */
  readonly tree: string;
  readonly executable: string;
}

/** A cost, so less is better. */
export interface Figure {
  readonly name: string;
  readonly unit: string;
  readonly value: number;
}

export interface Suite {
  /** The first release that it can measure. */
  readonly since: Release;
  /** What this machine lacks to run it. */
  missing(): readonly string[];
  /** Measures once, and leaves no process or file behind. Every subject gives the same figures. */
  measure(subject: Subject): Promise<readonly Figure[]>;
}
