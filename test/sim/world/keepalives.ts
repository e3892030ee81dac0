/**
 * Simulated keepalive connections, as the kernels at both ends implement them (src/rpc/keepalive-connection.ts).
 *
 * A kernel keeps running while its process is paused. It sends a TCP keepalive probe once a second, except while it has
 * unacknowledged data. One lost probe ends the connection at that end.
 */
import { SwarmdError } from '../../../src/base/errors.ts';
import type { KeepaliveConnection } from '../../../src/rpc/types.ts';
import { KEEPALIVE_SILENCE_MS } from '../../../src/rpc/keepalive-connection.ts';
import type { Network } from './network.ts';
import { keepOpen, type Served } from './rpc.ts';
import type { Process } from './virtual-time.ts';

const PROBE_INTERVAL_MS = KEEPALIVE_SILENCE_MS / 2;
const RESEND_MS = 200;

class End {
  readonly host: string;
  readonly process: Process;
  readonly lost: Promise<number>;
  other!: End;
  isOpen = true;
  /** The last keepalive byte that arrived here and has no response yet. */
  pendingByte: number | null = null;
  readonly #network: Network<Served>;
  #resolveLost: (silentMs: number) => void = () => {};
  #inFlight = 0;

  constructor(network: Network<Served>, { host, process }: { host: string; process: Process }) {
    this.#network = network;
    this.host = host;
    this.process = process;
    this.lost = new Promise((resolve) => (this.#resolveLost = resolve));
    this.#scheduleProbe();
  }

  lose(silentMs = 0): void {
    this.isOpen = false;
    this.#resolveLost(silentMs);
  }

  readonly close = (): void => {
    if (!this.isOpen) return;
    this.lose();
    this.carry('watch closed', () => this.other.lose());
  };

  /** Sends a byte to the other machine, retransmitting until it arrives. */
  carry(label: string, deliver: () => void): void {
    const { time } = this.#network;
    const { host, other } = this;
    this.#inFlight++;
    const attempt = (): void => {
      if (!other.isOpen) return;
      if (this.#network.passes(host, other.host)) {
        this.#inFlight--;
        deliver();
      } else time.after(RESEND_MS, null, `${label} ${host}>${other.host}`, attempt);
    };
    time.after(this.#network.delayMs(host, other.host), null, `${label} ${host}>${other.host}`, attempt);
  }

  #scheduleProbe(): void {
    const { time, dice, faults } = this.#network;
    time.after(PROBE_INTERVAL_MS, null, `watch ${this.host}`, () => {
      const { host, other, process } = this;
      if (!this.isOpen || !process.alive) return;
      const isAnswered =
        this.#inFlight > 0 ||
        (this.#network.passes(host, other.host) &&
          this.#network.passes(other.host, host) &&
          !(faults.loss > 0 && dice.chance(faults.loss)));
      if (isAnswered) this.#scheduleProbe();
      else
        time.after(PROBE_INTERVAL_MS, process, `watch lost ${host}`, () => {
          this.#network.watches.watchesLost++;
          this.lose(KEEPALIVE_SILENCE_MS);
        });
    });
  }
}

function clientConnection(end: End, network: Network<Served>): KeepaliveConnection {
  let number = 0;
  let onAnswer = (): void => {};
  const ask = (): Promise<void> => {
    const sequence = ++number;
    end.carry('short heartbeat', () => (end.other.pendingByte = sequence));
    return new Promise((resolve) => (onAnswer = resolve));
  };
  responseHandlers.set(end, (answered) =>
    network.time.after(0, end.process, 'short answer', () => {
      if (answered !== number) return;
      network.watches.shortHeartbeats++;
      onAnswer();
    }),
  );
  return { lost: end.lost, close: end.close, ping: ask };
}

/** Response handlers, by client end. */
const responseHandlers = new WeakMap<End, (answered: number) => void>();

function serverConnection(end: End): KeepaliveConnection {
  const answer = (): boolean => {
    const { pendingByte: asked, other } = end;
    if (asked === null || !end.isOpen) return false;
    end.pendingByte = null;
    end.carry('short answer', () => responseHandlers.get(other)?.(asked));
    return true;
  };
  return { lost: end.lost, close: end.close, echoPings: answer };
}

/** Opens a keepalive connection to the manager at `address` that issued `token`. Rejects with UNAVAILABLE. */
export function openKeepalive(
  network: Network<Served>,
  from: { readonly host: string; readonly process: Process },
  address: string,
  token: string,
  signal: AbortSignal,
): Promise<KeepaliveConnection> {
  const { time } = network;
  return new Promise((resolve, reject) => {
    const to = network.at(address)?.host ?? address;
    time.after(network.delayMs(from.host, to) * 2, from.process, `watch ${from.host}>${to}`, () => {
      const listener = network.at(address);
      const isReached = network.passes(from.host, to) && network.passes(to, from.host);
      if (!isReached || listener === null || signal.aborted)
        return reject(new SwarmdError('UNAVAILABLE', `no watch to ${address}`));
      const near = new End(network, from);
      const far = new End(network, listener);
      near.other = far;
      far.other = near;
      keepOpen(near);
      keepOpen(far);
      resolve(clientConnection(near, network));
      // Its first bytes are the token.
      near.carry('watch token', () => {
        if (listener.served.onKeepalive(token, serverConnection(far))) network.watches.watches++;
        else far.close();
      });
    });
  });
}
