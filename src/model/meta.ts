/** The version and times that the store stamps on every replicated object. */
export interface Meta {
  /** Log index of the last change. 0 before the first commit. */
  readonly version: number;
  /** Wall-clock milliseconds. */
  readonly createdAt: number;
  readonly updatedAt: number;
}

export type Labels = Readonly<Record<string, string>>;
