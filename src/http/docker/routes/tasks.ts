/** The `/tasks` routes. */
import type { ServiceView } from '../../../model/api.ts';
import { isUpToDate } from '../../../model/task-currency.ts';
import type { Task } from '../../../model/objects.ts';
import { DockerError } from '../errors.ts';
import { type Filters, matchesLabels, matchesOne, matchesPrefix, parseFilters } from '../filters.ts';
import { type DockerResponse, type DockerRequest, param, type SwarmCalls } from '../request.ts';
import { type NetworkText, networkTexts, taskText } from '../convert/task-json.ts';
import { taskName } from '../../../model/task-template.ts';
import { decodedEcho } from '../convert/echo.ts';
import { largeEcho, type LargeIntegers } from '../convert/large-integers.ts';
import { parseExactly } from '../exact-json.ts';
import { LARGE_MIN } from '../go-json.ts';
import { awaitsImage } from '../../../model/workload/run-labels.ts';

const filterKeys = [
  '_up-to-date',
  'desired-state',
  'id',
  'label',
  'name',
  'node',
  'runtime',
  'service',
] as const;

const desiredStates: readonly string[] = ['running', 'shutdown', 'accepted'];

export async function listTasks(swarm: SwarmCalls, request: DockerRequest): Promise<Iterable<string>> {
  const { signal } = request;
  const filters = parseFilters(param(request.query, 'filters'), filterKeys);
  for (const state of filters.get('desired-state') ?? []) {
    if (!desiredStates.includes(state)) {
      throw new DockerError(500, `Invalid desired-state filter: '${state}'`);
    }
  }
  const services = await Promise.all(
    (filters.get('service') ?? []).map((ref) => swarm.call('service.inspect', { ref }, signal)),
  );
  const nodes = await Promise.all(
    (filters.get('node') ?? []).map((ref) => swarm.call('node.inspect', { ref }, signal)),
  );
  const one = { service: services.length === 1 ? (services[0]?.id ?? null) : null, node: null, stack: null };
  const tasks = await swarm.call('task.list', one, signal);
  const serviceIds = new Set<string>(services.map(({ id }) => id));
  const nodeIds = new Set<string>(nodes.map(({ id }) => id));
  const isCurrent = await currentTasks(swarm, filters, services, signal);
  const network = await networks(swarm, signal);
  const large = await largeIntegers(swarm, tasks, signal);
  return tasks
    .values()
    .filter(
      (task) =>
        (serviceIds.size === 0 || serviceIds.has(task.serviceId)) &&
        (nodeIds.size === 0 || nodeIds.has(task.nodeId)) &&
        matchesFilters(task, filters) &&
        isCurrent(task),
    )
    .map((task) => taskText(task, network, large.get(task.serviceId)));
}

/** By service id. The services are read only if a task has a 64-bit counter. */
async function largeIntegers(
  swarm: SwarmCalls,
  tasks: readonly Task[],
  signal: AbortSignal,
): Promise<Map<string, LargeIntegers | undefined>> {
  if (tasks.every(({ spec }) => spec.forceUpdate < LARGE_MIN)) return new Map();
  const services = await swarm.call('service.list', { stack: null }, signal);
  return new Map(services.map(({ id, spec }) => [id, decodedEcho(largeEcho, spec).Large]));
}

function matchesFilters(task: Task, filters: Filters): boolean {
  return (
    matchesPrefix(filters, 'id', task.id) &&
    (!filters.has('name') || matchesPrefix(filters, 'name', taskName(task))) &&
    matchesLabels(filters, 'label', task.serviceAnnotations.labels) &&
    matchesOne(filters, 'desired-state', task.desiredState) &&
    matchesOne(filters, 'runtime', 'container')
  );
}

/** The `_up-to-date` filter: only tasks of the current spec. The docker CLI uses it to show update progress. */
async function currentTasks(
  swarm: SwarmCalls,
  filters: Filters,
  known: readonly ServiceView[],
  signal: AbortSignal,
): Promise<(task: Task) => boolean> {
  const values = filters.get('_up-to-date');
  if (values === undefined || !values.includes('true')) return () => true;
  const services = known.length > 0 ? known : await swarm.call('service.list', { stack: null }, signal);
  const versions = new Map<string, ServiceView>(services.map((service) => [service.id, service]));
  return (task) => {
    const service = versions.get(task.serviceId);
    const isSameRun = (service?.jobIteration ?? 0) === (task.jobIteration ?? 0);
    return service !== undefined && isSameRun && isUpToDate(service, task) && !awaitsImage(task);
  };
}

async function networks(swarm: SwarmCalls, signal: AbortSignal): Promise<NetworkText> {
  return networkTexts(await swarm.call('network.list', { stack: null }, signal));
}

export async function inspectTask(
  swarm: SwarmCalls,
  { params, signal }: DockerRequest,
): Promise<DockerResponse> {
  const task = await swarm.call('task.inspect', { ref: params['id'] ?? '' }, signal);
  const large = (await largeIntegers(swarm, [task], signal)).get(task.serviceId);
  return { status: 200, body: parseExactly(taskText(task, await networks(swarm, signal), large)) };
}
