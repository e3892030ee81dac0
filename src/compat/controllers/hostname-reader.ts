/**
 * Learns the host names of a project's containers on nodes before feature level 9, which report none
 * (ADR 141). It copies `/etc/hostname` out of each, which needs no program there and works after an exit too.
 */
import type { Clock } from '../../base/clock.ts';
import { errorMessage } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import type { NodeId } from '../../model/ids.ts';
import type { Task } from '../../model/objects.ts';
import type { ChannelFrame, ChannelRequest } from '../../model/task-io.ts';
import { traitsOf } from '../../model/workload/traits.ts';
import type { RpcConnection } from '../../rpc/types.ts';
import { parseHostnameFile, tasksWithUnknownName } from '../planning/former-hostnames.ts';
import type { Change } from '../../manager/state/actions.ts';
import type { Proposer } from '../../manager/state/actions.ts';
import type { StateView } from '../../manager/state/view.ts';
import { Rounds } from '../../manager/controllers/rounds.ts';

export interface HostnameReaderDependencies {
  readonly view: StateView;
  readonly proposer: Proposer;
  connectionOf(nodeId: NodeId): RpcConnection | null;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A round looks at all tasks of the older nodes, so changes are handled together. */
const BATCH_MS = 200;
/** How soon to look again for a node's connection, or for a task whose next attempt is due. */
const POLL_MS = 1_000;
/** The delay after a task's first failed attempt. It doubles, since a pruned container never answers. */
const RETRY_MS = 1_000;
const READ_TIMEOUT_MS = 10_000;
/** The archive of one small file is a block with its header, and then a block with its text. */
const TAR_BLOCK_BYTES = 512;

export class HostnameReader {
  readonly #dependencies: HostnameReaderDependencies;
  readonly #abort = new AbortController();
  readonly #rounds: Rounds;
  /** A task that has changed is another object, and so is tried again at once. */
  readonly #retries = new WeakMap<Task, { readonly delayMs: number; readonly dueMs: number }>();

  constructor(dependencies: HostnameReaderDependencies) {
    this.#dependencies = dependencies;
    this.#rounds = new Rounds(dependencies.clock, () => this.#round());
    this.#rounds.runWithin(0);
  }

  changed(changes: readonly Change[]): void {
    for (const { table, after } of changes) {
      const keepsName =
        table === 'task' && after !== null && traitsOf(after.serviceAnnotations).keepsHostname;
      if (table === 'cluster') this.#rounds.runWithin(0);
      else if (table === 'node' || table === 'service' || keepsName) this.#rounds.runWithin(BATCH_MS);
    }
  }

  stop(): Promise<void> {
    this.#abort.abort(new Error('no longer the leader'));
    return this.#rounds.stop();
  }

  async #round(): Promise<void> {
    const byNode = Map.groupBy(tasksWithUnknownName(this.#dependencies.view), ({ nodeId }) => nodeId);
    await Promise.all(
      byNode.values().map(async (tasks) => {
        for (const task of tasks) await this.#learn(task);
      }),
    );
    if (byNode.size > 0) this.#rounds.runWithin(POLL_MS);
  }

  /** Never rejects. */
  async #learn(task: Task): Promise<void> {
    const { clock, connectionOf, proposer, log } = this.#dependencies;
    const connection = connectionOf(task.nodeId as NodeId);
    const { delayMs = RETRY_MS, dueMs = -Infinity } = this.#retries.get(task) ?? {};
    if (connection === null || dueMs > clock.monotonicMs() || this.#abort.signal.aborted) return;
    const timeout = new AbortController();
    const timer = clock.setTimer(READ_TIMEOUT_MS, () => timeout.abort(new Error('the node did not answer')));
    const signal = AbortSignal.any([this.#abort.signal, timeout.signal]);
    try {
      const patch = { foundHostname: await readHostname(connection, task, signal) };
      await proposer.propose([{ kind: 'patch-task', id: task.id, patch, expect: null }], signal);
    } catch (error) {
      if (!this.#retries.has(task) && !this.#abort.signal.aborted)
        log.warn("failed to read a task's host name", { task: task.id, error: errorMessage(error) });
      this.#retries.set(task, { delayMs: 2 * delayMs, dueMs: clock.monotonicMs() + delayMs });
    } finally {
      timer.cancel();
    }
  }
}

async function readHostname(connection: RpcConnection, { id }: Task, signal: AbortSignal): Promise<string> {
  const request: ChannelRequest = { taskId: id, purpose: { kind: 'copy-out', path: '/etc/hostname' } };
  const stream = connection.openStream('worker.channel', request, { signal });
  let archive = Buffer.alloc(0);
  try {
    for await (const frame of stream as AsyncIterable<ChannelFrame>) {
      if (frame.kind === 'data') archive = Buffer.concat([archive, frame.bytes]);
      if (archive.length >= 2 * TAR_BLOCK_BYTES) break;
    }
  } finally {
    stream.destroy();
  }
  const name = parseHostnameFile(
    archive.toString('latin1', TAR_BLOCK_BYTES, 2 * TAR_BLOCK_BYTES).replaceAll('\0', ''),
  );
  if (name === undefined) throw new Error('/etc/hostname has no default host name');
  return name;
}
