/**
 * `cluster.doctor`: the leader has nodes examine their hosts and probe one another, over the connections of their sessions.
 *
 * Invariants: every address that a node has to probe comes from the cluster's state; every call has a timeout; a node
 * that fails or runs an older version is reported and does not fail the run; runs do not overlap.
 */
import { errorMessage, hasCode, invalidArgument, SwarmdError } from '../../base/errors.ts';
import { MTU_OPTION } from '../../model/defaults.ts';
import {
  type Check,
  type ClusterExamination,
  DOCTOR_NODES_MAX,
  type ExamineRequest,
  type NodeResult,
  type VxlanRun,
} from '../../model/doctor.ts';
import { readExamination, readVxlanMeasurement } from '../../model/validation/doctor-schema.ts';
import { newId } from '../../model/ids.ts';
import { familyOf } from '../../model/network/node-families.ts';
import type { ClusterNode } from '../../model/objects.ts';
import { findNode } from '../calls/lookup.ts';
import type { NodeApiContext } from '../calls/context.ts';
import type { Handlers } from './handler.ts';
import { moveAdvice, networkOverlaps } from '../planning/allocator/pool-checks.ts';
import { dataChecks } from '../controllers/volumes/core/reports.ts';
import {
  EPISODE_MS,
  explainElection,
  explainSlowness,
  type Explanation,
} from '../../model/status/slowness.ts';

type Examined = Extract<NodeResult, { kind: 'examined' }>;
type Call = (node: ClusterNode, method: string, params: unknown, timeoutMs: number) => Promise<unknown>;

/** Time a node has to report its clock, milliseconds. One that misses it is not examined. */
export const DOCTOR_CLOCK_TIMEOUT_MS = 5_000;
/** Time a node has to examine its host and its connections, milliseconds. */
export const DOCTOR_EXAMINE_TIMEOUT_MS = 15_000;
/** Time a node has for each of the three steps of the VXLAN probe, milliseconds. */
export const DOCTOR_STEP_TIMEOUT_MS = 12_000;
const CLOCK_SAMPLES = 3;

/** The latest run of each manager, by its store. A node has one probe device, so the next run waits for it. */
const latestRuns = new WeakMap<object, Promise<unknown>>();

function examineCluster(
  context: NodeApiContext,
  { nodes: refs }: { readonly nodes: readonly string[] },
  signal: AbortSignal,
): Promise<ClusterExamination> {
  const previous = latestRuns.get(context.view) ?? Promise.resolve();
  const run = previous.then(() => examine(context, refs, signal));
  latestRuns.set(
    context.view,
    run.catch(() => {}),
  );
  return run;
}

/** The named nodes and the leader. Without names: all that fit, managers and nodes with warnings first, down nodes last. */
function selectNodes(
  context: NodeApiContext,
  refs: readonly unknown[],
): { readonly nodes: readonly ClusterNode[]; readonly omitted: number } {
  const all = [...context.view.all('node')];
  if (refs.length === 0) {
    const rank = ({ status, manager, description }: ClusterNode): number =>
      status.state !== 'ready'
        ? 3
        : manager !== undefined
          ? 0
          : description.warnings?.[0] || description.slowness
            ? 1
            : 2;
    const nodes = all.toSorted((a, b) => rank(a) - rank(b)).slice(0, DOCTOR_NODES_MAX);
    return { nodes, omitted: all.length - nodes.length };
  }
  if (refs.length >= DOCTOR_NODES_MAX || !refs.every((ref) => typeof ref === 'string'))
    throw invalidArgument(`give at most ${DOCTOR_NODES_MAX - 1} names or ids of nodes`);
  const { leaderId } = context.raftStatus();
  const leader = all.filter(({ manager }) => manager?.raftId === leaderId);
  return { nodes: [...new Set([...refs.map((ref) => findNode(context.view, ref)), ...leader])], omitted: 0 };
}

async function examine(
  context: NodeApiContext,
  refs: readonly string[],
  signal: AbortSignal,
): Promise<ClusterExamination> {
  const { nodes, omitted } = selectNodes(context, refs);
  const call: Call = async (node, method, params, timeoutMs) => {
    const connection = context.connectionOf(node.id);
    if (connection === null) throw new SwarmdError('UNAVAILABLE', 'it lost its connection to the leader');
    return await connection.call(method, params, { signal, timeoutMs });
  };
  const connected = nodes.filter(({ id }) => context.connectionOf(id) !== null);
  // Clocks come first and alone: the load of the other probes would lengthen the round trips.
  const { results: clocks, errors } = await onEach(connected, (node) => measureClock(context, call, node));
  const responsive = [...clocks.keys()];
  const request: ExamineRequest = {
    managers: [...context.view.all('node')].flatMap(({ id, manager, status }) =>
      manager === undefined || status.state !== 'ready' ? [] : [{ nodeId: id, address: manager.address }],
    ),
    peers: connected.map(({ id }) => id),
  };
  const [examinations, vxlan] = await Promise.all([
    onEach(responsive, async (node) =>
      readExamination(await call(node, 'doctor.examine', request, DOCTOR_EXAMINE_TIMEOUT_MS)),
    ),
    probeVxlan(call, vxlanNodes(responsive), newId(context.random)),
  ]);
  const resultOf = (node: ClusterNode): NodeResult => {
    const [nodeId, clock, examination] = [node.id, clocks.get(node), examinations.results.get(node)];
    if (clock !== undefined && examination !== undefined) {
      const networkMtu = explicitMtu(context, node);
      return { kind: 'examined', nodeId, examination, clock, vxlan: vxlan.get(node) ?? null, networkMtu };
    }
    const error = errors.get(node) ?? examinations.errors.get(node);
    if (error === undefined) return { kind: 'disconnected', nodeId };
    // This is how a node rejects a method that it does not know; `doctor.clock` has no argument that could be invalid.
    const isUnknown = clock === undefined && hasCode(error, 'INVALID_ARGUMENT');
    if (isUnknown) return { kind: 'unsupported', nodeId };
    return { kind: 'failed', nodeId, error: errorMessage(error) };
  };
  const overlaps = networkOverlaps(context.view).map(({ network, message }) => ({
    id: 'cluster.subnets',
    status: 'warning' as const,
    message,
    remedy: `The nodes on that network cannot reach machines in its subnet; ${moveAdvice(network)}.`,
  }));
  // Loaded on demand: most clusters are never examined.
  const { sizeChecks } = await import('./size-checks.ts');
  const { upgradeChecks } = await import('../../compat/api/upgrade-checks.ts');
  const checks = [
    ...dataChecks(context.view, context.nowMs()),
    ...upgradeChecks(context.view),
    ...overlaps,
    ...sizeChecks(context.view),
    ...troubleChecks(nodes, context.nowMs()),
  ];
  return { nodes: nodes.map(resultOf), omitted, ...(checks.length > 0 && { checks }) };
}

