/**
 * Makes a container that is not a task resolve the cluster's names, by editing the resolv.conf that the engine gave it.
 * A container's name servers cannot be changed through the engine, which also rewrites the file at every start.
 *
 * Invariants: only the engine's own file is edited, and only while it names the engine's resolver; that resolver stays
 * listed until the DNS server can reach it through the container's link (`plan/resolvers.ts`).
 */
import {
  closeSync,
  constants,
  type FSWatcher,
  ftruncateSync,
  mkdirSync,
  openSync,
  readSync,
  renameSync,
  rmSync,
  symlinkSync,
  watch,
  writeSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { ENGINE_RESOLVER, editEngineResolvConf } from '../model/network/resolv-conf.ts';
import type { ContainerDns } from '../model/network/engine-networks.ts';
import { namespaceLink } from './plan/resolvers.ts';

/** The container can write to the file. A larger one is left alone. */
const FILE_BYTES_MAX = 16_384;

export interface ContainerResolverDependencies {
  /** Resolves with null if the container no longer exists. Waits for a start that is in progress. */
  readonly inspect: () => Promise<ContainerDns | null>;
  readonly onError: (error: unknown) => void;
  /** Whether the DNS server can enter the container's network namespace. */
  readonly canEnter: boolean;
}

export class ContainerResolver {
  readonly #link: string;
  readonly #deps: ContainerResolverDependencies;
  readonly #fd: number;
  readonly #watcher: FSWatcher;
  #dns: ContainerDns;
  /** Null until the first update, so that a previous daemon's edits stay. */
  #gateways: readonly string[] | null = null;
  /** The file's content after the last edit. */
  #text: string | null = null;
  #isInspecting = false;
  #isStale = false;
  #isClosed = false;

  /** Throws if the engine's files are not accessible. */
  constructor(container: string, dns: ContainerDns, deps: ContainerResolverDependencies) {
    this.#link = namespaceLink(container);
    this.#dns = dns;
    this.#deps = deps;
    // The file does not exist before the first start. The engine writes it in place, because it is bind-mounted.
    this.#fd = openSync(dns.resolvConfPath, constants.O_RDWR | constants.O_CREAT, 0o644);
    try {
      this.#watcher = watch(dns.resolvConfPath, { persistent: false }, () => this.#onWrite());
    } catch (error) {
      closeSync(this.#fd);
      throw error;
    }
    this.#watcher.on('error', deps.onError);
  }

  /** Sets the gateways of the container's cluster networks. An empty list reverts the edit. */
  setGateways(gateways: readonly string[]): void {
    if (gateways.join() === this.#gateways?.join()) return;
    this.#gateways = gateways;
    this.#apply();
  }

  /** Stops watching and leaves the file unchanged. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#watcher.close();
    closeSync(this.#fd);
  }

  /** Edits at once, to be ahead of a starting container's first lookup, and again when its process is known. */
  #onWrite(): void {
    if (this.#isClosed || this.#read() === this.#text) return;
    this.#dns = { ...this.#dns, pid: 0 };
    this.#apply();
    this.#isStale = true;
    if (!this.#isInspecting) void this.#inspect();
  }

  async #inspect(): Promise<void> {
    this.#isInspecting = true;
    while (this.#isStale && !this.#isClosed) {
      this.#isStale = false;
      const dns = await this.#deps.inspect().catch((error: unknown) => {
        this.#deps.onError(error);
        return null;
      });
      if (dns === null || this.#isStale || this.#isClosed) continue;
      this.#dns = dns;
      this.#apply();
    }
    this.#isInspecting = false;
  }

  #apply(): void {
    if (this.#gateways === null) return;
    const { nameservers, ndots, pid } = this.#dns;
    // The engine's resolver already forwards to a gateway that the container was created with.
    const gateway = this.#gateways.some((one) => nameservers.includes(one)) ? undefined : this.#gateways[0];
    try {
      if (gateway === undefined) {
        this.#edit([], ndots);
        rmSync(this.#link, { force: true });
        return;
      }
      mkdirSync(dirname(this.#link), { recursive: true, mode: 0o700 });
      rmSync(`${this.#link}.new`, { force: true });
      symlinkSync(`/proc/${pid}/ns/net`, `${this.#link}.new`);
      renameSync(`${this.#link}.new`, this.#link);
      // musl queries all servers at once, and would take the engine's NXDOMAIN if that came first.
      this.#edit(pid > 0 && this.#deps.canEnter ? [gateway] : [gateway, ENGINE_RESOLVER], ndots);
    } catch (error) {
      this.#deps.onError(error);
    }
  }

  #edit(nameservers: readonly string[], ndots: number | null): void {
    const before = this.#read();
    this.#text = editEngineResolvConf(before, nameservers, ndots);
    if (this.#text === before) return;
    // Not truncated first: no lookup may find the file empty.
    ftruncateSync(this.#fd, writeSync(this.#fd, this.#text, 0, 'latin1'));
  }

  #read(): string {
    const buffer = Buffer.alloc(FILE_BYTES_MAX);
    const bytes = readSync(this.#fd, buffer, 0, buffer.length, 0);
    return bytes < buffer.length ? buffer.toString('latin1', 0, bytes) : '';
  }
}
