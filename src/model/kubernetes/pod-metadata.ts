/** The labels and annotations in which one pod of a workload differs from its template. */
import type { LabelChanges } from '../meta.ts';

/** The labels that a workload adds to those of its template. */
export const CONTROLLER_LABEL =
  /^(?:pod-template-hash|controller-revision-hash|controller-uid|job-name|(?:statefulset|apps|batch)\.kubernetes\.io\/.*)$/;

export interface PodMetadata {
  readonly labels: LabelChanges;
  readonly annotations: LabelChanges;
}
