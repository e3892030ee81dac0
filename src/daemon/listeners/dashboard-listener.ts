/**
 * Serves the dashboard while the node is an unlocked manager (ADR 77).
 *
 * One loop follows the node's role and the certificate, whether that comes from files or from the cluster. New settings
 * must work at once, so that a mistake is noticed; those that worked before never keep the daemon from starting. A
 * certificate stays in use until its successor works.
 */
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { createSecureContext } from 'node:tls';
import { type Clock, sleep } from '../../base/clock.ts';
import { errorMessage, SwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { HttpServer, type HttpServerOptions, type ServerCertificate } from '../../http/server.ts';
import type { WebSite } from '../../http/web/front.ts';
import { OWN_CALLER } from '../../model/access/caller.ts';
import type { ApiResult, DashboardView } from '../../model/api.ts';
import { formatAddress } from '../../rpc/address.ts';
import { listenError } from './listen-error.ts';
import type { DashboardAddress } from '../../membership/options.ts';
import { isWildcard } from '../../model/network/ip-address.ts';

const CHECK_MS = 2_000;
/** How often a cluster-issued certificate is replaced. */
const RENEW_MS = 24 * 3_600_000;
const NOT_A_MANAGER = 'only a manager that is not locked serves it';

interface DashboardListenerOptions {
  readonly address: DashboardAddress;
  /** The node's advertised host while it is a manager; otherwise null. */
  readonly managerHost: () => string | null;
  readonly content: Pick<WebSite, 'files' | 'hooks'>;
  readonly http: HttpServerOptions;
  readonly clock: Clock;
  readonly log: Logger;
}

interface Issued extends ServerCertificate {
  readonly rootCertificatePem: string;
  readonly atMs: number;
}

export class DashboardListener {
  readonly #options: DashboardListenerOptions;
  readonly #stop = new AbortController();
  #running: Promise<void> = Promise.resolve();
  #serving: { readonly server: HttpServer; readonly advertised: string } | null = null;
  #certificatePem = '';
  #issued: Issued | null = null;
  /** The roots that the cluster trusts, PEM; null until the leader has sent them. */
  #rootsPem: string | null = null;
  #problem = '';

  constructor(options: DashboardListenerOptions) {
    this.#options = options;
  }

  /** Throws if new settings cannot work. Call it before the node becomes a member. */
  async check(): Promise<void> {
    const { address } = this.#options;
    if (address.isKnown) return;
    if (address.certificates !== undefined) await readCertificate(address.certificates);
    await new Promise((resolve, reject) => {
      const probe = createServer((socket) => socket.destroy()).once('error', reject);
      probe.listen(address.port, address.host, () => probe.close(resolve));
    }).catch((cause: unknown) => this.#rejectAddress(cause));
  }

  start(): void {
    this.#running = this.#run();
  }

  /** Follows a rotation of the cluster's root. */
  trust(rootsPem: string): void {
    this.#rootsPem = rootsPem;
  }

  view(): DashboardView {
    const { address, managerHost } = this.#options;
    const advertised = managerHost();
    const [url = ''] = originsOf(address, advertised ?? '');
    const isServed = advertised !== null && this.#serving !== null;
    const problem = advertised === null ? NOT_A_MANAGER : this.#problem;
    return { address: formatAddress(address.host, address.port), url, isServed, problem };
  }

  async stop(): Promise<void> {
    this.#stop.abort();
    await this.#running;
    await this.#serving?.server.close();
  }

  async #run(): Promise<void> {
    const { clock, log } = this.#options;
    const { signal } = this.#stop;
    while (!signal.aborted) {
      const problem = await this.#reconcile().then(() => '', errorMessage);
      if (problem !== '' && problem !== this.#problem && !signal.aborted) {
        const state = this.#serving === null ? 'is not served' : 'keeps its old certificate';
        log.warn(`the dashboard ${state}`, { reason: problem });
      }
      this.#problem = problem;
      await sleep(clock, CHECK_MS, signal).catch(() => {});
    }
  }

  async #reconcile(): Promise<void> {
    const { address, managerHost, content, http, log } = this.#options;
    const advertised = managerHost();
    if (this.#serving !== null && this.#serving.advertised !== advertised) {
      const { server } = this.#serving;
      this.#serving = null;
      this.#issued = null;
      await server.close();
    }
    if (advertised === null) throw new SwarmdError('NOT_A_MANAGER', NOT_A_MANAGER);
    // A checkout on a busy host may take longer to build them than an anonymous connection lasts.
    await content.files.prepare();
    const certificate = await this.#certificate(advertised);
    if (this.#serving === null) {
      const origins = originsOf(address, advertised);
      const site = { ...content, origins, isBehindProxy: certificate === null };
      const server = await HttpServer.listenWeb(http, { ...address, certificate, site }).catch(
        (cause: unknown) => this.#rejectAddress(cause),
      );
      this.#serving = { server, advertised };
      log.info('the dashboard is served', { url: origins[0] ?? '' });
    } else if (certificate !== null && certificate.certificatePem !== this.#certificatePem)
      this.#serving.server.setCertificate(certificate);
    this.#certificatePem = certificate?.certificatePem ?? '';
  }

  /** Null behind a proxy. */
  async #certificate(advertised: string): Promise<ServerCertificate | null> {
    const { address, http, clock } = this.#options;
    if (address.isPlain) return null;
    if (address.certificates !== undefined) return await readCertificate(address.certificates);
    const last = this.#issued;
    const isTrusted = last !== null && this.#rootsPem?.includes(last.rootCertificatePem) !== false;
    if (isTrusted && Math.abs(clock.nowMs() - last.atMs) < RENEW_MS) return last;
    const request = { name: hostname().slice(0, 64), hosts: hostsOf(address, advertised) };
    const issued = await http.endpoint.call('cluster.certificate', request, this.#stop.signal, OWN_CALLER);
    this.#issued = { ...(issued as ApiResult<'cluster.certificate'>), atMs: clock.nowMs() };
    return this.#issued;
  }

  async #rejectAddress(cause: unknown): Promise<never> {
    throw await listenError('the dashboard', '--dashboard-addr', this.#options.address, cause);
  }
}

/** The names and addresses at which the port answers, the one to show first. */
function ownHosts({ host }: DashboardAddress, advertised: string): string[] {
  const loopback = ['localhost', '127.0.0.1', '::1'];
  if (isWildcard(host)) return [advertised, hostname(), ...loopback].filter(Boolean);
  return [host, loopback.includes(host) ? 'localhost' : hostname()];
}

function hostsOf(address: DashboardAddress, advertised: string): string[] {
  const named = address.url === undefined ? [] : [new URL(address.url).hostname.replace(/^\[|\]$/g, '')];
  return [...new Set([...named, ...ownHosts(address, advertised)])];
}

/** The first is the one to show. */
function originsOf(address: DashboardAddress, advertised: string): string[] {
  if (address.url !== undefined) return [address.url];
  return ownHosts(address, advertised).flatMap(
    (host) => URL.parse(`https://${formatAddress(host, address.port)}`)?.origin ?? [],
  );
}

/** Also throws if the key is not the certificate's, as in the middle of a renewal. */
async function readCertificate(directory: string): Promise<ServerCertificate> {
  try {
    const read = (name: string): Promise<string> => readFile(join(directory, name), 'utf8');
    const [cert, key] = await Promise.all([read('cert.pem'), read('key.pem')]);
    if (cert === '' || key === '') throw new Error('a file is empty');
    createSecureContext({ cert, key });
    return { certificatePem: cert, privateKeyPem: key };
  } catch (cause) {
    const message = `cannot use cert.pem and key.pem in ${directory} (--dashboard-certs): ${errorMessage(cause)}`;
    throw new SwarmdError('INVALID_ARGUMENT', message, { cause });
  }
}
