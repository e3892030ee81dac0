/**
 * Verifies credentials against this manager's replica, and ends open requests when theirs lapses.
 * Invariants:
 * 1. A credential is never called unknown before the replica has caught up, so a new one works at once.
 * 2. An open request outlives neither its credential nor this manager's contact with the quorum.
 * 3. A legacy certificate is exempt from 2, as in 0.1.0: without the quorum it is checked against this replica alone.
 * 4. An open `cluster.watch` needs no quorum either: a revocation reaches the replica before any later change does.
 */
import { timeLimit } from '../../base/abort.ts';
import type { Clock, Timer } from '../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import type { Caller } from '../../model/access/caller.ts';
import type { Credential } from '../../model/access/identity.ts';
import { unauthenticated } from '../../model/access/token.ts';
import type { StoreStateMachine } from '../state/state-machine.ts';
import { identify, lapseOf } from './identity-records.ts';

/** How often open requests are checked for expiry, and the quorum for contact. */
export const RECHECK_MS = 1_000;
/** The longest wait for the replica to catch up. It outlasts an election. */
export const CATCH_UP_MS = 6_000;

export interface IdentityVerifierDependencies {
  readonly clock: Clock;
  readonly stateMachine: Pick<StoreStateMachine, 'store' | 'subscribe'>;
  /** Resolves once the replica has every change that was acknowledged before the call. */
  catchUp(signal: AbortSignal): Promise<unknown>;
  /** Whether a call of this API method passes {@link IdentityVerifier.requireValid} after its own ReadIndex. */
  readonly rechecks: (method: string) => boolean;
}

interface Watch {
  readonly caller: Caller;
  readonly followsReplica: boolean;
  end(reason: SwarmdError): void;
}

export class IdentityVerifier {
  readonly rechecks: IdentityVerifierDependencies['rechecks'];
  readonly #dependencies: IdentityVerifierDependencies;
  readonly #watches = new Set<Watch>();
  #timer: Timer | null = null;
  #isConfirming = false;
  #stopped: SwarmdError | null = null;

  constructor(dependencies: IdentityVerifierDependencies) {
    this.#dependencies = dependencies;
    this.rechecks = dependencies.rechecks;
    dependencies.stateMachine.subscribe((changes) => {
      if (this.#watches.size > 0 && changes?.some(({ table }) => table === 'identity') !== false)
        this.#endLapsed();
    });
  }

  /**
   * Throws UNAUTHENTICATED, or NO_LEADER if the credential cannot be checked.
   * @param isRechecked the request is checked again after a ReadIndex of its own, so it needs none here.
   */
  async verify(credential: Credential, from: string, isRechecked: boolean): Promise<Caller> {
    const { store } = this.#dependencies.stateMachine;
    let caller = identify(store, credential, from);
    if (caller !== null) this.requireValid(caller);
    if (caller !== null && isRechecked) return caller;
    await this.#catchUp().catch((error: unknown) => {
      if (caller === null || this.#needsQuorum(caller)) throw error;
    });
    caller = identify(store, credential, from);
    if (caller === null) {
      throw unauthenticated(
        'unknown',
        `the cluster does not know this ${credential.kind}: it was revoked${credential.kind === 'token' ? ', has expired or was mistyped' : ' or has expired'}; ask an admin for a new one`,
      );
    }
    this.requireValid(caller);
    return caller;
  }

  /** Throws UNAUTHENTICATED if, by this replica, the caller's credential has been revoked or has expired. */
  requireValid(caller: Caller): void {
    const lapse = this.#lapseOf(caller);
    if (lapse !== null) throw lapse;
  }

  /**
   * Calls `end` once if the caller loses access. Throws if it already has. Returns the function that cancels.
   * @param followsReplica the request only reports the changes of this replica.
   */
  watch(caller: Caller, end: (reason: SwarmdError) => void, followsReplica = false): () => void {
    if (this.#stopped !== null) throw this.#stopped;
    this.requireValid(caller);
    const watch = { caller, end, followsReplica };
    this.#watches.add(watch);
    this.#schedule();
    return () => void this.#watches.delete(watch);
  }

  stop(): void {
    this.#stopped = new SwarmdError('UNAVAILABLE', 'this manager is stopping; try another one');
    this.#timer?.cancel();
    for (const watch of this.#watches) this.#end(watch, this.#stopped);
  }

  #needsQuorum({ serial }: Caller): boolean {
    const { store } = this.#dependencies.stateMachine;
    // A replica that is still empty knows of no revocation.
    return serial === undefined || store.count('cluster') === 0;
  }

  #lapseOf(caller: Caller): SwarmdError | null {
    const { stateMachine, clock } = this.#dependencies;
    return lapseOf(stateMachine.store, caller, clock.nowMs());
  }

  #end(watch: Watch, reason: SwarmdError): void {
    if (this.#watches.delete(watch)) watch.end(reason);
  }

  #endLapsed(): void {
    for (const watch of this.#watches) {
      const lapse = this.#lapseOf(watch.caller);
      if (lapse !== null) this.#end(watch, lapse);
    }
  }

  #schedule(): void {
    this.#timer ??= this.#dependencies.clock.setTimer(RECHECK_MS, () => {
      this.#timer = null;
      this.#endLapsed();
      if (this.#watches.size === 0) return;
      this.#schedule();
      if (!this.#isConfirming && this.#watches.values().some((one) => !one.followsReplica))
        void this.#confirm();
    });
  }

  /** A manager without the quorum would not learn of a revocation. */
  async #confirm(): Promise<void> {
    this.#isConfirming = true;
    try {
      await this.#catchUp();
    } catch (error) {
      for (const watch of this.#watches)
        if (!watch.followsReplica && this.#needsQuorum(watch.caller)) this.#end(watch, error as SwarmdError);
    } finally {
      this.#isConfirming = false;
    }
  }

  async #catchUp(): Promise<void> {
    const late = (): Error => new SwarmdError('TIMEOUT', 'the leader did not respond');
    using timeout = timeLimit(this.#dependencies.clock, CATCH_UP_MS, late);
    try {
      await this.#dependencies.catchUp(timeout.signal);
    } catch (cause) {
      throw new SwarmdError(
        'NO_LEADER',
        `this manager cannot check tokens and certificates without the quorum; use another manager, or its unix socket without a token (${errorMessage(timeout.signal.reason ?? cause)})`,
        { cause },
      );
    }
  }
}
