/**
 * Makes a task that has started send a frame on each of its networks. Its address may have been on
 * another node before, and the bridges would send its traffic there for as long as the task is silent.
 */
import { readFileSync } from 'node:fs';
import { Socket } from 'node:net';
import type { Task } from '../model/objects.ts';
import { NetworkNamespace } from '../system/network-namespace.ts';
import type { RoutingState, StartedTask } from '../worker/types.ts';
import { bareAddress } from './plan/family.ts';
import { localAddresses } from './plan/own-address.ts';

const DNS_PORT = 53;
const TIMEOUT_MS = 1_000;

export class Announcements {
  /** The process whose namespace was announced. */
  readonly #announced = new WeakMap<Task, number>();

  /**
   * Connects to each gateway, for which the task first broadcasts an ARP request.
   * @param hasLink whether it is a pod that sends only replies on the ingress network (`pod-links.ts`).
   */
  send(task: Task, state: StartedTask, networks: RoutingState['networks'], hasLink: boolean): void {
    const { pid } = state.pause ?? state.container;
    if (task.networks.length === 0 || this.#announced.get(task) === pid) return;
    this.#announced.set(task, pid);
    let namespace: NetworkNamespace | undefined;
    try {
      namespace = new NetworkNamespace(state.namespacePath ?? `/proc/${pid}/ns/net`);
      // The process id may be another's by now.
      const own = localAddresses(namespace.run(() => readFileSync('/proc/thread-self/net/fib_trie', 'utf8')));
      for (const { networkId, address } of task.networks) {
        const network = networks.get(networkId);
        if (network === undefined || network.driver !== undefined || (network.ingress && hasLink)) continue;
        if (!own.has(bareAddress(address))) continue;
        const options = { fd: namespace.tcpSocket(4), pauseOnCreate: true };
        const socket = new Socket(options);
        const close = (): void => void socket.destroy();
        socket.on('error', close).setTimeout(TIMEOUT_MS, close).unref();
        socket.connect(DNS_PORT, bareAddress(network.gateway), close);
      }
    } catch {
      // The container has ended, or cannot be entered. Its callers then find it with their next ARP request.
    } finally {
      namespace?.close();
    }
  }
}
