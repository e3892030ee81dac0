/**
 * The daemon's side of the data plane: adopts or starts the process, sends it every change, and restarts or replaces it.
 *
 * Owns the desired state and the connection. Invariants: one update is in flight at a time, and changes made meanwhile are
 * merged into the next; an adopted process keeps its own records until this daemon has current ones; no process is
 * started before there is something to serve.
 */
import { readlinkSync } from 'node:fs';
import { abortable } from '../base/abort.ts';
import { backoffMs } from '../base/backoff.ts';
import type { Clock, Timer } from '../base/clock.ts';
import { errorMessage, failedPrecondition, SwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { deepEqual } from '../base/deep-equal.ts';
import type { DnsSettings } from '../dns/settings.ts';
import type { RoutingState } from '../worker/types.ts';
import { CONTROL_SOCKET, initialSocket, recordedPid } from './files.ts';
import { launch } from './launch.ts';
import { HEALTH_INTERVAL_MS, type LinkDependencies, PlaneLink, SettingsError } from './link.ts';
import type {
  PlaneCommand,
  PlaneLabels,
  PlaneSettings,
  PlaneStatus,
  PlaneUpdate,
  TrafficQuery,
  TrafficReport,
} from './protocol.ts';
import { diffRouting, NO_ROUTING } from './routing-diff.ts';
import { LEAVE_NOTICE_MS, withFailingHealth } from './leaving.ts';
import { killPlane, stopDataPlane } from './stop.ts';
import { hasWork } from './demand.ts';

/** Longest wait between attempts to start the data-plane process, milliseconds. The first restart is immediate. */
export const RESTART_DELAY_MAX_MS = 5_000;
const RESTART_DELAY_FIRST_MS = 100;
/** Uptime after which a crash resets the restart backoff. */
const STABLE_MS = 10_000;

const NO_LISTENERS = { listening: 0, starting: 0, failed: 0 };
const NO_STATUS: PlaneStatus = {
  dnsAddress: '',
  dnsListeners: NO_LISTENERS,
  ports: NO_LISTENERS,
  connections: 0,
  foreignPorts: [],
  routerPorts: [],
  failures: [],
  residentBytes: 0,
};

export interface DataPlaneOptions {
  readonly dataDir: string;
  readonly settings: PlaneSettings;
  readonly command: PlaneCommand;
  /** Identifies the code that `command` runs now. */
  build(): string;
}

export interface DataPlaneDependencies {
  readonly clock: Clock;
  readonly log: Logger;
  isPartitioned(): boolean;
  /** Called at once, and then every second, while requests wait for services that may be scaled to zero. */
  readonly onWanted?: LinkDependencies['onWanted'];
  /** Called when the published ports that other programs hold, or the router's ports, have changed. */
  onPorts(): void;
}

/** A connected process, and what it has been sent. */
interface Attached {
  readonly link: PlaneLink;
  readonly sinceMs: number;
  /** Whether a predecessor of this daemon configured it. */
  readonly isAdopted: boolean;
  /** Whether it runs other code or settings than this daemon would start. */
  readonly isOutdated: boolean;
  routing: RoutingState | null;
  dns: DnsSettings | null;
}

export class DataPlane {
  readonly #options: DataPlaneOptions;
  readonly #deps: DataPlaneDependencies;
  #routing = NO_ROUTING;
  /** Whether `#routing` came from a manager rather than from the disk. */
  #isCurrent = false;
  #isLeaving = false;
  #dns: DnsSettings | null = null;
  #attached: Attached | null = null;
  #status = NO_STATUS;
  #problem = '';
  #restarts = 0;
  #failures = 0;
  #notBeforeMs = 0;
  #timer: Timer | null = null;
  #phase: 'new' | 'running' | 'closed' = 'new';
  /** The last pass that was requested, and the one that has not begun yet. */
  #last: Promise<void> = Promise.resolve();
  #next: Promise<void> | null = null;

  constructor(options: DataPlaneOptions, deps: DataPlaneDependencies) {
    this.#options = options;
    this.#deps = deps;
  }

  /** The last status of the process; at most {@link HEALTH_INTERVAL_MS} old. */
  get status(): PlaneStatus {
    return this.#status;
  }

  /** Why there is no up-to-date process although one is needed; '' otherwise. */
  get problem(): string {
    return this.#problem;
  }

  /** How often the process has died or hung under this daemon. */
  get restarts(): number {
    return this.#restarts;
  }

  /** Adopts the process that runs, or starts one for the host's DNS listener. Rejects only if that cannot listen. */
  async start(): Promise<void> {
    await this.#adopt();
    if (this.#attached === null && this.#options.settings.dnsHost !== null) {
      await this.#launch(null).catch((error: unknown) => {
        if (error instanceof SettingsError) throw error;
        this.#postpone(error);
      });
    }
    this.#phase = 'running';
    void this.sync();
  }

  /** Sets the routing state; `isCurrent` is false for one that was read from the disk. Resolves as {@link sync}. */
  update(routing: RoutingState, isCurrent: boolean): Promise<void> {
    this.#routing = this.#isLeaving ? withFailingHealth(routing) : routing;
    this.#isCurrent = isCurrent;
    return this.sync();
  }

  /** Fails the router's health path for good. Resolves when load balancers have had the time to notice. */
  async leaveBalancers(): Promise<void> {
    this.#isLeaving = true;
    if (withFailingHealth(this.#routing) === this.#routing) return;
    await this.update(this.#routing, this.#isCurrent);
    this.#deps.log.info('the health path fails; waiting for load balancers', { waitMs: LEAVE_NOTICE_MS });
    await new Promise<void>((resolve) => void this.#deps.clock.setTimer(LEAVE_NOTICE_MS, resolve));
  }

  /** Sets what the DNS server needs besides the routing state. Resolves as {@link sync}. */
  configureDns(settings: DnsSettings): Promise<void> {
    this.#dns = settings;
    return this.sync();
  }

  /** Resolves when the process serves everything that was set so far, or an attempt at that has failed. Never rejects. */
  sync(): Promise<void> {
    this.#next ??= this.#last.then(() => {
      this.#next = null;
      return this.#pass();
    });
    this.#last = this.#next;
    return this.#next;
  }

  /** The router's counters; null if no process answers before `signal` aborts. */
  count(query: TrafficQuery, signal: AbortSignal): Promise<TrafficReport | null> {
    const link = this.#attached?.link;
    if (link?.isCompatible !== true || signal.aborted) return Promise.resolve(null);
    return abortable(signal, () => link.count(query)).catch(() => null);
  }

  /** Disconnects; the process keeps serving. */
  async detach(): Promise<void> {
    await this.#close();
    this.#attached?.link.close();
  }

  /** Stops the process and removes its files. */
  async stop(): Promise<void> {
    await this.#close();
    const link = this.#attached?.link;
    await link?.finish('exit');
    await killPlane(this.#options.dataDir, link?.hello.pid ?? null);
    await stopDataPlane(this.#options.dataDir);
    // The firewall opens the ports that the status names.
    this.#status = NO_STATUS;
  }

  async #close(): Promise<void> {
    // The last changes still reach the process.
    await this.#last;
    this.#phase = 'closed';
    await this.#last;
    this.#timer?.cancel();
  }

  async #pass(): Promise<void> {
    if (this.#phase !== 'running') return;
    this.#timer?.cancel();
    const { clock } = this.#deps;
    const attached = this.#attached;
    if (attached !== null) {
      if (attached.link.isCompatible) await this.#send(attached).catch(() => {});
      await this.#checkLost(attached);
    }
    if (this.#needsLaunch() && clock.monotonicMs() >= this.#notBeforeMs) {
      await this.#launch(this.#attached?.link ?? null).catch((error: unknown) => this.#postpone(error));
    }
    if (this.#attached !== null) this.#timer = clock.setTimer(HEALTH_INTERVAL_MS, () => void this.sync());
    else if (!this.#needsLaunch()) this.#problem = '';
    else this.#timer = clock.setTimer(this.#notBeforeMs - clock.monotonicMs(), () => void this.sync());
  }

  #needsLaunch(): boolean {
    if (this.#attached === null) return hasWork(this.#options.settings, this.#routing);
    return this.#attached.isOutdated && this.#isCurrent && this.#dns !== null;
  }

  async #send(attached: Attached): Promise<void> {
    // An adopted process has newer records than those read from disk.
    const isHeld = attached.isAdopted && !this.#isCurrent;
    const dns = isHeld || attached.isOutdated ? null : this.#dns;
    const hasRouting = !isHeld && attached.routing !== this.#routing;
    const update: PlaneUpdate = {
      ...(hasRouting ? { routing: diffRouting(attached.routing, this.#routing) } : {}),
      ...(dns === null || deepEqual(dns, attached.dns) ? {} : { dns }),
      ...(isHeld ? {} : { isPartitioned: this.#deps.isPartitioned() }),
    };
    if (hasRouting) attached.routing = this.#routing;
    attached.dns = dns;
    await attached.link.update(update);
  }

  async #adopt(): Promise<void> {
    const { dataDir } = this.#options;
    const { log } = this.#deps;
    const link = await this.#connect(CONTROL_SOCKET).catch((error: unknown) => {
      log.warn('cannot adopt the data-plane process; stopping it', { error: errorMessage(error) });
      return null;
    });
    if (link === null) return await stopDataPlane(dataDir);
    const { owner, build } = this.#labels();
    const { pid, labels } = link.hello;
    if (labels?.owner !== owner) {
      log.info('stopping a data-plane process with other settings', { pid });
      await link.finish('exit');
      this.#status = NO_STATUS;
      return await killPlane(dataDir, pid);
    }
    log.info('adopted the data-plane process', { pid });
    this.#attach(this.#describe(link, true, labels.build !== build || !link.isCompatible));
  }

  /** Starts a process and gives it the whole state. It inherits the sockets of a `predecessor`, which then retires. */
  async #launch(predecessor: PlaneLink | null): Promise<void> {
    const { dataDir, settings, command } = this.#options;
    const labels = this.#labels();
    if (predecessor === null) await killPlane(dataDir, recordedPid(dataDir));
    const pid = await (predecessor?.spawn(command) ?? launch(dataDir, command, []));
    let link: PlaneLink | null = null;
    try {
      link = await this.#connect(initialSocket(pid));
      if (link === null) throw new SwarmdError('UNAVAILABLE', 'the data-plane process exited');
      if (!link.isCompatible) {
        const message = 'the installed swarmd is not the version that runs; restart the daemon';
        throw failedPrecondition(message);
      }
      link.send({ kind: 'configure', settings, labels });
      const attached = this.#describe(link, false, false);
      await this.#send(attached);
      this.#attach(attached);
    } catch (error) {
      link?.close();
      await killPlane(dataDir, pid);
      throw error;
    }
    await predecessor?.finish('retire');
    this.#problem = '';
    const replaced = predecessor === null ? {} : { replaces: predecessor.hello.pid };
    this.#deps.log.info('started the data-plane process', { pid, ...replaced });
  }

  #connect(socketName: string): Promise<PlaneLink | null> {
    const { clock, log, onWanted } = this.#deps;
    const onStatus = (status: PlaneStatus): void => {
      const { foreignPorts, routerPorts } = this.#status;
      const hasChanged = !deepEqual([status.foreignPorts, status.routerPorts], [foreignPorts, routerPorts]);
      this.#status = status;
      if (hasChanged) this.#deps.onPorts();
    };
    return PlaneLink.open(this.#options.dataDir, socketName, { clock, log, onStatus, onWanted });
  }

  #describe(link: PlaneLink, isAdopted: boolean, isOutdated: boolean): Attached {
    return { link, isAdopted, isOutdated, sinceMs: this.#deps.clock.monotonicMs(), routing: null, dns: null };
  }

  #attach(attached: Attached): void {
    this.#attached = attached;
    void attached.link.closed.then(() => this.sync());
  }

  /** If the connection to the attached process is closed, makes sure that the process is gone. */
  async #checkLost(attached: Attached): Promise<void> {
    const { link, sinceMs } = attached;
    if (!link.isClosed) return;
    this.#attached = null;
    this.#restarts++;
    // The kernel's rules must keep sparing the ports of other programs.
    const { dnsAddress, foreignPorts, routerPorts } = this.#status;
    this.#status = { ...NO_STATUS, dnsAddress, foreignPorts, routerPorts };
    if (this.#deps.clock.monotonicMs() - sinceMs >= STABLE_MS) this.#failures = 0;
    this.#postpone(link.failure);
    await killPlane(this.#options.dataDir, link.hello.pid);
  }

  /** Reports a failure, and backs off before the next launch. */
  #postpone(error: unknown): void {
    const problem =
      this.#attached === null
        ? `names and proxied ports are not served on this node: ${errorMessage(error)}`
        : `the data-plane process of the previous version is still serving: ${errorMessage(error)}`;
    if (problem !== this.#problem) {
      this.#deps.log.warn('the data-plane process failed; starting a new one', {
        error: errorMessage(error),
      });
    }
    this.#problem = problem;
    const earlier = this.#failures++;
    const delayMs = earlier === 0 ? 0 : backoffMs(earlier, RESTART_DELAY_FIRST_MS, RESTART_DELAY_MAX_MS);
    this.#notBeforeMs = this.#deps.clock.monotonicMs() + delayMs;
  }

  #labels(): PlaneLabels {
    const { nodeId, dnsHost, overlay, ownListeners = [] } = this.#options.settings;
    return {
      owner: JSON.stringify([nodeId, dnsHost?.host, dnsHost?.port, networkNamespace()]),
      build: JSON.stringify([this.#options.build(), overlay, ...ownListeners]),
    };
  }
}

/** A daemon in a container may find the directory of one that ran in another network namespace. */
function networkNamespace(): string {
  try {
    return readlinkSync('/proc/self/ns/net');
  } catch {
    return '';
  }
}
