/** Finds a database that another stack runs. A second server would wait for its files, and take them at its next restart. */
import { STACK_LABEL } from '../model/meta.ts';
import type { ClusterNode } from '../model/objects.ts';
import { placementCheck } from '../model/placement/requirements.ts';
import type { ServiceSpec } from '../model/spec.ts';
import type { StackInventory } from '../model/stack/project.ts';
import { isTwin } from '../model/volumes/data-use.ts';
import { dataOf, isDatabase, pathOf, type RiskFacts, startsEmpty } from './risk-facts.ts';

export interface RivalSources {
  readonly nodes: readonly ClusterNode[];
  /** All that the caller may see. */
  services(): Promise<readonly ServiceSpec[]>;
  inventory(stack: string, server: ServiceSpec): Promise<StackInventory>;
}

/** Resolves to refusals. It asks only if a service gets data that is there already. */
export async function rivalServers(facts: RiskFacts, sources: RivalSources): Promise<string[]> {
  const known = dataOf(facts.deployed);
  const uses = facts.services
    .filter(({ name }) => facts.chosen.includes(name))
    .flatMap((spec) => dataOf([spec]).map((data) => ({ spec, data })))
    .filter(({ data }) => !known.includes(data) && !startsEmpty(facts, data));
  const found: string[] = [];
  for (const other of uses.length === 0 ? [] : await sources.services()) {
    const stack = other.labels[STACK_LABEL];
    if (stack === undefined || stack === facts.stack) continue;
    for (const { spec, data } of uses) {
      const path = pathOf(data, [spec]);
      const theirs = dataOf([other]).find((one) => (pathOf(one, [other]) ?? one) === (path ?? data));
      if (theirs === undefined || !isTwin(spec, data, other, theirs)) continue;
      const inventory = await sources.inventory(stack, other);
      const nodes = inventory.nodes.filter(({ nodeId }) =>
        sources.nodes.some((node) => node.id === nodeId && mayBothRunOn(node, spec, other)),
      );
      if (isDatabase({ deployed: [other], inventory: { ...inventory, nodes } }, theirs))
        found.push(
          `${spec.name} would be a second server on ${path ?? `volume ${data}`}, the database of ${other.name}. Give it a ${path ? 'directory' : 'volume'} of its own`,
        );
    }
  }
  return found;
}

function mayBothRunOn(node: ClusterNode, ...specs: readonly ServiceSpec[]): boolean {
  return specs.every(
    ({ mode, task }) =>
      (mode.kind !== 'replicated' || mode.replicas > 0) && placementCheck(task.placement)(node),
  );
}
