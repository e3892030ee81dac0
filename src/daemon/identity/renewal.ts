/**
 * Renews the node's certificate before it expires, from any reachable manager.
 * Invariants: the private key stays the same; a certificate is used only once it is on disk; a failed renewal is logged
 * and retried.
 */
import { type Clock, sleep, type Timer } from '../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { Random } from '../../base/random.ts';
import { rootDigest } from '../../pki/join-token.ts';
import {
  parseNodeCertificate,
  renewalTimeMs,
  signingRootOf,
  verifyNodeCertificate,
} from '../../pki/node-certificate.ts';
import { createSigningRequest } from '../../pki/signing-request.ts';
import { useFirstReachable } from '../../rpc/first-reachable.ts';
import type { RpcConnection } from '../../rpc/types.ts';
import type { Credentials } from './identity.ts';

export interface RenewalDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  current(): Credentials;
  /** Stores the new certificate and starts using it. */
  replace(credentials: Credentials): Promise<void>;
  /** The managers' addresses, as host:port. */
  managers(): readonly string[];
  connect(address: string, signal: AbortSignal): Promise<RpcConnection>;
}

/** Requirements for a new certificate. An absent field accepts anything. */
export interface DesiredCertificate {
  readonly role?: 'manager' | 'worker';
  /** Digest of the root that signs it. */
  readonly authority?: string;
}

/** Digest of the root that directly signed the node's certificate; null if it is trusted only by cross-signing. */
export function authorityOf(credentials: Pick<Credentials, 'rootPem' | 'certificatePem'>): string | null {
  const root = signingRootOf(credentials.certificatePem, credentials.rootPem);
  return root === null ? null : rootDigest(root);
}

/** Longest sleep between checks of the wall clock, because timers stop while the machine is suspended. */
const CHECK_INTERVAL_MS = 60_000;
/** Delay before retrying a failed renewal. */
const RETRY_MS = 60_000;
/** Timeout of `renewAs`, and the delay between its attempts. */
const RENEW_AS_MS = 10_000;
const RENEW_AS_RETRY_MS = 200;
/** Timeout of a request to one manager. */
const REQUEST_TIMEOUT_MS = 10_000;

/** Keeps one node's certificate fresh until stopped. */
export class CertificateRenewal {
  readonly #dependencies: RenewalDependencies;
  readonly #abort = new AbortController();
  #timer: Timer | null = null;
  #running: Promise<void> = Promise.resolve();
  /** When to renew, in wall-clock milliseconds. Chosen at random once per certificate. */
  #dueMs = Number.POSITIVE_INFINITY;

  constructor(dependencies: RenewalDependencies) {
    this.#dependencies = dependencies;
  }

  start(): void {
    const certificate = parseNodeCertificate(this.#dependencies.current().certificatePem);
    if (!certificate.ok)
      throw new SwarmdError('CORRUPT', 'the node certificate on disk cannot be read; join again');
    this.#dueMs = renewalTimeMs(certificate.value, this.#dependencies.random);
    this.#arm(0);
  }

  async stop(): Promise<void> {
    this.#abort.abort(new SwarmdError('CANCELLED', 'the node is stopping'));
    this.#timer?.cancel();
    await this.#running;
  }

  #arm(atLeastMs: number): void {
    if (this.#abort.signal.aborted) return;
    const { clock } = this.#dependencies;
    const waitMs = Math.max(atLeastMs, Math.min(CHECK_INTERVAL_MS, this.#dueMs - clock.nowMs()));
    this.#timer = clock.setTimer(waitMs, () => {
      this.#running = this.#check();
    });
  }

  async #check(): Promise<void> {
    const { clock, log } = this.#dependencies;
    if (clock.nowMs() < this.#dueMs) {
      this.#arm(0);
      return;
    }
    try {
      await this.#renew();
      log.info('node certificate renewed');
      this.start();
    } catch (error) {
      if (this.#abort.signal.aborted) return;
      log.warn('failed to renew node certificate', { error: errorMessage(error) });
      this.#arm(RETRY_MS);
    }
  }

  /**
   * Renews now, and retries until the certificate matches `desired`, since a manager may learn of a change slightly
   * later than the node. Rejects with the last error after ten seconds.
   */
  async renewAs(desired: DesiredCertificate): Promise<void> {
    const { clock } = this.#dependencies;
    const until = clock.monotonicMs() + RENEW_AS_MS;
    for (;;) {
      let failure: unknown;
      try {
        await this.#renew(desired);
        this.#timer?.cancel();
        this.start();
        return;
      } catch (error) {
        failure = error;
      }
      if (this.#abort.signal.aborted || clock.monotonicMs() > until) throw failure;
      await sleep(clock, RENEW_AS_RETRY_MS, this.#abort.signal);
    }
  }

  async #renew(desired: DesiredCertificate = {}): Promise<void> {
    const { managers, connect, current, replace, clock } = this.#dependencies;
    const credentials = current();
    const csrPem = await createSigningRequest(credentials.keyPem);
    const request = async (connection: RpcConnection, address: string): Promise<string> => {
      const options = { signal: this.#abort.signal, timeoutMs: REQUEST_TIMEOUT_MS };
      const certificatePem = String(await connection.call('node.renew', { csrPem }, options));
      const renewed = verifyNodeCertificate(certificatePem, credentials.rootPem, clock.nowMs());
      if (!renewed.ok) throw new SwarmdError('CORRUPT', `${address} returned an invalid certificate`);
      const { role, authority } = desired;
      if (role !== undefined && renewed.value.role !== role) {
        throw new SwarmdError('UNAVAILABLE', `${address} does not know yet that this node is a ${role}`);
      }
      if (authority !== undefined && authorityOf({ ...credentials, certificatePem }) !== authority) {
        throw new SwarmdError('UNAVAILABLE', `${address} does not sign with the new root yet`);
      }
      return certificatePem;
    };
    const certificatePem = await useFirstReachable(managers(), connect, this.#abort.signal, request);
    await replace({ ...credentials, certificatePem });
  }
}
