/** Deploying files on a cluster with engines, and looking at the result from inside its tasks. */
import assert from 'node:assert/strict';
import type { Task } from '../../../src/model/objects.ts';
import { waitFor } from '../../support/wait.ts';
import type { Daemon } from '../lib/daemon.ts';
import type { EngineNode } from '../lib/engine-cluster.ts';

/** Many containers start at once, on one machine. */
export const slow = { timeoutMs: 240_000, everyMs: 250 };

/** Repeats `check` until it no longer throws. */
export async function eventually(what: string, check: () => Promise<void>): Promise<void> {
  await waitFor(what, () => check().then(() => true), slow);
}

/** Commands and questions go to the first node whose daemon runs. */
export class TrialCluster {
  readonly nodes: readonly EngineNode[];

  constructor(nodes: readonly EngineNode[]) {
    this.nodes = nodes;
  }

  get manager(): Daemon {
    const node = this.nodes.find(({ daemon }) => daemon.running);
    assert.ok(node, 'no daemon runs');
    return node.daemon;
  }

  /** Runs a command that must succeed; returns all of its output. */
  async swarmd(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.manager.cli(args, slow);
    assert.equal(code, 0, `swarmd ${args.join(' ')}\n${stdout}${stderr}`);
    return `${stdout}${stderr}`;
  }

  /** Deploys files, which must cause no warning. It does not wait for the tasks. */
  async deploy(stack: string, ...files: string[]): Promise<void> {
    await this.swarmd('stack', 'deploy', '--strict', ...files.flatMap((file) => ['-c', file]), stack);
  }

  /** The tasks of a service that are meant to run, by slot. */
  async wanted(service: string): Promise<Task[]> {
    const tasks = await this.manager.tasks(service);
    return tasks.filter(({ desiredState }) => desiredState === 'running').toSorted((a, b) => a.slot - b.slot);
  }

  /** Waits until exactly `count` tasks of a service are ready, and returns them by slot. */
  async ready(service: string, count: number): Promise<Task[]> {
    const probe = async (): Promise<Task[]> => {
      const tasks = (await this.wanted(service)).filter(isReady);
      if (tasks.length === count) return tasks;
      const all = await this.manager.tasks(service);
      throw new Error(all.map(({ slot, status }) => `\n${slot}: ${JSON.stringify(status)}`).join(''));
    };
    return await waitFor(`${count} ready tasks of ${service}`, probe, slow);
  }

  nodeOf(task: Task | undefined): EngineNode {
    const node = this.nodes.find(({ id }) => id === task?.nodeId);
    assert.ok(node, 'the task has no node');
    return node;
  }

  /** Runs a script, which must succeed, in a task's main container; returns its output. */
  async sh(task: Task | undefined, script: string): Promise<string> {
    const { engine } = this.nodeOf(task);
    const { code, output } = await engine.execInContainer(containerOf(task), ['sh', '-ec', script]);
    assert.equal(code, 0, `${script}\n${output}`);
    return output.trim();
  }

  /** The IPv4 addresses of a name as a task's resolver gives them, in order. */
  async resolve(task: Task | undefined, name: string): Promise<string[]> {
    const output = await this.sh(task, `nslookup -type=a ${name}`);
    return [...output.matchAll(/^Address: ([\d.]+)$/gm)].map(([, address = '']) => address).toSorted();
  }

  /** When the engine started a task's main container, in wall-clock milliseconds. */
  async startedAt(task: Task | undefined): Promise<number> {
    const request = { method: 'GET', path: `/containers/${containerOf(task)}/json` } as const;
    const { State } = await this.nodeOf(task).engine.callJson<{ State: { StartedAt: string } }>(request);
    return Date.parse(State.StartedAt);
  }
}

export function isReady({ status }: Task): boolean {
  return status.state === 'running' && status.healthy !== false;
}

export function containerOf(task: Task | undefined): string {
  assert.ok(task?.status.container, 'the task has no container');
  return task.status.container.containerId;
}
