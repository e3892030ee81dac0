/**
 * The feature levels that this program supports. A level is a set of object kinds and actions that every manager of a
 * cluster can apply; `manager/state/feature-levels.ts` says what each level contains. See docs/operating/upgrades.md.
 */

/** The level of swarmd 0.1.0, and of any node or cluster that does not state one. */
export const BASE_FEATURE_LEVEL: number = 1;

/** The level of everything that 0.3.0 adds to the replicated state. */
export const LEVEL_0_3: number = 8;

/** The highest level that this program can apply. Raise it by one in a release that adds to the replicated state. */
export const SUPPORTED_FEATURE_LEVEL: number = 8;

/** A level read from a peer; undefined unless it is a valid one. */
export function parseFeatureLevel(value: unknown): number | undefined {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= BASE_FEATURE_LEVEL
    ? value
    : undefined;
}
