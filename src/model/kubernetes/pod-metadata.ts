/** The labels and annotations in which one pod of a workload differs from its template. */
import type { Labels } from '../meta.ts';

/** The labels that a workload adds to those of its template. */
export const CONTROLLER_LABEL =
  /^(?:pod-template-hash|controller-revision-hash|controller-uid|job-name|(?:statefulset|apps|batch)\.kubernetes\.io\/.*)$/;

/** Null removes a key. */
export type LabelChanges = Readonly<Record<string, string | null>>;

export interface PodMetadata {
  readonly labels: LabelChanges;
  readonly annotations: LabelChanges;
}

export function withChanges(labels: Labels, changes: LabelChanges | undefined): Labels {
  if (changes === undefined) return labels;
  return Object.fromEntries(
    Object.entries({ ...labels, ...changes }).filter(([, value]) => value !== null),
  ) as Labels;
}
