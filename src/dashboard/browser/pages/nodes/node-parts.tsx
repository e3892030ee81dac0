/** How a node's state, role and reservations are shown. */
import type { JSX } from 'preact';
import type { NodeSummary } from '../../../../model/summary/api.ts';
import { bytesText, cpusText } from '../../ui/format.ts';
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

export function sizeOf({ nanoCpus, memoryBytes }: NodeSummary): string {
  return `${cpusText(nanoCpus)}, ${bytesText(memoryBytes)}`;
}
