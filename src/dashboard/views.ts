/**
 * The dashboard's actions.
 * Strings may contain anything that tasks and users wrote, and must be rendered as text only.
 */

/** An action on a service or a node. */
export type ActionKind =
  'scale' | 'restart' | 'rollback' | 'run' | 'drain' | 'activate' | 'promote' | 'remove';

export interface ActionRequest {
  readonly kind: ActionKind;
  /** The id of the service or node. */
  readonly id: string;
  /** `scale`: the number of tasks. */
  readonly count?: number;
  /** The service's spec version when the action was previewed. */
  readonly specVersion?: number;
  /** `run`: stop the run that is in progress. */
  readonly endsRun?: boolean;
}

/** The preview of an action. */
export interface Plan {
  readonly title: string;
  /** The label of the confirm button. */
  readonly confirm: string;
  readonly effects: readonly string[];
  /** The request to send unchanged to apply the action. */
  readonly action: ActionRequest;
}