/** Never faults: a busy machine still works. */
export function troubleChecks(nodes: readonly ClusterNode[], nowMs: number): Check[] {
  const warning = (id: string, { message, remedy }: Explanation): Check => ({
    id,
    status: 'warning',
    message,
    remedy,
  });
  return nodes.flatMap(({ description: { hostname, slowness = [] }, status, election }) => {
    const checks = (status.state === 'down' ? [] : slowness).map((one) => {
      const { message, remedy } = explainSlowness(one);
      return warning('cluster.slowness', { message: `${hostname}: ${message}`, remedy });
    });
    if (election !== undefined && election.count > 0 && nowMs - election.at < EPISODE_MS)
      checks.push(warning('cluster.elections', explainElection(hostname, election)));
    return checks;
  });
}

/** Runs `work` for all nodes at once, and separates results from errors. */
async function onEach<T>(
  nodes: readonly ClusterNode[],
  work: (node: ClusterNode) => Promise<T>,
): Promise<{ readonly results: Map<ClusterNode, T>; readonly errors: Map<ClusterNode, unknown> }> {
  const results = new Map<ClusterNode, T>();
  const errors = new Map<ClusterNode, unknown>();
  await Promise.all(
    nodes.map((node) =>
      work(node).then(
        (result) => results.set(node, result),
        (error: unknown) => errors.set(node, error),
      ),
    ),
  );
  return { results, errors };
}

/** Cristian's algorithm: the sample with the shortest round trip, half of which bounds the error. */
async function measureClock(
  context: NodeApiContext,
  call: Call,
  node: ClusterNode,
): Promise<Examined['clock']> {
  let best = { offsetMs: 0, errorMs: Infinity };
  for (let sample = 0; sample < CLOCK_SAMPLES; sample++) {
    const sentMs = context.nowMs();
    const theirsMs = await call(node, 'doctor.clock', null, DOCTOR_CLOCK_TIMEOUT_MS);
    if (typeof theirsMs !== 'number' || !Number.isFinite(theirsMs))
      throw new SwarmdError('CORRUPT', 'it reported an invalid time');
    const errorMs = Math.abs(context.nowMs() - sentMs) / 2;
    if (errorMs < best.errorMs) best = { offsetMs: theirsMs - (sentMs + errorMs), errorMs };
  }
  return best;
}

/** The overlay nodes of the more common address family. Nodes with a loopback address share one kernel. */
function vxlanNodes(nodes: readonly ClusterNode[]): ClusterNode[] {
  const inFamily = (family: 4 | 6): ClusterNode[] =>
    nodes.filter(
      ({ description, status }) =>
        description.networkRung === 'overlay' && familyOf(status.address) === family,
    );
  const [ipv4, ipv6] = [inFamily(4), inFamily(6)];
  return ipv4.length < ipv6.length ? ipv6 : ipv4;
}

/** Each step ends on all nodes before the next begins, so nothing is sent to a node that does not listen yet. */
async function probeVxlan(
  call: Call,
  nodes: readonly ClusterNode[],
  run: string,
): Promise<ReadonlyMap<ClusterNode, Examined['vxlan']>> {
  if (nodes.length < 2) return new Map();
  const plan: VxlanRun = {
    run,
    nodes: nodes.map(({ id, status }) => ({ nodeId: id, address: status.address })),
  };
  const step = (name: string, params: unknown) => (node: ClusterNode) =>
    call(node, `doctor.vxlan.${name}`, params, DOCTOR_STEP_TIMEOUT_MS);
  const opened = await onEach(nodes, step('open', plan));
  const listening = [...opened.results.keys()];
  const sent = await onEach(listening, step('send', run));
  const closed = await onEach(listening, async (node) =>
    readVxlanMeasurement(await step('close', run)(node)),
  );
  const errors = [...closed.errors, ...sent.errors, ...opened.errors];
  return new Map<ClusterNode, Examined['vxlan']>([
    ...closed.results,
    ...errors.map(([node, error]) => [node, { error: errorMessage(error) }] as const),
  ]);
}

function explicitMtu({ view }: NodeApiContext, { attachments }: ClusterNode): number | null {
  const sizes = attachments
    .filter(({ address }) => address !== '')
    .map(({ networkId }) => Number(view.get('network', networkId)?.spec.driverOptions[MTU_OPTION]));
  return sizes.length > 0 && sizes.every((size) => size > 0) ? Math.max(...sizes) : null;
}

export const doctorHandlers = {
  'cluster.doctor': { run: examineCluster, visibility: 'closed' },
} satisfies Handlers;
