/** Loads the rules of `plan/own-address.ts` into tasks. They end with the task's network namespace. */
import { readFileSync, writeFileSync } from 'node:fs';
import { SwarmdError, systemErrorCode } from '../base/errors.ts';
import { isKubernetesPod } from '../model/network/reach.ts';
import type { Task } from '../model/objects.ts';
import { NetworkNamespace } from '../system/network-namespace.ts';
import type { StartedTask } from '../worker/types.ts';
import type { OverlayDependencies } from './overlay-options.ts';
import { foundIn, needsRules, ownAddressRules, type TaskAddresses } from './plan/own-address.ts';

/** For the check of the kernel. */
const SAMPLE: TaskAddresses = { own: '192.0.2.1', ingress: '192.0.2.2', further: [], ports: [] };

/**
 * A pod gets the packets of other stacks on its own interface, although its route to them is on the ingress network. A strict
 * filter, which namespaces inherit from some hosts, would drop them.
 */
export function loosenReversePathFilter(): void {
  const path = (device: string): string => `/proc/sys/net/ipv4/conf/${device}/rp_filter`;
  if (['all', 'default'].some((device) => readFileSync(path(device), 'utf8').trim() === '1'))
    writeFileSync(path('all'), '2');
}

export class OwnAddresses {
  readonly #deps: Pick<OverlayDependencies, 'commands' | 'logger'>;
  /** The process whose namespace has the task's rules. */
  readonly #loaded = new WeakMap<Task, number>();
  #isSupported: boolean | null = null;

  constructor(deps: Pick<OverlayDependencies, 'commands' | 'logger'>) {
    this.#deps = deps;
  }

  /** Whether the kernel accepts the rules. */
  async isSupported(signal: AbortSignal): Promise<boolean> {
    const options = { signal, input: ownAddressRules(SAMPLE) };
    this.#isSupported ??= await this.#deps.commands(['nft', '-c', '-f', '-'], options).then(
      ({ exitCode }) => exitCode === 0,
      () => null,
    );
    return this.#isSupported === true;
  }

  /** Never rejects: most programs listen on all addresses, and work without the rules. */
  async load(task: Task, addresses: TaskAddresses, state: StartedTask, signal: AbortSignal): Promise<void> {
    const { pid } = state.pause ?? state.container;
    if (this.#loaded.get(task) === pid || !needsRules(addresses) || !(await this.isSupported(signal))) return;
    let namespace: NetworkNamespace | undefined;
    try {
      namespace = new NetworkNamespace(state.namespacePath ?? `/proc/${pid}/ns/net`);
      // The process id may be another's by now.
      const routes = namespace.run(() => readFileSync('/proc/thread-self/net/fib_trie', 'utf8'));
      const found = foundIn(addresses, routes);
      if (found === null) return;
      const options = { signal, input: ownAddressRules(found) };
      const { exitCode, stderr } = await namespace.run(() =>
        this.#deps.commands(['nft', '-f', '-'], options),
      );
      if (exitCode !== 0) throw new SwarmdError('RUNTIME', stderr);
      this.#loaded.set(task, pid);
      if (isKubernetesPod(task.spec)) namespace.run(loosenReversePathFilter);
    } catch (error) {
      if (systemErrorCode(error) !== 'ENOENT')
        this.#deps.logger.warn('a task with published ports or routes must listen on all its addresses', {
          task: task.id,
          error,
        });
    } finally {
      namespace?.close();
    }
  }
}
