/** Follows a rotation of the cluster's root: stores the trusted roots and renews the node's certificate. */
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { Credentials } from './identity.ts';
import { authorityOf, type CertificateRenewal } from './renewal.ts';
import type { ChangeQueue } from './change-queue.ts';
import type { IdentityStore } from './identity-store.ts';

export interface RootTrustDependencies {
  readonly stored: IdentityStore;
  readonly changes: ChangeQueue;
  readonly log: Logger;
  isStopping(): boolean;
  readonly renewal: CertificateRenewal;
  /** Stores the credentials and puts them to use. */
  replace(credentials: Credentials): Promise<void>;
}

export class RootTrust {
  readonly #member: RootTrustDependencies;
  #authority: { readonly of: Credentials; readonly digest: string | null } | null = null;
  /** Digest of the signing root that the leader last announced. */
  #trusted = '';

  constructor(member: RootTrustDependencies) {
    this.#member = member;
  }

  certificateAuthority(): string | null {
    const { credentials } = this.#member.stored;
    // Cached, because parsing certificates costs more than the rest of the description, which is built every second.
    if (this.#authority?.of !== credentials) {
      this.#authority = { of: credentials, digest: authorityOf(credentials) };
    }
    return this.#authority.digest;
  }

  /** Stores the cluster's trusted roots, and renews the certificate until it comes from the current signing root. */
  follow(rootsPem: string, authority: string): void {
    const { stored, changes, log } = this.#member;
    this.#trusted = authority;
    changes.add(
      async () => {
        if (this.#member.isStopping()) return;
        if (rootsPem !== stored.credentials.rootPem) {
          await this.#member.replace({ ...stored.credentials, rootPem: rootsPem });
        }
        await this.#renewFrom(authority);
      },
      (error) => {
        log.warn('the new root certificate could not be stored; the next session tries again', {
          error: errorMessage(error),
        });
      },
    );
  }

  async #renewFrom(authority: string): Promise<void> {
    const { renewal, log } = this.#member;
    while (this.#trusted === authority && this.certificateAuthority() !== authority) {
      try {
        await renewal.renewAs({ authority });
        log.info('the certificate of this node comes from the new root');
      } catch (error) {
        if (this.#member.isStopping()) return;
        log.warn('no certificate of the new root yet', { error: errorMessage(error) });
      }
    }
  }
}
