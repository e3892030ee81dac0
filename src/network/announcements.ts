/**
 * Makes a container that has started send a frame on each of its networks. Its address may have been on
 * another node before, and the bridges would send its traffic there for as long as the container is silent.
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

  /** Connects to the node's DNS server, for which the container first broadcasts an ARP request. */
  send(task: Task, state: StartedTask, networks: RoutingState['networks']): void {
    const { pid } = state.pause ?? state.container;
    if (this.#announced.get(task) === pid) return;
    this.#announced.set(task, pid);
    let namespace: NetworkNamespace | undefined;
    try {
      namespace = new NetworkNamespace(`/proc/${pid}/ns/net`);
      // The process id may be another's by now.
      const own = localAddresses(namespace.run(() => readFileSync('/proc/thread-self/net/fib_trie', 'utf8')));
      for (const { networkId, address } of task.networks) {
        const network = networks.get(networkId);
        if (network?.ingress !== false || network.driver !== undefined || !own.has(bareAddress(address)))
          continue;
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
