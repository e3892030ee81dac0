/** The settings of canaries: new tasks that run beside the old ones until their update is promoted. */

export interface CanaryConfig {
  /** A service never has more canaries than replicas. */
  readonly replicas: number | 'all';
  /** The percentage of routed requests that canaries get; they then get no other traffic. Absent: they count like any task. */
  readonly weight?: number;
  /** Absent: only users promote. */
  readonly analysis?: CanaryAnalysis;
}

/** When the managers promote or roll back by themselves. */
export interface CanaryAnalysis {
  /** How long the canaries must do well. */
  readonly periodMs: number;
  /** The requests that the canaries must have answered. */
  readonly requestsMin: number;
  /** The percentage points by which the canaries' share of errors may exceed the old tasks'. */
  readonly errorMarginPercent: number;
  /** How many times slower than the old tasks the canaries may be, at the 95th percentile. */
  readonly latencyRatioMax: number;
}

export const defaultCanaryAnalysis: CanaryAnalysis = {
  periodMs: 300_000,
  requestsMin: 100,
  errorMarginPercent: 1,
  latencyRatioMax: 2,
};
