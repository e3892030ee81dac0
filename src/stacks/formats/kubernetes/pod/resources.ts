/** Requests and limits. Each container has its own limits, and the task reserves what the pod requests. */
import { MEMORY_BYTES_MIN } from '../../../../model/defaults.ts';
import type { DeviceRequest, ResourceAmount } from '../../../../model/spec.ts';
import type { Field } from '../../field.ts';
import { readNanoCpus, readQuantity } from '../quantities.ts';

/** Nano-CPUs under `cpu`, bytes under `memory`, and counts of generic resources under their kinds. */
export type Amounts = ReadonlyMap<string, number>;

export interface Resources {
  readonly requests: Amounts;
  readonly limits: Amounts;
}

export function readResources(resources: Field | undefined): Resources {
  const limits = readAmounts(resources?.get('limits'));
  resources
    ?.get('claims')
    ?.ignore('swarmd allocates no devices by claims; request a count, such as nvidia.com/gpu');
  const requests = readAmounts(resources?.get('requests'));
  for (const name of ['cpu', 'memory'])
    if ((requests.get(name) ?? 0) > (limits.get(name) || Infinity))
      resources?.get('requests', name)?.warn('it exceeds the limit, so more is reserved than can be used');
  // A limit without a request is the request, too.
  return { limits, requests: new Map([...limits, ...requests]) };
}

export function readAmounts(field: Field | undefined): Amounts {
  const amounts = new Map<string, number>();
  for (const [name, value] of field?.entries() ?? []) {
    if (value.text() === '') continue;
    if (name === 'cpu') amounts.set(name, readNanoCpus(value));
    else if (name === 'memory') amounts.set(name, readMemory(value));
    else if (name === 'ephemeral-storage') value.withoutEffect('disk space is neither reserved nor limited');
    else if (name.includes('/')) amounts.set(genericKind(name), readQuantity(value));
    else value.ignore('swarmd knows cpu, memory and extended resources such as nvidia.com/gpu');
  }
  return amounts;
}

function readMemory(field: Field): number {
  if (field.text().endsWith('m')) field.warn('m means thousandths of a byte; write Mi for mebibytes');
  return readQuantity(field);
}

/** The reservation finds a node with GPUs, and this request hands them to the container. */
export function readGpuRequests(container: Field): DeviceRequest[] | undefined {
  const field = container.get('resources', 'limits', 'nvidia.com/gpu');
  const count = field === undefined ? 0 : readQuantity(field);
  return count === 0
    ? undefined
    : [{ driver: 'nvidia', count, deviceIds: [], capabilities: [['gpu']], options: {} }];
}

/** `nvidia.com/gpu` is the generic resource `gpu`. */
function genericKind(name: string): string {
  const kind = name.slice(name.indexOf('/') + 1).replace(/^nvidia-gpu$/, 'gpu');
  return kind === 'cpu' || kind === 'memory' ? name : kind;
}

export function combine(
  a: Amounts,
  b: Amounts,
  operation = (x: number, y: number): number => x + y,
): Amounts {
  const result = new Map(a);
  for (const [name, amount] of b) result.set(name, operation(a.get(name) ?? 0, amount));
  return result;
}

/** The larger of what runs together in the end, and what runs during any init container. */
export function podRequests(
  members: readonly { readonly requests: Amounts; readonly runsToEnd: boolean }[],
): Amounts {
  let running: Amounts = new Map();
  let peak = running;
  for (const { requests, runsToEnd } of members) {
    const together = combine(running, requests);
    peak = combine(peak, together, Math.max);
    if (!runsToEnd) running = together;
  }
  return peak;
}

export function limitsOf(amounts: Amounts): ResourceAmount | undefined {
  return reservationsOf(new Map([...amounts].filter(([name]) => name === 'cpu' || name === 'memory')));
}

export function reservationsOf(amounts: Amounts): ResourceAmount | undefined {
  const stated = [...amounts].filter(([, amount]) => amount > 0);
  if (stated.length === 0) return undefined;
  const { cpu, memory, ...generic } = Object.fromEntries(stated);
  return {
    ...(cpu !== undefined && { nanoCpus: cpu }),
    ...(memory !== undefined && { memoryBytes: Math.max(memory, MEMORY_BYTES_MIN) }),
    ...(Object.keys(generic).length > 0 && { generic }),
  };
}
