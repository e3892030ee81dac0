/**
 * The daemon's side of the consensus thread: starts it, and exposes it to the manager as a Raft node. An unexpected
 * exit of the thread is fatal to the daemon.
 */
import type { Worker } from 'node:worker_threads';
import { SwarmdError, toSwarmdError } from '../../base/errors.ts';
import type { Logger } from '../../base/log.ts';
import { MessageBatch, transferList, unpackError, unpackMessages } from '../transport/thread-port.ts';
import type { FromDriver } from '../transport/thread-messages.ts';
import { RaftNode } from '../node.ts';
import type { LogKeys } from '../storage/encryption.ts';
import type { RaftNodeEvents } from '../types.ts';
import type { ServerCredentials } from '../../rpc/types.ts';
import { startThread } from '../../system/program.ts';
import type { ConsensusSettings, FromConsensus, ToConsensus } from './messages.ts';

/** The thread's heap limit. Log entries are held outside the heap. */
const HEAP_MB_MAX = 512;

/** A running consensus thread. */
export class ConsensusThread {
  readonly node: RaftNode;
  readonly #worker: Worker;
  readonly #log: Logger;
  readonly #opening = Promise.withResolvers<number>();
  #isOpen = false;
  #isEnded = false;
  #port = 0;

  /** Starts a thread and opens its log. Rejects as `RaftNode.open` does. */
  static async open(
    settings: ConsensusSettings,
    events: RaftNodeEvents,
    log: Logger,
  ): Promise<ConsensusThread> {
    const thread = new ConsensusThread(settings, events, log);
    try {
      thread.#port = await thread.#opening.promise;
    } catch (error) {
      thread.#isEnded = true;
      await thread.#worker.terminate();
      throw error;
    }
    thread.#isOpen = true;
    return thread;
  }

  private constructor(settings: ConsensusSettings, events: RaftNodeEvents, log: Logger) {
    this.#log = log;
    this.#worker = startThread('raft/thread/worker', {
      workerData: settings,
      name: 'consensus',
      resourceLimits: { maxOldGenerationSizeMb: HEAP_MB_MAX },
    });
    const batch = new MessageBatch((packed) => this.#post({ kind: 'raft', packed }));
    this.node = new RaftNode(events, (message) => {
      if (!this.#isEnded) batch.post(message);
      else if (message.kind === 'stop') queueMicrotask(() => this.node.take({ kind: 'stopped' }));
    });
    this.#worker.on('message', (message: FromConsensus) => this.#onMessage(message));
    this.#worker.on('error', (error: unknown) => this.#onEnd(toSwarmdError(error)));
    this.#worker.on('exit', (code) => {
      this.#onEnd(new SwarmdError('INTERNAL', `the consensus thread exited with code ${code}`));
    });
  }

  /** The Raft port, on which the thread listens for peers. */
  get port(): number {
    return this.#port;
  }

  setCredentials(credentials: ServerCredentials): void {
    this.#post({ kind: 'credentials', credentials });
  }

  /** Changes the log's encryption keys, or turns encryption off. */
  setKeys(keys: LogKeys): void {
    this.#post({ kind: 'keys', keys });
  }

  /** Makes the thread reject the nodes that were removed from the cluster. */
  block(nodeIds: readonly string[]): void {
    this.#post({ kind: 'blocked', nodeIds });
  }

  #post(message: ToConsensus): void {
    if (this.#isEnded) return;
    this.#worker.postMessage(message, message.kind === 'raft' ? transferList(message.packed) : []);
  }

  #onMessage(message: FromConsensus): void {
    switch (message.kind) {
      case 'raft':
        return this.#take(unpackMessages<FromDriver>(message.packed));
      case 'opened':
        return this.#opening.resolve(message.port);
      case 'not-opened':
        return this.#opening.reject(unpackError(message.error));
      case 'log':
        return this.#log[message.level](message.message, message.fields);
    }
  }

  #take(messages: readonly FromDriver[]): void {
    try {
      for (const message of messages) {
        if (message.kind === 'stopped') this.#isEnded = true;
        this.node.take(message);
      }
    } catch (error) {
      const failure = error instanceof Error ? error : toSwarmdError(error);
      this.#opening.reject(failure);
      if (this.#isOpen) this.node.fail(failure);
    }
  }

  #onEnd(error: Error): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#opening.reject(error);
    if (this.#isOpen) this.node.take({ kind: 'fatal', error });
  }
}
