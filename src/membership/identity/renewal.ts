/**
 * Renews the node's certificate before it expires, from any reachable manager. If it is too late for that, asks to be
 * readmitted until an admin allows it.
 * Invariants: the private key stays the same; a certificate is used only once it is on disk; a failed renewal is logged
 * and retried.
 */
import { type Clock, sleep, type Timer } from '../../base/clock.ts';
import { errorMessage, hasCode, SwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { Random } from '../../base/random.ts';
import { earliestMs, latestMs, timesOf } from '../../base/steady-time.ts';
import { RETURN_METHOD, type ReturnResponse } from '../../model/session/readmission.ts';
import { backdateMs, nodeCertificateLifetimeMs } from '../../pki/certificate-authority.ts';
import { rootDigest } from '../../pki/join-token.ts';
import {
  type CertificateRefusal,
  describeCertificateRefusal,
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
  /** For a node whose certificate the managers reject. */
  connectWithoutCertificate(address: string, signal: AbortSignal): Promise<RpcConnection>;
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
/** The same while the certificate is not valid. */
const RETURN_RETRY_MS = 5_000;
/** Longest pause after a renewal that is due again at once, because one of the two clocks is wrong. */
const PAUSE_MAX_MS = 3_600_000;
const LIFETIME_MAX_MS = nodeCertificateLifetimeMs + backdateMs;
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
  #validity = { notBeforeMs: 0, notAfterMs: 0 };
  /** The last failure that was logged while the certificate was not valid. */
  #logged = '';

  constructor(dependencies: RenewalDependencies) {
    this.#dependencies = dependencies;
  }

  start(): void {
    this.#read();
    this.#arm(0);
  }

  #read(): void {
    const certificate = parseNodeCertificate(this.#dependencies.current().certificatePem);
    if (!certificate.ok)
      throw new SwarmdError('CORRUPT', 'the node certificate on disk cannot be read; join again');
    this.#dueMs = renewalTimeMs(certificate.value, this.#dependencies.random, LIFETIME_MAX_MS);
    this.#validity = certificate.value;
  }

  #onRenewed(): void {
    this.#logged = '';
    this.#read();
    const times = timesOf(this.#dependencies.clock);
    const { notAfterMs } = this.#validity;
    const leftMs = notAfterMs - (latestMs(times) <= notAfterMs ? latestMs(times) : earliestMs(times));
    this.#arm(this.#dueInMs() > 0 ? 0 : Math.min(PAUSE_MAX_MS, Math.max(RETRY_MS, leftMs / 2)));
  }

  /** A certificate that begins or ends too far ahead was signed under a wrong clock, and is due at once. */
  #dueInMs(): number {
    const times = timesOf(this.#dependencies.clock);
    const isAhead = this.#validity.notAfterMs > times.nowMs + LIFETIME_MAX_MS;
    return isAhead || this.#isOutOfDate() ? 0 : this.#dueMs - latestMs(times);
  }

  #isOutOfDate(): boolean {
    const nowMs = this.#dependencies.clock.nowMs();
    return nowMs < this.#validity.notBeforeMs || nowMs > this.#validity.notAfterMs;
  }

  async stop(): Promise<void> {
    this.#abort.abort(new SwarmdError('CANCELLED', 'the node is stopping'));
    this.#timer?.cancel();
    await this.#running;
  }

  #arm(atLeastMs: number): void {
    if (this.#abort.signal.aborted) return;
    const { clock } = this.#dependencies;
    const waitMs = Math.max(atLeastMs, Math.min(CHECK_INTERVAL_MS, this.#dueInMs()));
    this.#timer?.cancel();
    this.#timer = clock.setTimer(waitMs, () => {
      this.#running = this.#check();
    });
  }

  async #check(): Promise<void> {
    const { log } = this.#dependencies;
    if (this.#dueInMs() > 0) {
      this.#arm(0);
      return;
    }
    try {
      await this.#renew().catch(async (error: unknown) => {
        if (!hasCode(error, 'UNAUTHENTICATED') && !this.#isOutOfDate()) throw error;
        await this.#return();
      });
      log.info('node certificate renewed');
      this.#onRenewed();
    } catch (error) {
      if (this.#abort.signal.aborted) return;
      const message = errorMessage(error);
      if (message !== this.#logged) log.warn('failed to renew node certificate', { error: message });
      const isWaiting = this.#isOutOfDate() && !hasCode(error, 'PERMISSION_DENIED');
      this.#logged = this.#isOutOfDate() ? message : '';
      this.#arm(isWaiting ? RETURN_RETRY_MS : RETRY_MS);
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
        this.#onRenewed();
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
      const renewed = verifyNodeCertificate(certificatePem, credentials.rootPem, timesOf(clock));
      if (!renewed.ok) throw invalidCertificate(address, renewed.reason);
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

  /** Asks for a new certificate with the old one and its key as proof. The roots may have changed meanwhile. */
  async #return(): Promise<void> {
    const { managers, connectWithoutCertificate, current, replace, clock } = this.#dependencies;
    const { signal } = this.#abort;
    const { certificatePem: old, keyPem } = current();
    const params = { certificatePem: old, csrPem: await createSigningRequest(keyPem) };
    const request = async (connection: RpcConnection, address: string): Promise<Credentials> => {
      const options = { signal, timeoutMs: REQUEST_TIMEOUT_MS };
      const { certificatePem, rootPem } = (await connection.call(
        RETURN_METHOD,
        params,
        options,
      )) as ReturnResponse;
      const renewed = verifyNodeCertificate(certificatePem, rootPem, timesOf(clock));
      if (!renewed.ok) throw invalidCertificate(address, renewed.reason);
      return { keyPem, certificatePem, rootPem };
    };
    await replace(await useFirstReachable(managers(), connectWithoutCertificate, signal, request));
  }
}

function invalidCertificate(address: string, refusal: CertificateRefusal): SwarmdError {
  return new SwarmdError(
    'CORRUPT',
    `${address} returned an invalid certificate: ${describeCertificateRefusal(refusal)}`,
  );
}
