/** Runs the node's membership calls (reconfiguration.ts) within the driver's event loop. */
import { SwarmdError, toSwarmdError } from '../base/errors.ts';
import { Waiters } from './waiters.ts';
import type { RaftCore } from './core/node.ts';
import type { MemberTable } from './members.ts';
import type { FromDriver, MembershipCall } from './transport/thread-messages.ts';
import type { Proposals } from './proposals.ts';
import { addMember, type MembershipControl, removeMember, transferLeadership } from './reconfiguration.ts';

/** The parts of the driver that the calls use. */
export interface CallDependencies {
  readonly core: RaftCore;
  readonly members: MemberTable;
  readonly proposals: Proposals;
  isRunning(): boolean;
  /** Schedules an iteration. */
  wake(): void;
  /** Runs an action that may change the core. */
  guard(run: () => void): void;
  emit(message: FromDriver): void;
}

export class MembershipCalls {
  readonly control: MembershipControl;
  /** What the calls wait for. The driver polls them once per iteration. */
  readonly conditions = new Waiters();
  readonly #promotionLagEntries: number;
  readonly #driver: CallDependencies;
  /** Membership calls in progress, by id. */
  readonly #calls = new Map<number, AbortController>();

  constructor(promotionLagEntries: number, driver: CallDependencies) {
    const { core, members, proposals } = driver;
    const { state } = core;
    this.#promotionLagEntries = promotionLagEntries;
    this.#driver = driver;
    this.control = {
      adding: new Set(),
      state,
      members,
      assertRunning: () => {
        if (!driver.isRunning()) throw stopping();
      },
      until: (check, signal) => {
        const done = this.conditions.until(check, signal);
        driver.wake();
        return done;
      },
      refusal: (change) => core.configChangeRefusal(change),
      propose: (change) => {
        if (core.proposeConfigChange(change) === 'dropped') return null;
        const outcome = proposals.track(state.log.lastIndex(), state.term);
        driver.wake();
        return outcome;
      },
      transfer: (to: number) => driver.guard(() => core.transferLeadership(to)),
    };
  }

  /** Runs a call and emits its outcome. Never rejects. */
  async run(id: number, call: MembershipCall): Promise<void> {
    const controller = new AbortController();
    this.#calls.set(id, controller);
    const { signal } = controller;
    let error: Error | null = null;
    try {
      if (call.kind === 'add') await addMember(this.control, call.member, this.#promotionLagEntries, signal);
      else if (call.kind === 'remove') await removeMember(this.control, call.memberId, signal);
      else await transferLeadership(this.control, call.to, signal);
    } catch (caught) {
      error = caught instanceof Error ? caught : toSwarmdError(caught);
    }
    this.#calls.delete(id);
    this.#driver.emit({ kind: 'called', id, error });
  }

  cancel(id: number): void {
    this.#calls.get(id)?.abort(new SwarmdError('CANCELLED', 'the caller gave up'));
  }
}

export function stopping(): SwarmdError {
  return new SwarmdError('CANCELLED', 'the node is stopping');
}
