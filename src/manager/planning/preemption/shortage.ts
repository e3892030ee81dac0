/** What a node lacks for a task, as one number for each thing that the task reserves: resources, then host ports. */
import type { Task } from '../../../model/objects.ts';
import { resourceClaim } from '../../../model/placement/resource-claims.ts';
import { hostPortKeys, type NodeInfo } from '../scheduler/node-info.ts';
import type { Resident } from './residents.ts';

/** One thing that a task reserves. */
export interface Need {
  /** How much more than the node has free; 0 or less if it suffices. */
  lackOn(info: NodeInfo): number;
  heldBy(resident: Resident): number;
}

export function needsOf(task: Task): Need[] {
  const { nanoCpus, memoryBytes, generic } = resourceClaim(task);
  const needs: Need[] = [];
  if (nanoCpus > 0)
    needs.push({ lackOn: ({ available }) => nanoCpus - available.nanoCpus, heldBy: (one) => one.nanoCpus });
  if (memoryBytes > 0)
    needs.push({
      lackOn: ({ available }) => memoryBytes - available.memoryBytes,
      heldBy: (one) => one.memoryBytes,
    });
  for (const [kind, count] of generic)
    needs.push({
      lackOn: ({ available }) => count - (available.generic.get(kind) ?? 0),
      heldBy: (one) => one.generic.find(([other]) => other === kind)?.[1] ?? 0,
    });
  for (const key of new Set(hostPortKeys(task)))
    needs.push({
      lackOn: ({ hostPorts }) => hostPorts.get(key) ?? 0,
      heldBy: (one) => hostPortKeys(one.task).filter((other) => other === key).length,
    });
  return needs;
}

/** The lack of each need. */
export type Shortage = readonly number[];

export function isMet(shortage: Shortage): boolean {
  return shortage.every((lack) => lack <= 0);
}

/** The shortage after `freed` was freed (`by` 1), or taken again (-1). */
export function after(shortage: Shortage, freed: Shortage, by: 1 | -1 = 1): Shortage {
  return shortage.map((lack, at) => lack - by * (freed[at] as number));
}

/** How much of the shortage `freed` covers: from 0 to 1 for each need that is not met. */
export function coverage(shortage: Shortage, freed: Shortage): number {
  return shortage.reduce(
    (sum, lack, at) => (lack > 0 ? sum + Math.min(1, (freed[at] as number) / lack) : sum),
    0,
  );
}
