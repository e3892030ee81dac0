/** The parameter of the reads that can answer for a past time. */

export interface AtTime {
  /** Reads the state as it was at this time, in milliseconds since the epoch. */
  readonly at?: number;
}
