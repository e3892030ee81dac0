/** Builds the node's description from the machine and its runtimes. */
import { arch, availableParallelism, hostname, platform, totalmem } from 'node:os';
import { timeLimit } from '../base/abort.ts';
import type { Clock } from '../base/clock.ts';
import { SUPPORTED_FEATURE_LEVEL } from '../base/feature-level.ts';
import type { GenericResources } from '../model/placement/generic-resources.ts';
import type { NodeDescription, NodeVolumes } from '../model/objects.ts';
import { REPORTED_VOLUMES_MAX } from '../model/placement/local-volumes.ts';
import type { Listener } from '../model/network/own-listeners.ts';
import type { NodeWarning } from '../model/status/codes.ts';
import { nodeWarnings, withNodeWarnings } from '../model/status/node-codes.ts';
import { ENGINE_LOST } from '../model/status/texts.ts';
import type { NetworkCapabilities } from '../network/capabilities.ts';
import { redirectsDns } from '../network/task-resolvers.ts';
import { seesProcessesOf } from '../worker/runtime/docker/liveness.ts';
import type { Runtime } from '../worker/types.ts';
import { version } from '../system/program.ts';
import type { NodeOptions } from './options.ts';

/** Docker's names for the architectures that Node.js names differently. */
const architectures: Readonly<Record<string, string>> = { x64: 'x86_64', arm64: 'aarch64', ia32: 'i386' };
/** A runtime that does not respond within this time counts as failed for this poll. */
const DESCRIBE_TIMEOUT_MS = 2_000;
/**
 * How long a failing runtime stays in the description. An engine that restarts or hangs briefly, or a stalled daemon,
 * must not cost the node its tasks.
 */
export const RUNTIME_GRACE_MS = 15_000;
/** How long pods that outlast a restart of the engine wait for it. The engine first gives each container its grace period. */
export const ENGINE_AWAITED_MS = 300_000;

/** Returns a function that builds the description from all runtimes. It never rejects, and has a timeout. */
export function nodeDescriber(
  runtimes: readonly Runtime[],
  capabilities: NetworkCapabilities & { readonly wireguard: { readonly publicKey: string } | null },
  clock: Pick<Clock, 'monotonicMs' | 'setTimer'>,
  warnings: () => readonly NodeWarning[],
  extra: GenericResources = { generic: {} },
): () => Promise<NodeDescription> {
  const known = new Map<
    Runtime,
    { readonly facts: Partial<NodeDescription>; readonly failedMs: number | null }
  >();
  const startedMs = clock.monotonicMs();
  return async () => {
    using timeout = timeLimit(clock, DESCRIBE_TIMEOUT_MS);
    await Promise.all(
      runtimes.map(async (runtime) => {
        const facts = await runtime.describe(timeout.signal).catch(() => null);
        const last = known.get(runtime);
        if (facts !== null) known.set(runtime, { facts, failedMs: null });
        else if (last?.failedMs === null) known.set(runtime, { ...last, failedMs: clock.monotonicMs() });
      }),
    );
    const present = runtimes.filter((runtime) => {
      const last = known.get(runtime);
      if (last === undefined) return false;
      return last.failedMs === null || clock.monotonicMs() - last.failedMs < RUNTIME_GRACE_MS;
    });
    const hasEngine = runtimes.some((runtime) => runtime.kind === 'docker');
    const kinds = present.map((runtime) => runtime.kind);
    const lostEngine = runtimes.find(
      (runtime) => runtime.kind === 'docker' && known.has(runtime) && !present.includes(runtime),
    );
    const awaitsEngine = hasEngine && !kinds.includes('docker') && lostEngine === undefined;
    const isEnginePending = timeout.signal.aborted && awaitsEngine;
    const missedMs = clock.monotonicMs() - ((lostEngine && known.get(lostEngine)?.failedMs) ?? startedMs);
    const isEngineAwaited = hasEngine && !kinds.includes('docker') && missedMs < ENGINE_AWAITED_MS;
    const base: NodeDescription = {
      hostname: hostname(),
      platform: { os: platform(), architecture: architectures[arch()] ?? arch() },
      resources: { nanoCpus: availableParallelism() * 1e9, memoryBytes: totalmem(), generic: {} },
      runtimes: kinds,
      engineVersion: '',
      // Constraints on them must keep holding for the tasks that outlast their engine.
      engineLabels: (lostEngine && known.get(lostEngine)?.facts.engineLabels) ?? {},
      plugins: [],
      swarmdVersion: version,
      featureLevel: SUPPORTED_FEATURE_LEVEL,
      runsPods: true,
      runsEarlySidecars: true,
      ...(isEnginePending ? { isEnginePending } : {}),
      ...(isEngineAwaited ? { isEngineAwaited } : {}),
      // The engine creates the bridges of task networks, which then work without it.
      networkRung: awaitsEngine ? 'host-ports' : capabilities.mode,
      serviceRung: serviceRung(capabilities),
      ...(capabilities.wireguard === null ? {} : { wireguardKey: capabilities.wireguard.publicKey }),
    };
    const facts = present.map((runtime) => known.get(runtime)?.facts ?? {});
    const described = Object.assign({}, base, ...facts) as NodeDescription;
    const { resources } = described;
    const reports = facts.flatMap(({ volumes }) => volumes ?? []);
    const generic = { ...resources.generic, ...extra.generic };
    const genericNames = { ...resources.genericNames, ...extra.genericNames };
    const named = Object.keys(genericNames).length === 0 ? {} : { genericNames };
    return {
      ...described,
      ...(reports.length > 1 ? { volumes: mergedVolumes(reports) } : {}),
      resources: { ...resources, generic, ...named },
      runtimes: kinds,
      ...withNodeWarnings({}, [
        ...nodeWarnings('EngineLost', lostEngine === undefined ? [] : [ENGINE_LOST]),
        ...warnings(),
      ]),
    };
  };
}

