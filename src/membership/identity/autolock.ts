/** Keeps a manager's key file and Raft log locked as the cluster's autolock setting says. */
import { randomBytes } from 'node:crypto';
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { Manager } from '../../manager/manager.ts';
import type { LogKeys } from '../../raft/storage/encryption.ts';
import { logKeysOf } from './key-file.ts';
import type { ChangeQueue } from './change-queue.ts';
import type { IdentityStore } from './identity-store.ts';

export const LOG_KEY_BYTES = 32;

export interface AutolockDependencies {
  readonly stored: IdentityStore;
  readonly changes: ChangeQueue;
  readonly log: Logger;
  isStopping(): boolean;
  /** Null on a worker. */
  manager(): Manager | null;
  setLogKeys(keys: LogKeys): void;
}

export class Autolock {
  readonly #member: AutolockDependencies;
  /** The last unlock key seen in the cluster's state. */
  #desiredUnlockKey: string | null;

  constructor(member: AutolockDependencies) {
    this.#member = member;
    this.#desiredUnlockKey = member.stored.lock.unlockKey;
  }

  /** Applies a change of the cluster's autolock setting or unlock key to the key file and the log. */
  follow(manager: Manager): void {
    const [cluster] = manager.stateMachine.store.all('cluster');
    if (cluster === undefined || (cluster.unlockKey ?? null) === this.#desiredUnlockKey) return;
    this.#desiredUnlockKey = cluster.unlockKey ?? null;
    // A starting manager replays old states, and those must not unlock its keys.
    void manager.untilCurrent().then((isCurrent) => {
      if (isCurrent) this.#setLock(manager);
    });
  }

  /** Forgets the cluster's unlock key, when the node is no longer a manager. */
  reset(): void {
    this.#desiredUnlockKey = null;
  }

  #setLock(manager: Manager): void {
    const { stored, changes, log } = this.#member;
    changes.add(
      async () => {
        const [cluster] = manager.stateMachine.store.all('cluster');
        const unlockKey = cluster?.unlockKey ?? null;
        if (
          this.#member.isStopping() ||
          this.#member.manager() !== manager ||
          unlockKey === stored.lock.unlockKey
        )
          return;
        const { logKeys } = stored.lock;
        // A key that was stored unencrypted on this disk protects nothing, so add a new one.
        const fresh = stored.lock.unlockKey === null ? [randomBytes(LOG_KEY_BYTES).toString('base64')] : [];
        await stored.save({ lock: { unlockKey, logKeys: [...fresh, ...logKeys] } });
        this.#member.setLogKeys(logKeysOf(stored.lock));
        log.info(unlockKey === null ? 'the keys are no longer locked' : 'the keys are locked');
      },
      (error) => {
        this.#desiredUnlockKey = stored.lock.unlockKey;
        log.error('failed to apply the autolock setting to the keys', { error: errorMessage(error) });
      },
    );
  }
}
