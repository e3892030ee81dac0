/** Every cause for which the managers stop a task, and the protections that apply to it (ADR 89). */
import type { HandoverCause } from '../../../model/slots/slot-state.ts';

export interface Rule {
  /**
   * What goes together. `followers`: the task's sharers and its gang are replaced after it, for causes of their own.
   * `group`: its providers leave too, so all of them stop or none does.
   */
  readonly together: 'followers' | 'group';
  /** Whether the disruption budgets of what goes together must allow the stop. */
  readonly isBudgeted: boolean;
  /**
   * Whether the successor may start beside the old task, unless the slot is exclusive. `if-asked`: where the planner
   * follows the service's update order. `if-harmless`: also where no volume gets a writer that it does not expect.
   */
  readonly overlap: 'never' | 'if-asked' | 'if-harmless';
  /** The restart policy's say. `condition`: only `none` forbids a successor. `attempt`: it also counts as a restart. */
  readonly policy: 'ignored' | 'condition' | 'attempt';
  /** What the successor waits for, besides the old task and claims. `inherited`: the rest of the old task's own delay. */
  readonly delay: 'none' | 'restart' | 'inherited';
  /** Whether an update that was waiting for the old task to come up waits for the successor instead. */
  readonly keepsUpdate: boolean;
}

const PLAIN: Rule = {
  together: 'followers',
  isBudgeted: false,
  overlap: 'never',
  policy: 'ignored',
  delay: 'none',
  keepsUpdate: false,
};

export const rules = {
  /** It failed or exited. */
  ended: { ...PLAIN, policy: 'attempt', delay: 'restart' },
  /** Its node is down or was removed, or its fence stopped it. */
  'node-lost': { ...PLAIN, policy: 'condition' },
  drain: { ...PLAIN, together: 'group', isBudgeted: true, overlap: 'if-harmless', policy: 'condition' },
  /** Its node no longer suits it: labels, taints, runtimes or resources changed. */
  eviction: { ...PLAIN, policy: 'condition', keepsUpdate: true },
  preemption: { ...PLAIN, together: 'group', isBudgeted: true, keepsUpdate: true },
  rebalance: { ...PLAIN, isBudgeted: true, overlap: 'if-harmless' },
  /** Its volume is moved, restored or captured. The planner asks for all the volume's users at once. */
  volume: { ...PLAIN, isBudgeted: true, delay: 'inherited', keepsUpdate: true },
  /** Its whole stack is restored, which no budget could allow. */
  'stack-restore': { ...PLAIN, delay: 'inherited', keepsUpdate: true },
  /** An update, a rollback or a promotion. They have limits of their own instead of budgets. */
  update: { ...PLAIN, overlap: 'if-asked' },
  /** The task that it shares with was replaced, or their group has to move. */
  sharing: { ...PLAIN, delay: 'inherited', keepsUpdate: true },
  /** It waits for an address that a failed node cannot free. */
  address: { ...PLAIN, delay: 'inherited', keepsUpdate: true },
  /** It fits on no node, and another service's task waits for its claim. */
  claim: { ...PLAIN, delay: 'inherited', keepsUpdate: true },
  /** It waits for a secret, config or network that was removed. */
  reference: { ...PLAIN, delay: 'inherited' },
  /** It was about to start in the state from which the cluster was recovered. */
  recovery: { ...PLAIN, keepsUpdate: true },
  /** It has run for longer than its service allows. */
  deadline: { ...PLAIN, policy: 'attempt' },
  /** A user removed it. */
  request: { ...PLAIN, keepsUpdate: true },
  /** Another task of its gang needs a successor. */
  gang: PLAIN,
  /** It is not needed any more: a slot's second task, a canary that lost, an earlier run, a framework's kill. */
  surplus: PLAIN,
  /** Its slot or its service goes, and its record with them. */
  removal: PLAIN,
} as const satisfies Record<string, Rule>;

export type StopCause = keyof typeof rules;

/** How a handover ends (orchestrator/handover.ts). */
export type HandoverRule = {
  /** Why the old task stops. Null if the planner stops it, with the other tasks of its node. */
  readonly stopCause: StopCause | null;
} & (
  | {
      readonly takesOver: 'once-up';
      /** The outcome if the next task fails, finds no node or is not up by the start deadline. */
      readonly ifStuck: 'completed' | 'withdrawn';
    }
  | { readonly takesOver: 'once-prepared-elsewhere' | 'by-update-order' }
);

export const handoverRules: Readonly<Record<HandoverCause, HandoverRule>> = {
  /** The node has to become empty, with or without a successor. */
  drain: { takesOver: 'once-up', ifStuck: 'completed', stopCause: 'drain' },
  /** A better spread is never worth a task that serves. */
  rebalance: { takesOver: 'once-up', ifStuck: 'withdrawn', stopCause: 'rebalance' },
  /** The old task may serve for as long as no other could. */
  'engine-lost': { takesOver: 'once-prepared-elsewhere', stopCause: null },
  /** The update's failure action deals with a task that is stuck. */
  update: { takesOver: 'by-update-order', stopCause: 'update' },
};
