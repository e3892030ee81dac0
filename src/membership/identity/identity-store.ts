/** A running member's identity, credentials and key lock, as they are on disk. */
import { type Credentials, type Identity, type StoredIdentity, writeIdentity } from './identity.ts';
import type { KeyLock } from './key-file.ts';
import { withReserve } from '../../system/disk-reserve.ts';

export class IdentityStore {
  readonly #dataDir: string;
  #current: StoredIdentity;
  #saving: Promise<void> = Promise.resolve();

  constructor(dataDir: string, initial: StoredIdentity) {
    this.#dataDir = dataDir;
    this.#current = initial;
  }

  get identity(): Identity {
    return this.#current.identity;
  }

  get credentials(): Credentials {
    return this.#current.credentials;
  }

  get lock(): KeyLock {
    return this.#current.lock;
  }

  /** Writes a change to the identity files, after earlier ones. It takes effect in memory only once it is durable. */
  save(change: Partial<StoredIdentity>): Promise<void> {
    const saved = this.#saving.then(async () => {
      const next = { ...this.#current, ...change };
      await withReserve(this.#dataDir, () =>
        writeIdentity(this.#dataDir, next.identity, next.credentials, next.lock),
      );
      this.#current = next;
    });
    this.#saving = saved.catch(() => {});
    return saved;
  }
}
