/**
 * Probes the overlay continuously and reports the peers that it does not reach (ADR 31).
 *
 * A probe is an ARP request to the peer's gateway, sent into the bridge of a shared network. It takes the path of the tasks'
 * traffic and is answered by the peer's kernel, whatever version its daemon has and whether or not that runs.
 * Invariant: no socket is open between rounds, and a node without peers sends nothing.
 */
import { type Clock, sleep } from '../base/clock.ts';
import { errorMessage } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { AssignedNetwork } from '../model/session/messages.ts';
import { openPacketSocket } from './kernel/packet-socket.ts';
import { gatewayMac } from './plan/family.ts';
import {
  afterRound,
  arpProbe,
  arpReplySender,
  ETHERTYPE_ARP,
  nextRound,
  type OverlayPath,
  overlayPaths,
  type Silence,
  silenceWarnings,
} from './plan/probes.ts';

/** Pause between two rounds of the overlay probe, milliseconds. */
export const PROBE_INTERVAL_MS = 5_000;
const ATTEMPTS_PER_ROUND = 3;
const REPLY_WAIT_MS = 330;

/** Probes each path up to `attempts` times and returns those that gave no reply. Throws where it cannot probe. */
export async function unansweredPaths(
  paths: readonly OverlayPath[],
  attempts: number,
  clock: Clock,
  signal: AbortSignal,
): Promise<readonly OverlayPath[]> {
  if (paths.length === 0) return [];
  const replied = new Set<string | null>();
  const pending = (): OverlayPath[] =>
    paths.filter(({ networks }) => !networks.some(({ peerGateway }) => replied.has(peerGateway)));
  const socket = openPacketSocket(ETHERTYPE_ARP, (packet) => replied.add(arpReplySender(packet)));
  try {
    for (let attempt = 0; attempt < attempts && pending().length > 0; attempt++) {
      for (const { bridge, ownGateway, peerGateway } of pending().flatMap(({ networks }) => networks))
        socket.send(bridge, gatewayMac(peerGateway), arpProbe(ownGateway, peerGateway));
      await sleep(clock, REPLY_WAIT_MS, signal);
    }
  } finally {
    socket.close();
  }
  return pending();
}

export interface OverlayMonitorDependencies {
  readonly clock: Clock;
  readonly log: Logger;
  /** The networks that are built on this node. */
  networks(): Iterable<AssignedNetwork>;
  /** Whether updates from the managers arrive, so that the list of peers is current. */
  isInformed(): boolean;
  readonly probe: typeof unansweredPaths;
}

export class OverlayMonitor {
  readonly #dependencies: OverlayMonitorDependencies;
  readonly #stop = new AbortController();
  #cursor: string;
  #silence: Silence = new Map();
  #warnings: readonly string[] = [];
  #running: Promise<void> | null = null;

  constructor(nodeId: string, dependencies: OverlayMonitorDependencies) {
    this.#cursor = nodeId;
    this.#dependencies = dependencies;
  }

  /** Warnings for the node's description. */
  get warnings(): readonly string[] {
    return this.#warnings;
  }

  start(): void {
    this.#running ??= this.#run();
  }

  async close(): Promise<void> {
    this.#stop.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { clock, log } = this.#dependencies;
    const { signal } = this.#stop;
    let lastFailure = '';
    while (!signal.aborted) {
      try {
        await sleep(clock, PROBE_INTERVAL_MS, signal);
        await this.#round(signal);
      } catch (error) {
        if (signal.aborted || errorMessage(error) === lastFailure) continue;
        lastFailure = errorMessage(error);
        log.warn('cannot probe the overlay; unreachable peers will not be reported', { error: lastFailure });
      }
    }
  }

  async #round(signal: AbortSignal): Promise<void> {
    const { clock, log, networks, isInformed, probe } = this.#dependencies;
    const round = nextRound(overlayPaths(networks()), this.#silence, this.#cursor);
    this.#cursor = round.cursor;
    const unanswered = await probe(round.paths, ATTEMPTS_PER_ROUND, clock, signal);
    this.#silence = afterRound(this.#silence, unanswered, isInformed());
    const before = this.#warnings;
    this.#warnings = silenceWarnings(unanswered, this.#silence);
    for (const warning of this.#warnings.filter((text) => !before.includes(text)))
      log.warn('overlay peers are unreachable', { warning });
    if (before.length > 0 && this.#warnings.length === 0) log.info('no overlay peer is unreachable any more');
  }
}
