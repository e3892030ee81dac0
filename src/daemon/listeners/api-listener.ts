/**
 * An API over TCP with TLS: swarmd's own, or that of Kubernetes.
 *
 * Unless certificate files are configured, the cluster issues the certificate, which is renewed long before it expires.
 * A failed request is retried while the node keeps running. Clients of a root that the cluster no longer trusts are
 * disconnected at once, even if no new certificate is available.
 */
import { readFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { type Clock, sleep } from '../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { HttpServer, HttpServerOptions, TlsCredentials, TlsOptions } from '../../http/server.ts';
import { OWN_CALLER } from '../../model/access/caller.ts';
import type { ApiResult } from '../../model/api.ts';
import type { ApiAddress } from '../../membership/options.ts';
import { isWildcard } from '../../model/network/ip-address.ts';

/** How often a cluster-issued certificate is replaced. */
const RENEW_MS = 24 * 3_600_000;
const RETRY_MS = 5_000;

type TlsServer = Pick<HttpServer, 'port' | 'setCredentials' | 'close'>;

interface ApiListenerOptions {
  /** What the log calls it. */
  readonly subject: 'the API' | "Kubernetes' API";
  listen(tls: TlsOptions): Promise<TlsServer>;
  readonly address: ApiAddress;
  /** Address by which other nodes and clients know this node. */
  readonly advertised: string;
  readonly http: HttpServerOptions;
  readonly clock: Clock;
  readonly log: Logger;
}

export class ApiListener {
  readonly #options: ApiListenerOptions;
  readonly #stop = new AbortController();
  #server: TlsServer | null = null;
  #running: Promise<void> = Promise.resolve();
  /** The cluster's credentials in use; null before the first, and with certificates from files. */
  #issued: TlsCredentials | null = null;
  /** The roots that the cluster trusts, PEM; null until the leader has sent them. */
  #rootsPem: string | null = null;
  /** Ends the wait for the next renewal. */
  #renewNow = new AbortController();

  constructor(options: ApiListenerOptions) {
    this.#options = options;
  }

  /** Listens now with the configured certificates, or as soon as the cluster has issued one. */
  async start(): Promise<void> {
    const { files } = this.#options.address;
    if (files === undefined) this.#running = this.#serveAsMember();
    else await this.#serve(await readCredentials(files));
  }

  /** Follows a rotation of the cluster's root. Certificates from files are not affected. */
  trust(rootsPem: string): void {
    this.#rootsPem = rootsPem;
    if (this.#issued === null || rootsPem.includes(this.#issued.caPem)) return;
    this.#issued = { ...this.#issued, caPem: rootsPem };
    this.#server?.setCredentials(this.#issued);
    this.#renewNow.abort();
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#running;
    await this.#server?.close();
  }

  async #serveAsMember(): Promise<void> {
    const { subject, clock, log } = this.#options;
    let hasWarned = false;
    while (!this.#stop.signal.aborted) {
      let waitMs = RENEW_MS;
      this.#renewNow = new AbortController();
      try {
        this.#issued = await this.#issue();
        await this.#serve(this.#issued);
        hasWarned = false;
      } catch (error) {
        if (!hasWarned && !this.#stop.signal.aborted)
          log.warn(`${subject} is not served on TCP yet`, { error: errorMessage(error) });
        hasWarned = true;
        waitMs = RETRY_MS;
      }
      await sleep(clock, waitMs, AbortSignal.any([this.#stop.signal, this.#renewNow.signal])).catch(() => {});
    }
  }

  async #issue(): Promise<TlsCredentials> {
    const { address, advertised, http } = this.#options;
    const known = ['localhost', '127.0.0.1', '::1', hostname(), advertised, address.host];
    const hosts = [...new Set(known)].filter((host) => !isWildcard(host));
    const issued = (await http.endpoint.call(
      'cluster.certificate',
      { name: hostname().slice(0, 64), hosts },
      this.#stop.signal,
      OWN_CALLER,
    )) as ApiResult<'cluster.certificate'>;
    const { certificatePem, privateKeyPem, rootCertificatePem } = issued;
    if (this.#rootsPem?.includes(rootCertificatePem) === false)
      throw new SwarmdError('UNAVAILABLE', 'the root certificate was rotated meanwhile');
    return { certificatePem, privateKeyPem, caPem: rootCertificatePem };
  }

  async #serve(credentials: TlsCredentials): Promise<void> {
    const { subject, address, log } = this.#options;
    if (this.#server !== null) {
      this.#server.setCredentials(credentials);
      return;
    }
    const { host, port } = address;
    this.#server = await this.#options.listen({
      host,
      port,
      credentials,
      hasOwnCa: address.files !== undefined,
    });
    // The root may have been rotated while the port was opened.
    if (this.#issued !== null && this.#issued !== credentials) this.#server.setCredentials(this.#issued);
    log.info(`${subject} is served on TCP`, { host, port: this.#server.port });
  }
}

async function readCredentials({ cert, key, ca }: NonNullable<ApiAddress['files']>): Promise<TlsCredentials> {
  try {
    const [certificatePem, privateKeyPem, caPem] = await Promise.all(
      [cert, key, ca].map((path) => readFile(path, 'utf8')),
    );
    return { certificatePem: certificatePem ?? '', privateKeyPem: privateKeyPem ?? '', caPem: caPem ?? '' };
  } catch (cause) {
    throw new SwarmdError('INVALID_ARGUMENT', `failed to read the API certificates: ${errorMessage(cause)}`, {
      cause,
    });
  }
}
