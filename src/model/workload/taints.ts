/** Taints keep tasks off a node, unless they tolerate them. */

/** `no-execute` also moves the tasks that run. */
export type TaintEffect = 'no-schedule' | 'prefer-no-schedule' | 'no-execute';

export interface Taint {
  readonly key: string;
  readonly value: string;
  readonly effect: TaintEffect;
}

/** An absent member matches every taint. */
export interface Toleration {
  readonly key?: string;
  readonly value?: string;
  readonly effect?: TaintEffect;
  /** While any node has a matching taint, the task runs only on such nodes. */
  readonly exclusive?: boolean;
}
