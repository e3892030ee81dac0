/**
 * Links pods to the ingress network (`plan/pod-link.ts`). A link ends with its pod's network namespace.
 * Invariant: a pod has one attempt at a time, and each repairs what an earlier one, or an earlier daemon, left undone.
 */
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { SwarmdError, systemErrorCode } from '../base/errors.ts';
import type { Task } from '../model/objects.ts';
import { deviceIndex, NetworkNamespace } from '../system/network-namespace.ts';
import type { IngressLink, StartedTask, TaskNetworking } from '../worker/types.ts';
import type { OverlayDependencies } from './overlay-options.ts';
import { loosenReversePathFilter } from './own-addresses.ts';
import { bareAddress } from './plan/family.ts';
import { localAddresses } from './plan/own-address.ts';
import { nodeDevice, pairCommand, POD_DEVICE, podCommands, podRules, REPLY_RULE } from './plan/pod-link.ts';

export class PodLinks {
  readonly #deps: Pick<OverlayDependencies, 'commands' | 'logger'>;
  readonly #attempts = new Map<string, Promise<void>>();
  /** By the node's end of each link: the pod's pause process, the link, and the index which its bridge had. */
  readonly #joined = new Map<
    string,
    { readonly pid: number; readonly link: IngressLink; readonly index: number }
  >();

  constructor(deps: Pick<OverlayDependencies, 'commands' | 'logger'>) {
    this.#deps = deps;
  }

  /** `prepare` creates the bridge. Never rejects. */
  async connect(
    task: Task,
    { pause }: StartedTask,
    prepare: () => Promise<TaskNetworking>,
    signal: AbortSignal,
  ): Promise<void> {
    if (pause === undefined) return;
    const attempt = Promise.resolve(this.#attempts.get(task.id))
      .then(prepare)
      .then(({ ingressLink: link }) => link && this.#connect(task, pause.pid, link, signal))
      .catch((error: unknown) => {
        if (systemErrorCode(error) !== 'ENOENT' && !signal.aborted)
          this.#deps.logger.warn('cannot link a pod to the ingress network; retrying', {
            task: task.id,
            error,
          });
      });
    this.#attempts.set(task.id, attempt);
    await attempt;
    if (this.#attempts.get(task.id) === attempt) this.#attempts.delete(task.id);
  }

  async #connect(task: Task, pid: number, link: IngressLink, signal: AbortSignal): Promise<void> {
    const device = nodeDevice(task.id);
    const joined = this.#joined.get(device);
    // A pod that begins anew has another namespace, and a bridge that is created again has another index.
    if (joined?.pid === pid && joined.index === deviceIndex(link.bridge) && deviceIndex(device) !== 0) return;
    const ip = (...lines: string[]): Promise<void> => this.#run('ip -batch -', lines, signal);
    const namespace = new NetworkNamespace(`/proc/${pid}/ns/net`);
    try {
      const local = localAddresses(
        namespace.run(() => readFileSync('/proc/thread-self/net/fib_trie', 'utf8')),
      );
      // The process id may be another's by now.
      if (!local.has(link.own)) return;
      if (!local.has(bareAddress(link.address))) {
        if (deviceIndex(device) !== 0) await ip(`link del ${device}`);
        await ip(pairCommand(task.id, link, namespace.path));
        namespace.run(() => configure(link));
        await namespace.run(() => this.#run('nft -f -', [podRules(link)], signal));
        await namespace.run(() => ip(`rule del ${REPLY_RULE}`)).catch(() => {});
        await namespace.run(() => ip(...podCommands(link)));
      }
    } finally {
      namespace.close();
    }
    this.#joined.set(device, { pid, link, index: 0 });
    await this.rejoin(signal);
  }

  /** The engine does not know the links, so `docker network prune` removes their bridge, which is then created again. */
  async rejoin(signal: AbortSignal): Promise<void> {
    for (const [device, { pid, link, index: before }] of this.#joined) {
      const { bridge, mac } = link;
      const index = deviceIndex(bridge);
      if (deviceIndex(device) === 0) this.#joined.delete(device);
      else if (index !== before && index !== 0) {
        await this.#run('ip -batch -', [`link set ${device} master ${bridge} up`], signal);
        // The pod never speaks first here, and the bridge may have learned its address on another node.
        await this.#run('bridge -batch -', [`fdb replace ${mac} dev ${device} master static`], signal);
        this.#joined.set(device, { pid, link, index });
      }
    }
  }

  async #run(command: string, lines: readonly string[], signal: AbortSignal): Promise<void> {
    const input = `${lines.join('\n')}\n`;
    const { exitCode, stderr } = await this.#deps.commands(command.split(' '), { signal, input });
    if (exitCode !== 0) throw new SwarmdError('RUNTIME', stderr);
  }
}

function configure({ address6 }: IngressLink): void {
  loosenReversePathFilter();
  const path = `/proc/sys/net/ipv6/conf/${POD_DEVICE}/disable_ipv6`;
  if (existsSync(path)) writeFileSync(path, address6 === undefined ? '1' : '0');
}
