/** `POST /networks/prune`: the unused networks of the engine and, on a manager, of the cluster. */
import { hasCode } from '../../../base/errors.ts';
import type { Labels } from '../../../model/meta.ts';
import { isBuiltinNetwork } from '../../../model/network/predefined-networks.ts';
import type { Network } from '../../../model/objects.ts';
import { parseDurationMs } from '../../../model/quantities.ts';
import { DockerError } from '../errors.ts';
import { type Filters, matchesLabels, parseFilters } from '../filters.ts';
import { type DockerResponse, hasFeature, param } from '../request.ts';
import { timeOf } from '../routes/logs.ts';
import {
  clusterNetworks,
  type EngineNetwork,
  isCarrier,
  type NetworkContext,
  networkPath,
} from './lookup.ts';

export async function pruneNetworks(context: NetworkContext): Promise<DockerResponse> {
  const { swarm, engine } = context;
  const { query, version, signal } = context.request;
  const matches = pruneFilter(parseFilters(param(query, 'filters'), ['label', 'label!', 'until']));
  // The engine's own prune cannot be told to keep the carriers if the client has a `label!` filter too.
  const path = `/networks?filters=${encodeURIComponent('{"type":["custom"],"scope":["local"]}')}`;
  const local = (await engine?.find<EngineNetwork[]>(path, version, signal)) ?? [];
  const deleted: string[] = [];
  for (const one of local) {
    if (isCarrier(one) || one.ConfigOnly || !matches(one.Labels ?? {}, Date.parse(one.Created ?? '')))
      continue;
    // The engine refuses if a container runs on it.
    if (await engine?.remove(networkPath(one.Id), version, signal)) deleted.push(one.Name);
  }
  // These come last, because they need the managers.
  for (const { id, spec, meta } of await unusedNetworks(context)) {
    if (!matches(spec.labels, meta.createdAt)) continue;
    try {
      await swarm.call('network.remove', { ref: id }, signal);
      deleted.push(spec.name);
    } catch (error) {
      if (!hasCode(error, 'FAILED_PRECONDITION') && !hasCode(error, 'NOT_FOUND')) throw error;
    }
  }
  return { status: 200, body: { NetworksDeleted: deleted.length === 0 ? null : deleted } };
}

/** The cluster networks that no service, container, stack or rollback needs. A worker knows of none. */
export async function unusedNetworks(context: NetworkContext): Promise<Network[]> {
  try {
    // A leader of 0.3.0 does not say what a rollback needs.
    if (!(await hasFeature(context.swarm, 'networkPruning', context.request.signal))) return [];
    const references = await context.swarm.call(
      'reference.list',
      { kind: 'network', withRollbacks: true },
      context.request.signal,
    );
    const used = new Set(references.map(({ id }) => id));
    const all = await clusterNetworks(context);
    return all.filter(({ id, spec }) => !used.has(id) && !spec.ingress && !isBuiltinNetwork(spec));
  } catch (error) {
    if (hasCode(error, 'NOT_A_MANAGER')) return [];
    throw error;
  }
}

function pruneFilter(filters: Filters): (labels: Labels, createdAt: number) => boolean {
  const [until, ...more] = filters.get('until') ?? [];
  if (more.length > 0) throw new DockerError(400, 'more than one until filter specified');
  const untilMs = until === undefined ? null : limitOf(until);
  return (labels, createdAt) =>
    matchesLabels(filters, 'label', labels) &&
    !(filters.has('label!') && matchesLabels(filters, 'label!', labels)) &&
    (untilMs === null || createdAt <= untilMs);
}

/** Reads an age such as `24h`, or a time. */
function limitOf(until: string): number {
  const age = parseDurationMs(until);
  return age.ok && /[a-z]$/.test(until) ? Date.now() - age.value : (timeOf(until, 'until') ?? 0);
}
