/** The resource metrics API, which `kubectl top` and k9s read. The nodes measure when it is asked. */
import { setTimeout } from 'node:timers/promises';
import { hasCode } from '../../base/errors.ts';
import type { TaskStatsView } from '../../model/api.ts';
import { utcText } from '../../model/cron.ts';
import { type KubernetesDocument, listAt } from '../../model/kubernetes/document.ts';
import type { TaskSpec } from '../../model/spec.ts';
import { apiVersionOf } from '../../manager/controllers/kubernetes/schema/resources.ts';
import { notFound } from '../../manager/controllers/kubernetes/schema/status.ts';
import { textAt } from '../../manager/controllers/kubernetes/views/fields.ts';
import { type Call, callMethod, objectQueryOf } from './call.ts';
import { jsonReply, listReply, type Reply } from './replies.ts';

/** The time between the two readings of a pod's CPU counter. */
const WINDOW_MS = 1_000;
/** About the time between a node's readings of its host. */
const HOST_WINDOW = '3s';
/** With more services, one call for all tasks costs less than a call for each service. */
const SERVICE_CALLS_MAX = 8;

type Reading = TaskStatsView['tasks'][number];

function usageOf(cpus: number, memoryBytes: number): object {
  return { cpu: `${Math.round(cpus * 1e9)}n`, memory: `${Math.round(memoryBytes / 1024)}Ki` };
}

/** @param measure returns undefined for an object without a measurement, which is left out. */
function metricsReply(
  { resource, target }: Call,
  objects: readonly KubernetesDocument[],
  measure: (uid: string, object: KubernetesDocument) => object | undefined,
  warnings: readonly string[] = [],
): Reply {
  const type = { kind: resource.kind, apiVersion: apiVersionOf(resource) };
  const timestamp = utcText(Date.now());
  const items = objects.flatMap((object) => {
    const { name, namespace, labels, uid = '' } = object.metadata;
    const metadata = { name, namespace, labels, creationTimestamp: timestamp };
    const measured = measure(uid, object);
    return measured === undefined ? [] : { ...type, metadata, timestamp, ...measured };
  });
  const list = { ...type, kind: `${type.kind}List`, metadata: {}, items };
  if (target.name === '') return listReply(list, warnings);
  if (items[0] === undefined) throw notFound(resource, target.name);
  return jsonReply(items[0]);
}

export async function nodeMetrics(call: Call): Promise<Reply> {
  const { reader, signal, caller } = call;
  const { items } = await reader.list({ ...objectQueryOf(call), kind: 'Node' }, signal, caller);
  const nodes = items.map(({ metadata }) => metadata.uid ?? '');
  const usages = nodes.length === 0 ? {} : await callMethod(call, 'node.usage', { nodes });
  const measure = (uid: string): object | undefined => {
    const host = usages[uid];
    return host && { window: HOST_WINDOW, usage: usageOf(host.cpus.used, host.memoryBytes.used) };
  };
  const warnings = caller.stacks === null ? [] : ['only a role over all stacks sees what the nodes use'];
  return metricsReply(call, items, measure, warnings);
}

async function readTasks(call: Call, services: ReadonlySet<string>): Promise<Reading[]> {
  const calls = (services.size > SERVICE_CALLS_MAX ? [null] : [...services]).map(async (service) => {
    try {
      return (await callMethod(call, 'task.stats', { service })).tasks;
    } catch (error) {
      if (hasCode(error, 'NOT_FOUND')) return [];
      throw error;
    }
  });
  return (await Promise.all(calls)).flat();
}

export async function podMetrics(call: Call): Promise<Reply> {
  const { reader, signal, caller } = call;
  const query = { ...objectQueryOf(call), kind: 'Pod' };
  const { items } = await reader.list(query, signal, caller);
  const services = await reader.servicesOf(query, signal, caller);
  const ids = new Set(services.values().map(({ id }) => id));
  const earlier = new Map((await readTasks(call, ids)).map((one) => [one.taskId, one]));
  if (earlier.size > 0) await setTimeout(WINDOW_MS, undefined, { signal });
  const later = new Map<string, Reading>();
  for (const one of await readTasks(call, ids)) later.set(one.taskId, one).set(one.serviceId, one);
  return metricsReply(call, items, (uid, pod) => {
    // A workload's pod has its task's id. A stored Pod has a UUID, and a service of its own.
    const last = later.get(uid.includes('-') ? (services.get(uid)?.id ?? '') : uid);
    const first = last && earlier.get(last.taskId);
    if (last === undefined || first === undefined) return undefined;
    const windowMs = Math.max(1, Math.round(last.atMs - first.atMs));
    const task = services.get(uid)?.spec.task;
    const before = sharesOf(first, pod, task);
    const containers = sharesOf(last, pod, task).map(({ name, cpuNanos, memoryBytes }) => {
      // A container that restarts begins to count again.
      const usedNanos = Math.max(0, cpuNanos - (before.find((one) => one.name === name)?.cpuNanos ?? 0));
      return { name, usage: usageOf(usedNanos / (windowMs * 1e6), memoryBytes) };
    });
    return { window: `${windowMs}ms`, containers };
  });
}

/** What each container uses, under the name that the pod gives it. */
function sharesOf(
  reading: Reading,
  pod: KubernetesDocument,
  task: TaskSpec | undefined,
): NonNullable<Reading['containers']> {
  const names = listAt(pod, 'spec', 'containers').map((one) => textAt(one, 'name'));
  // A node of 0.3.0 measures a pod as a whole.
  if (reading.containers === undefined) return [{ ...reading, name: names.join('+') }];
  const sidecars = new Set([...reading.containers, ...(task?.sidecars ?? [])].map(({ name }) => name));
  const main = names.find((name) => !sidecars.has(name)) ?? names[0] ?? '';
  return reading.containers.map((one) => ({ ...one, name: one.name || main }));
}
