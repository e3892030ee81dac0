/** Loads the rules of `plan/own-address.ts` into containers. They end with the container's network namespace. */
import { readFileSync } from 'node:fs';
import { SwarmdError, systemErrorCode } from '../base/errors.ts';
import type { Task } from '../model/objects.ts';
import { NetworkNamespace } from '../system/network-namespace.ts';
import type { OverlayDependencies } from './overlay-options.ts';
import { type AddressPair, addressPairRules } from './plan/own-address.ts';

export class AddressPairs {
  readonly #deps: Pick<OverlayDependencies, 'commands' | 'logger'>;
  /** The process whose namespace has the task's rules. */
  readonly #loaded = new WeakMap<Task, number>();
  #isSupported: boolean | null = null;

  constructor(deps: Pick<OverlayDependencies, 'commands' | 'logger'>) {
    this.#deps = deps;
  }

  /** Whether the kernel accepts the rules. */
  async isSupported(pair: AddressPair, signal: AbortSignal): Promise<boolean> {
    const options = { signal, input: addressPairRules(pair) };
    this.#isSupported ??= await this.#deps.commands(['nft', '-c', '-f', '-'], options).then(
      ({ exitCode }) => exitCode === 0,
      () => null,
    );
    return this.#isSupported === true;
  }

  /** Never rejects: most programs listen on all addresses, and work without the rules. */
  async load(task: Task, pair: AddressPair, pid: number, signal: AbortSignal): Promise<void> {
    if (this.#loaded.get(task) === pid) return;
    let namespace: NetworkNamespace | undefined;
    try {
      namespace = new NetworkNamespace(`/proc/${pid}/ns/net`);
      // The process id may be another's by now.
      const routes = namespace.run(() => readFileSync('/proc/thread-self/net/fib_trie', 'utf8'));
      if (!routes.replaceAll(/\s+/g, ' ').includes(` ${pair.own} /32 host LOCAL`)) return;
      const options = { signal, input: addressPairRules(pair) };
      const { exitCode, stderr } = await namespace.run(() =>
        this.#deps.commands(['nft', '-f', '-'], options),
      );
      if (exitCode !== 0) throw new SwarmdError('RUNTIME', stderr);
      this.#loaded.set(task, pid);
    } catch (error) {
      if (systemErrorCode(error) !== 'ENOENT')
        this.#deps.logger.warn('a task with published ports must listen on all its addresses', {
          task: task.id,
          error,
        });
    } finally {
      namespace?.close();
    }
  }
}
