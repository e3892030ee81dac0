/**
 * Runs the public Kubernetes and Marathon units with stand-ins on two test hosts, and calls every name and TCP port:
 * `npm run test:slow -- corpus [PART-OF-A-NAME...]`, as root. A unit's name is like
 * `kubernetes/058-sock-shop`.
 */
import assert from 'node:assert/strict';
import type { StackSource } from '../../src/stacks/compose/load-stack.ts';
import type { Format } from '../../src/stacks/formats/detect.ts';
import type { Task } from '../../src/model/objects.ts';
import type { ServiceSpec } from '../../src/model/spec.ts';
import { describeTask } from '../e2e/lib/daemon.ts';
import { type EngineNode, startEngineCluster } from '../e2e/lib/engine-cluster.ts';
import { makeTestBed } from '../e2e/lib/hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from '../e2e/lib/images.ts';
import { deployUnit, loadUnit, readers, tasksOf } from '../support/corpus/deploy.ts';
import type { Expected, Workload } from '../support/corpus/expected.ts';
import { keepsRunning, manifestsOf } from '../support/corpus/kubernetes.ts';
import { publicUnits } from '../support/fixtures/public-units.ts';
import { readData } from '../support/shared-data.ts';
import { waitFor } from '../support/wait.ts';
import { callsOf, scriptOf, wrongCalls } from './calls.ts';
import { BUSYBOX, withStandIns } from './stand-ins.ts';

const CLIENT = 'corpus-client';
const TIMEOUT_MS = 120_000;

/** One more file, with the client in the unit's own format. */
function clientFile(format: Format, sources: readonly StackSource[]): StackSource {
  const client =
    format === 'marathon'
      ? { id: CLIENT, container: { docker: { image: BUSYBOX_IMAGE, network: 'BRIDGE', portMappings: [] } } }
      : {
          apiVersion: 'v1',
          kind: 'Pod',
          metadata: { name: CLIENT, namespace: manifestsOf(sources).find(keepsRunning)?.metadata.namespace },
          spec: { containers: [{ name: CLIENT, image: BUSYBOX_IMAGE }] },
        };
  return { file: `${CLIENT}.json`, text: JSON.stringify(client) };
}

/** How many tasks must have started. A job has at least one, unless it waits for its time. */
function countOf({ mode, schedule }: ServiceSpec, nodes: number): number {
  if (mode.kind === 'replicated') return mode.replicas;
  if (mode.kind === 'global') return nodes;
  return schedule === undefined ? 1 : 0;
}

class Run {
  readonly #nodes: readonly EngineNode[];
  readonly #manager: EngineNode;
  readonly #stack: string;

  constructor(nodes: readonly EngineNode[], stack: string) {
    this.#nodes = nodes;
    this.#manager = nodes[0] as EngineNode;
    this.#stack = stack;
  }

  /** Resolves to a summary, and rejects if the unit does not do what its files promise. */
  async check(format: Format, own: readonly StackSource[]): Promise<string> {
    if (loadUnit(own, this.#stack) === null) return 'refused';
    const sources = [...own, clientFile(format, own)];
    const expected = readers[format](sources);
    const plan = withStandIns(
      loadUnit(sources, this.#stack) ?? assert.fail('refused with the client'),
      expected,
    );
    await deployUnit(this.#manager.daemon.socketPath, plan);
    try {
      const tasks = await this.#started(plan.services);
      // Policies tell callers apart, so then every workload calls.
      const callers = expected.workloads.filter(({ key }) => key === CLIENT || expected.allows !== undefined);
      let calls = 0;
      for (const caller of callers) calls += await this.#call(expected, caller, tasks);
      return `${tasks.length} tasks, ${calls} calls`;
    } finally {
      await this.#manager.daemon.run('stack', 'rm', this.#stack);
      await waitFor('the stack to go', async () => (await this.#tasks()).length === 0, {
        timeoutMs: TIMEOUT_MS,
        everyMs: 500,
      });
    }
  }

  #tasks(): Promise<readonly Task[]> {
    return this.#manager.daemon.call('task.list', { service: null, node: null, stack: null });
  }

  /** No task may fail on the way. */
  async #started(services: readonly ServiceSpec[]): Promise<readonly Task[]> {
    const isUp = ({ status }: Task): boolean =>
      status.state === 'complete' || (status.state === 'running' && status.healthy !== false);
    const hasFailed = ({ status }: Task): boolean => status.state === 'failed' || status.state === 'rejected';
    const look = async (): Promise<readonly Task[]> => {
      const tasks = await this.#tasks();
      if (tasks.some(hasFailed)) return tasks;
      for (const spec of services) {
        const own = tasks.filter(({ serviceAnnotations }) => serviceAnnotations.name === spec.name);
        const isDone = own.length >= countOf(spec, this.#nodes.length) && own.every(isUp);
        assert.ok(isDone, `${spec.name}: ${own.map(describeTask).join('; ')}`);
      }
      return tasks;
    };
    const tasks = await waitFor('the tasks', look, { timeoutMs: TIMEOUT_MS, everyMs: 500 });
    const failed = tasks
      .filter(hasFailed)
      .map((task) => `${task.serviceAnnotations.name}: ${describeTask(task)}`);
    assert.ok(failed.length === 0, failed.join('\n'));
    return tasks;
  }

  /** Repeats the calls until the nodes have the records of all tasks. Resolves to their number. */
  async #call(expected: Expected, caller: Workload, tasks: readonly Task[]): Promise<number> {
    const all = callsOf(expected, caller, this.#stack, tasks);
    const calls = all.filter(({ name, fullName }) => caller.key === CLIENT || name === fullName);
    const [task] = tasksOf(tasks, this.#stack, caller);
    const node =
      this.#nodes.find(({ id }) => id === task?.nodeId) ?? assert.fail(`${caller.key} has no task`);
    const container = task?.status.container?.containerId ?? '';
    const look = async (): Promise<true> => {
      const wrong = wrongCalls(
        calls,
        await node.docker('exec', container, BUSYBOX, 'sh', '-c', scriptOf(calls)),
      );
      assert.ok(wrong.length === 0, wrong.join('\n'));
      return true;
    };
    await waitFor(`the calls of ${caller.key}`, look, { timeoutMs: 20_000, everyMs: 500 });
    return calls.length;
  }
}

const parts = process.argv.slice(2);
const units = (['kubernetes', 'marathon'] as const)
  .flatMap((format) =>
    Array.from(publicUnits(format, readData), ([unit, sources]) => ({
      format,
      name: `${format}/${unit}`,
      sources,
    })),
  )
  .filter(({ name }) => parts.length === 0 || parts.some((part) => name.includes(part)));
assert.ok(units.length > 0, 'no unit has such a name');

const bed = await makeTestBed({ hosts: 2 });
try {
  const nodes = await startEngineCluster(bed.hosts, [{ role: 'manager' }, { role: 'worker' }]);
  await Promise.all(nodes.map(({ engine }) => makeBusyboxImage(engine)));
  let failures = 0;
  for (const [index, { format, name, sources }] of units.entries()) {
    try {
      console.log(`ok      ${name}: ${await new Run(nodes, `u${index}`).check(format, sources)}`);
    } catch (error) {
      failures++;
      console.log(`FAILED  ${name}: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
  console.log(`${failures} of ${units.length} units failed`);
  if (failures > 0) process.exitCode = 1;
} finally {
  bed.remove();
}
