/** Applies a member's promotion or demotion: its certificate, its stored identity, and its manager. */
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { Autolock } from './autolock.ts';
import type { ChangeQueue } from './change-queue.ts';
import type { IdentityStore } from './identity-store.ts';
import { removeManagerData } from './identity.ts';
import { UNLOCKED } from './key-file.ts';
import type { CertificateRenewal } from './renewal.ts';

interface Dependencies {
  readonly dataDir: string;
  readonly stored: IdentityStore;
  readonly changes: ChangeQueue;
  readonly renewal: CertificateRenewal;
  readonly autolock: Autolock;
  readonly log: Logger;
  isStopping(): boolean;
  /** The addresses of the cluster's managers. */
  managers(): string[];
  startManager(): Promise<void>;
  stopManager(): Promise<void>;
}

export class RoleChanges {
  readonly #dependencies: Dependencies;

  constructor(dependencies: Dependencies) {
    this.#dependencies = dependencies;
  }

  /** Every new session repeats the role, which retries a failed change. */
  follow(role: 'manager' | 'worker', raftId: number): void {
    const { stored, changes, renewal, log, isStopping } = this.#dependencies;
    changes.add(
      async () => {
        if (isStopping() || role === stored.identity.role) return;
        log.info('the role of this node is changing', { to: role });
        await renewal.renewAs({ role });
        await (role === 'manager' ? this.#promote(raftId) : this.#demote());
        log.info('the role of this node changed', { to: role });
      },
      (error) => {
        if (isStopping()) return;
        log.error('the role of this node could not be changed; restart the daemon to try again', {
          to: role,
          error: errorMessage(error),
        });
      },
    );
  }

  async #promote(raftId: number): Promise<void> {
    const { dataDir, stored, startManager } = this.#dependencies;
    // A log left from an earlier time as a manager belongs to another Raft member.
    await removeManagerData(dataDir);
    await stored.save({ identity: { ...stored.identity, role: 'manager', raftId, raftStart: 'join' } });
    await startManager();
  }

  async #demote(): Promise<void> {
    const { dataDir, stored, autolock, managers, stopManager } = this.#dependencies;
    await stopManager();
    // Only managers are locked.
    autolock.reset();
    await stored.save({
      identity: { ...stored.identity, role: 'worker', raftId: 0, managers: managers() },
      lock: UNLOCKED,
    });
    await removeManagerData(dataDir);
  }
}
