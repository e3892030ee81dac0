/**
 * Waits until routers have finished their requests to a stopping task.
 *
 * After a withdrawal a router closes each connection to the task as soon as it is idle. The task's own node can therefore
 * see the end of the requests in /proc, without a message from any router (ADR 64).
 */
import { endianness } from 'node:os';
import { backoffMs } from '../../base/backoff.ts';
import { type Clock, sleep } from '../../base/clock.ts';
import type { Task } from '../../model/objects.ts';
import { type Draining, isRoutedOnly } from '../../model/routes/task-ports.ts';
import type { AssignedNetwork } from '../../model/session/messages.ts';
import { ownPortOf } from '../../model/variables/node-ports.ts';
import type { RuntimeTaskState } from '../types.ts';
import { readTcpTables, type ReadListeners } from './listening-sockets.ts';
import { DRAIN_MS } from '../core/local-task.ts';

/** A TCP connection that may still carry a response. */
export interface OpenConnection {
  readonly localPort: number;
  /** The peer's IPv4 address; '' if it has another family. */
  readonly peer: string;
  readonly peerPort: number;
}

/** The connections in a process's network namespace; none if they cannot be read. */
export type ReadConnections = (pid: number) => Promise<readonly OpenConnection[]>;

/** ESTABLISHED, SYN_RECV, and FIN_WAIT1, in which the end of a response may be unsent. */
const OPEN_STATES: ReadonlySet<string> = new Set(['01', '03', '04']);
const POLL_MIN_MS = 10;
const POLL_MAX_MS = 250;

/** Parses /proc/PID/net/tcp or tcp6. */
function parseConnections(text: string): OpenConnection[] {
  return text.split('\n').flatMap((line) => {
    const [, local = '', remote = '', state = ''] = line.trim().split(/\s+/, 4);
    if (!OPEN_STATES.has(state)) return [];
    const peer = ipv4Of(remote.slice(0, remote.indexOf(':')));
    return [{ localPort: portOf(local), peer, peerPort: portOf(remote) }];
  });
}

function portOf(hex: string): number {
  return Number.parseInt(hex.slice(hex.indexOf(':') + 1), 16);
}

/** The kernel prints an address as 32-bit words in the host's byte order. */
function ipv4Of(hex: string): string {
  const bytes = Buffer.from(hex, 'hex');
  if (endianness() === 'LE') bytes.swap32();
  const isIpv4 = bytes.length === 4 || bytes.toString('hex').startsWith(`${'0'.repeat(20)}ffff`);
  return isIpv4 ? bytes.subarray(-4).join('.') : '';
}

export const readConnections: ReadConnections = async (pid) =>
  (await readTcpTables(pid)).flatMap(parseConnections);

/**
 * Recognizes the connections that routers may have opened. On the ingress network they come from the nodes' gateways, so
 * the idle connections of other tasks delay nothing. Behind a mapped port, the source does not identify a router.
 */
export function routerConnectionCheck(
  task: Task,
  { ports: mappings }: Pick<RuntimeTaskState, 'ports'>,
  ports: readonly number[],
  networks: ReadonlyMap<string, AssignedNetwork>,
): (connection: OpenConnection) => boolean {
  const ingress = task.networks.map(({ networkId }) => networks.get(networkId)).find((one) => one?.ingress);
  const gateways =
    ingress === undefined
      ? null
      : new Set([ingress, ...ingress.peers].map(({ gateway }) => gateway.split('/')[0]));
  const sources = new Map(
    ports.map((port) => {
      const mapped = mappings.find(({ protocol, targetPort }) => protocol === 'tcp' && targetPort === port);
      if (mapped === undefined) return [port, gateways];
      return [
        task.spec.runtime === 'process' ? mapped.hostPort : ownPortOf(task, mappings, 'tcp', port),
        null,
      ];
    }),
  );
  return ({ localPort, peer }) => sources.has(localPort) && (sources.get(localPort)?.has(peer) ?? true);
}

/**
 * Whether the kernel has passed all these connections on from a published port. It gives clients on this node the address
 * of the node's gateway, which the node's router has too. But only the router has a socket that is connected to the task.
 */
async function areMasqueraded(
  connections: readonly OpenConnection[],
  task: Task,
  networks: ReadonlyMap<string, AssignedNetwork>,
  readHost: () => Promise<readonly OpenConnection[]>,
): Promise<boolean> {
  const attachment = task.networks.find(({ networkId }) => networks.get(networkId)?.ingress);
  if (attachment === undefined || task.endpointPorts.every(isRoutedOnly)) return false;
  const [gateway] = networks.get(attachment.networkId)?.gateway.split('/') ?? [];
  if (connections.some(({ peer }) => peer !== gateway)) return false;
  const [address] = attachment.address.split('/');
  const ports = new Set(connections.map(({ localPort }) => localPort));
  return !(await readHost()).some(({ peer, peerPort }) => peer === address && ports.has(peerPort));
}

export class RequestDrain {
  readonly #read: ReadConnections;
  readonly #listeners: ReadListeners;
  readonly #clock: Clock;

  constructor(read: ReadConnections, listeners: ReadListeners, clock: Clock) {
    this.#listeners = listeners;
    this.#read = read;
    this.#clock = clock;
  }

  /**
   * Resolves when no router is connected to the task, or after `drainMs`.
   * @param isAwaited whether the service is down until the task has stopped. Only then are the host's many sockets read.
   */
  async finished(
    task: Task,
    state: RuntimeTaskState,
    { ports, drainMs }: Draining,
    networks: ReadonlyMap<string, AssignedNetwork>,
    isAwaited: () => boolean,
    signal: AbortSignal,
  ): Promise<void> {
    const { pid } = state.container;
    if (state.phase !== 'running' || pid <= 0) return;
    const isOfRouter = routerConnectionCheck(task, state, ports, networks);
    const isBusy = async (): Promise<boolean> => {
      const open = (await this.#read(pid)).filter(isOfRouter);
      if (open.length === 0) return false;
      return !(isAwaited() && (await areMasqueraded(open, task, networks, () => this.#read(process.pid))));
    };
    await this.#while(isBusy, drainMs, signal);
  }

  /** Resolves when no client is connected to the task, or after {@link DRAIN_MS}. Its own calls do not count. */
  async idle({ phase, container: { pid } }: RuntimeTaskState, signal: AbortSignal): Promise<void> {
    if (phase !== 'running') return;
    const ports = pid > 0 ? await this.#listeners(pid) : null;
    if (ports?.size === 0) return;
    const isBusy = async (): Promise<boolean> =>
      ports === null || (await this.#read(pid)).some(({ localPort }) => ports.has(localPort));
    await this.#while(isBusy, DRAIN_MS, signal);
  }

  async #while(isBusy: () => Promise<boolean>, drainMs: number, signal: AbortSignal): Promise<void> {
    const deadlineMs = this.#clock.monotonicMs() + drainMs;
    for (let attempt = 1; this.#clock.monotonicMs() < deadlineMs; attempt++) {
      // A listing is not atomic, and can skip a socket while others close. So an empty one is confirmed.
      if (!(await isBusy()) && !(await isBusy())) return;
      const leftMs = Math.max(0, deadlineMs - this.#clock.monotonicMs());
      await sleep(this.#clock, Math.min(leftMs, backoffMs(attempt, POLL_MIN_MS, POLL_MAX_MS)), signal);
    }
  }
}