/** The daemon's TCP listeners that have a fixed port. */
export function listenersOf(
  { api, kubeApi, dashboard, metrics }: NodeOptions,
  cluster: Listener,
): Listener[] {
  return [cluster, api, kubeApi, dashboard, metrics].flatMap((one) =>
    one === undefined || one.port === 0 ? [] : { host: one.host, port: one.port },
  );
}

/** The daemon must be able to enter the network namespaces of containers, and to route by marks there. */
export function canLinkPods(capabilities: NetworkCapabilities, engineHost: string | null): boolean {
  const canEnter = redirectsDns(capabilities) && seesProcessesOf(engineHost ?? '');
  return canEnter && capabilities.features?.policyRouting === true;
}

export type DirectoryReport = Pick<NodeVolumes, 'local' | 'lost'> & Pick<NodeDescription, 'deletedMounts'>;

export function withDirectories(
  description: NodeDescription,
  { local, lost, ...rest }: DirectoryReport,
): NodeDescription {
  const { volumes } = description;
  if (volumes === undefined || (local.length === 0 && lost === undefined)) return { ...description, ...rest };
  const merged = mergedVolumes([volumes, { engineId: '', local, other: [] }]);
  return { ...description, ...rest, volumes: { ...merged, ...(lost && { lost }) } };
}

/** The engine's volumes and those of processes. */
function mergedVolumes(reports: readonly NodeVolumes[]): NodeVolumes {
  return {
    engineId: reports.find(({ engineId }) => engineId !== '')?.engineId ?? '',
    local: [...new Set(reports.flatMap(({ local }) => local))].slice(0, REPORTED_VOLUMES_MAX).sort(),
    other: reports.flatMap(({ other }) => other),
  };
}

/** How services are reached with these capabilities, in the form of the node's description. */
function serviceRung({
  features,
  missing,
}: NetworkCapabilities): NonNullable<NodeDescription['serviceRung']> {
  if (features === null) return { virtualIps: 'none', mesh: 'proxy', missing };
  return {
    virtualIps: features.bridgeNetfilter ? 'direct' : 'translated',
    mesh: features.policyRouting ? 'direct' : 'translated',
    missing,
  };
}
