/** The three managers of a soak, calls that outlast a change of leader, and the changes themselves. */
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import {
  type ApiMethod,
  type ApiParams,
  type ApiResult,
  connectApi,
  SwarmdError,
} from '../../src/client/index.ts';
import type { Connection, ErrorCode } from '../../src/client/index.ts';
import { type EngineNode, startEngineCluster } from '../../test/e2e/lib/engine-cluster.ts';
import { type Host, makeTestBed, type TestBed } from '../../test/e2e/lib/hosts.ts';
import { makeBusyboxImage } from '../../test/e2e/lib/images.ts';
import { checkoutCommand } from '../../test/support/swarmd-command.ts';
import { waitFor } from '../../test/support/wait.ts';

/** How long anything may take before the run fails. */
export const STEP_TIMEOUT_MS = 300_000;
const RETRIED: readonly ErrorCode[] = [
  'NO_LEADER',
  'OUTCOME_UNKNOWN',
  'UNAVAILABLE',
  'DEADLINE_EXCEEDED',
  'CONFLICT',
];
const EXECUTABLE = process.env['SWARMD_TEST_BINARY'];
const CLUSTER_FLAGS = [...(EXECUTABLE ? [] : ['--cert-expiry', '5m']), '--task-history-limit', '2'];

/** A host gets its own copy of the executable, so that it shares no pages with the others. */
function programOn({ directory }: Host): readonly string[] {
  if (!EXECUTABLE)
    return checkoutCommand.toSpliced(1, 0, '--import', join(import.meta.dirname, 'preload.ts'));
  const copy = join(directory, 'swarmd');
  copyFileSync(EXECUTABLE, copy);
  return [copy];
}

export class SoakCluster {
  readonly bed: TestBed;
  readonly nodes: readonly EngineNode[];
  /** Calls that were repeated, by error code. */
  readonly retries: Record<string, number> = {};
  readonly #clients: readonly Connection[];
  #calls = 0;
  /** The node that is partitioned or suspended. */
  #absent: EngineNode | null = null;

  private constructor(bed: TestBed, nodes: readonly EngineNode[]) {
    this.bed = bed;
    this.nodes = nodes;
    this.#clients = nodes.map(({ daemon }) => connectApi(`unix://${daemon.socketPath}`));
  }

  /** The bed is removed when the process exits. */
  static async start(): Promise<SoakCluster> {
    const bed = await makeTestBed({ hosts: 3 });
    // A bridge without an address of its own changes it when a port leaves.
    await bed.router.run(['ip', 'link', 'set', 'br0', 'address', '02:00:00:00:00:fe']);
    const flags = ['--keep-images', '1m', '--keep-volumes', '1m'];
    const nodes = await startEngineCluster(
      bed.hosts,
      bed.hosts.map((host, index) => ({
        role: 'manager',
        // Each daemon has its own session, as under a service manager.
        command: ['setsid', ...programOn(host)],
        flags: index === 0 ? [...flags, ...CLUSTER_FLAGS] : flags,
      })),
    );
    await Promise.all(nodes.map(({ engine }) => makeBusyboxImage(engine)));
    const cluster = new SoakCluster(bed, nodes);
    const { meta, spec } = await cluster.call('cluster.inspect', {});
    await cluster.call('cluster.update', {
      version: meta.version,
      spec: { ...spec, historyMaxAgeMs: 60_000 },
    });
    return cluster;
  }

  /** Calls the managers in turn, and repeats a call that a change of leader has failed. */
  async call<M extends ApiMethod>(method: M, params: ApiParams<M>): Promise<ApiResult<M>> {
    const signal = AbortSignal.timeout(STEP_TIMEOUT_MS);
    for (;;) {
      const index = this.#calls++ % this.nodes.length;
      if (this.nodes[index] === this.#absent) continue;
      try {
        return await (this.#clients[index] as Connection).call(method, params, { signal });
      } catch (error) {
        if (!(error instanceof SwarmdError) || !RETRIED.includes(error.code)) throw error;
        this.retries[error.code] = (this.retries[error.code] ?? 0) + 1;
        await pause(200, undefined, { signal });
      }
    }
  }

  /** Suspends the leader's daemon, or unplugs its host, until another manager leads. No process ends. */
  async changeLeader(how: 'suspend' | 'partition'): Promise<void> {
    const leader = await this.#leaderAmong(this.nodes);
    const port = ['ip', 'link', 'set', `port-${leader.host.name}`];
    this.#absent = leader;
    if (how === 'suspend') leader.daemon.signal('SIGSTOP');
    else await this.bed.router.run([...port, 'nomaster']);
    await this.#leaderAmong(this.nodes.filter((node) => node !== leader));
    if (how === 'suspend') leader.daemon.signal('SIGCONT');
    else await this.bed.router.run([...port, 'master', 'br0']);
    await this.#leaderAmong(this.nodes);
    this.#absent = null;
  }

  /** Waits until all of `nodes` follow one of them. */
  async #leaderAmong(nodes: readonly EngineNode[]): Promise<EngineNode> {
    return await waitFor(
      'a leader',
      async () => {
        const infos = await Promise.all(nodes.map(({ daemon }) => daemon.call('info', {})));
        return nodes.find(({ id }) => infos.every(({ raft }) => raft?.leaderNodeId === id));
      },
      { timeoutMs: STEP_TIMEOUT_MS, everyMs: 200 },
    );
  }
}
