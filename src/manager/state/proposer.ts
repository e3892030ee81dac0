/** Proposes batches to the Raft log. Every call ends with exactly one outcome. */
import { assertNever } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import { BASE_FEATURE_LEVEL } from '../../base/feature-level.ts';
import type { ProposeOutcome, RefusalReason } from '../../raft/types.ts';
import {
  type Action,
  type ApplyResult,
  batchBytesMax,
  type ProposeResult,
  type Proposer,
} from './actions.ts';
import { encodeBatch } from './codec.ts';
import { proposalRefusal } from './feature-levels.ts';
import type { StoreStateMachine } from './state-machine.ts';

/** The part of the Raft node that a proposer needs. */
export interface LogWriter {
  propose(data: Uint8Array, signal: AbortSignal): Promise<ProposeOutcome>;
}

/**
 * A {@link Proposer} that stamps batches with the leader's clock. `onOutcome` gets each outcome and latency, and `level`
 * gives the cluster's feature level.
 */
export function logProposer(
  log: LogWriter,
  clock: Clock,
  onOutcome: (kind: ProposeOutcome['kind'], tookMs: number) => void = () => {},
  level: () => number = () => BASE_FEATURE_LEVEL,
): Proposer {
  return {
    async propose(actions: readonly Action[], signal: AbortSignal, once?: string): Promise<ProposeResult> {
      const batch = { at: clock.nowMs(), actions };
      const data = encodeBatch(once === undefined ? batch : { ...batch, once }, level());
      if (data.length > batchBytesMax(actions)) return { kind: 'too-large', bytes: data.length };
      const beganMs = clock.monotonicMs();
      const outcome = await log.propose(data, signal);
      onOutcome(outcome.kind, clock.monotonicMs() - beganMs);
      switch (outcome.kind) {
        case 'committed': {
          const result = outcome.result as ApplyResult;
          if (!result.ok) return { kind: 'refused', refusal: result.refusal };
          const { index, before } = result;
          return before === undefined ? { kind: 'applied', index } : { kind: 'applied', index, before };
        }
        case 'refused':
          return refusedProposal(outcome.reason, data.length);
        case 'unknown':
          return { kind: 'unknown', reason: outcome.reason };
        default:
          return assertNever(outcome);
      }
    },
  };
}

/** Rejects what the cluster's feature level does not allow. The level never falls, so a check here suffices. */
export function levelChecked(
  proposer: Proposer,
  { store, features }: Pick<StoreStateMachine, 'store' | 'features'>,
): Proposer {
  return {
    propose(actions, signal, once) {
      const refusal = proposalRefusal(store, actions, features);
      if (refusal === null) return proposer.propose(actions, signal, once);
      return Promise.resolve({ kind: 'refused', refusal });
    },
  };
}

function refusedProposal(reason: RefusalReason, bytes: number): ProposeResult {
  switch (reason) {
    case 'not-leader':
    case 'stopping':
      return { kind: 'not-leader' };
    case 'too-large':
      return { kind: 'too-large', bytes };
    case 'busy':
      return { kind: 'unavailable', reason: 'too many changes are pending; try again later' };
    default:
      return assertNever(reason);
  }
}
