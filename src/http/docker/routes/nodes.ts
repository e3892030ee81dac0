/** The `/nodes` routes. */
import type { NodeView } from '../../../model/api.ts';
import { isNodeUp } from '../../../model/objects.ts';
import type { NodeSpec } from '../../../model/spec.ts';
import { withEcho } from '../convert/echo.ts';
import { DockerError, managerError } from '../errors.ts';
import { type Filters, matchesLabels, matchesOne, matchesPrefix, parseFilters } from '../filters.ts';
import { nodeToDocker } from '../convert/objects.ts';
import {
  type DockerResponse,
  type DockerRequest,
  flag,
  objectVersion,
  param,
  readBody,
  type SwarmCalls,
} from '../request.ts';
import { type DockerNodeSpec, nodeSpec } from '../schema.ts';
import { trustOf } from '../convert/trust.ts';
import { omitZero } from '../convert/values.ts';

const filterKeys = ['id', 'label', 'membership', 'name', 'node.label', 'role'] as const;

export async function listNodes(
  swarm: SwarmCalls,
  { query, signal }: DockerRequest,
): Promise<Iterable<object>> {
  const filters = parseFilters(param(query, 'filters'), filterKeys);
  requireKnown(filters, 'role', ['manager', 'worker']);
  requireKnown(filters, 'membership', ['accepted', 'pending']);
  const nodes = await swarm.call('node.list', {}, signal);
  const trust = trustOf(await swarm.call('cluster.inspect', {}, signal));
  return nodes
    .values()
    .filter((node) => matchesFilters(node, filters))
    .map((node) => nodeToDocker(node, trust));
}

function requireKnown(filters: Filters, key: string, values: readonly string[]): void {
  const wrong = (filters.get(key) ?? []).find((value) => !values.includes(value));
  if (wrong !== undefined) throw new DockerError(500, `Invalid ${key} filter: '${wrong}'`);
}

function matchesFilters({ id, spec, description }: NodeView, filters: Filters): boolean {
  return (
    matchesPrefix(filters, 'id', id) &&
    matchesPrefix(filters, 'name', description.hostname) &&
    matchesLabels(filters, 'label', description.engineLabels) &&
    matchesLabels(filters, 'node.label', spec.labels) &&
    matchesOne(filters, 'role', spec.role) &&
    matchesOne(filters, 'membership', 'accepted')
  );
}

export async function inspectNode(
  swarm: SwarmCalls,
  { params, signal }: DockerRequest,
): Promise<DockerResponse> {
  const node = await swarm.call('node.inspect', { ref: params['id'] ?? '' }, signal);
  const trust = trustOf(await swarm.call('cluster.inspect', {}, signal));
  return { status: 200, body: nodeToDocker(node, trust) };
}

export async function updateNode(swarm: SwarmCalls, request: DockerRequest): Promise<DockerResponse> {
  const version = objectVersion(request.query, 'node');
  const body = readBody(request, nodeSpec);
  const spec = await withEcho(nodeSpecFromDocker(body), { Name: omitZero(body.Name) }, swarm, request.signal);
  await swarm.call('node.update', { ref: request.params['id'] ?? '', version, spec }, request.signal);
  return { status: 200 };
}

function nodeSpecFromDocker({ Labels = {}, Role = '', Availability = '' }: DockerNodeSpec): NodeSpec {
  if (Role !== 'manager' && Role !== 'worker') {
    throw new DockerError(400, `invalid Role: ${JSON.stringify(Role)}`);
  }
  if (Availability !== 'active' && Availability !== 'pause' && Availability !== 'drain') {
    throw new DockerError(400, `invalid Availability: ${JSON.stringify(Availability)}`);
  }
  return { labels: Labels, role: Role, availability: Availability };
}

export async function removeNode(
  swarm: SwarmCalls,
  { params, query, signal }: DockerRequest,
): Promise<DockerResponse> {
  const node = await swarm.call('node.inspect', { ref: params['id'] ?? '' }, signal);
  const force = flag(query, 'force');
  if (node.managerStatus !== undefined) {
    throw managerError(
      'FailedPrecondition',
      `node ${node.id} is a cluster manager and is a member of the raft cluster. It must be demoted to worker before removal`,
    );
  }
  if (!force && isNodeUp(node)) {
    throw managerError('FailedPrecondition', `node ${node.id} is not down and can't be removed`);
  }
  await swarm.call('node.remove', { ref: node.id, force }, signal);
  return { status: 200 };
}
