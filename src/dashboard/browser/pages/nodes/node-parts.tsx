/** How a node's state, role and reservations are shown. */
import type { JSX } from 'preact';
import { counted } from '../../../../model/history/event.ts';
import type { NodeSummary } from '../../../../model/summary/api.ts';
import { Meter } from '../../ui/status.tsx';

export function stateOf({ state, availability, tasks }: NodeSummary): string {
  if (state !== 'ready' || availability === 'active') return state;
  if (availability === 'pause') return 'paused';
  return tasks > 0 ? 'draining' : 'drained';
}

export function roleOf({ role, manager }: NodeSummary): string {
  return manager?.leader === true ? 'leader' : role;
}

export function CpuMeter({ node }: { readonly node: NodeSummary }): JSX.Element {
  return <Meter label="Reserved CPU" fraction={node.reservedNanoCpus / node.nanoCpus} />;
}

export function MemoryMeter({ node }: { readonly node: NodeSummary }): JSX.Element {
  return <Meter label="Reserved memory" fraction={node.reservedMemoryBytes / node.memoryBytes} />;
}

export function gibibytes(bytes: number): string {
  return `${Number((bytes / 2 ** 30).toFixed(1))} GiB`;
}

export function cpus(nanoCpus: number): string {
  return counted(Number((nanoCpus / 1e9).toFixed(2)), 'CPU');
}

export function sizeOf({ nanoCpus, memoryBytes }: NodeSummary): string {
  return `${cpus(nanoCpus)}, ${gibibytes(memoryBytes)}`;
}
