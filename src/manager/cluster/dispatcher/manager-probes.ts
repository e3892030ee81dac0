/**
 * TCP probes from a new leader to the managers that have not opened a session, and to late nodes.
 *
 * A manager whose port accepts a connection is alive, and gets the full time to reconnect. Any other keeps the short grace
 * period, so the tasks of a leader whose machine was lost are replaced soon.
 */
import { type Clock, sleep } from '../../../base/clock.ts';
import type { ClusterNode } from '../../../model/objects.ts';
import type { StateView } from '../../state/view.ts';
import type { DispatcherCore } from './core/sessions.ts';

/** Whether `HOST:PORT` accepts a TCP connection. It has its own timeout and never rejects. */
export type ListenProbe = (address: string, signal: AbortSignal) => Promise<boolean>;

interface ProbeDependencies {
  readonly clock: Clock;
  readonly isListening: ListenProbe;
}

/** Wait before each probe. Most managers have a session before the first. */
const PROBE_INTERVAL_MS = 500;

/** Probes each manager until it accepts, is no longer awaited, or `signal` aborts. */
export function probeManagers(
  view: StateView,
  core: DispatcherCore,
  { clock, isListening }: ProbeDependencies,
  signal: AbortSignal,
): void {
  const probe = async (node: ClusterNode, address: string): Promise<void> => {
    do {
      await sleep(clock, PROBE_INTERVAL_MS, signal).catch(() => {});
      if (signal.aborted || !core.isAwaited(node.id)) return;
    } while (!(await isListening(address, signal)));
    core.managerListens(node, clock.monotonicMs());
  };
  for (const node of view.all('node')) if (node.manager !== undefined) void probe(node, node.manager.address);
}

/** Tells a stalled daemon, whose port accepts a connection, from a dead daemon or a silent machine. */
export function probeSuspects(
  view: StateView,
  core: DispatcherCore,
  { clock, isListening }: ProbeDependencies,
  signal: AbortSignal,
): void {
  for (const nodeId of core.takeSuspects(clock.monotonicMs())) {
    const address = view.get('node', nodeId)?.rpcAddress;
    if (address === undefined) continue;
    void isListening(address, signal).then((accepts) => accepts && core.machineResponds(nodeId));
  }
}
