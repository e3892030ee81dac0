/** Generic resources: how they are written, whether they suffice, what a task takes and gives back. */
import assert from 'node:assert/strict';
import test from 'node:test';
import {
  chooseNames,
  countTask,
  newNodeInfo,
  type NodeInfo,
} from '../../../src/manager/planning/scheduler/node-info.ts';
import {
  type GenericResources,
  parseGenericResources,
} from '../../../src/model/placement/generic-resources.ts';
import { claimFits, resourceClaim } from '../../../src/model/placement/resource-claims.ts';
import { makeNode, makeTask, makeTaskSpec } from '../../support/fixtures/planner.ts';
import { readVectors } from '../../support/shared-data.ts';

interface GoGeneric {
  readonly Resource: {
    readonly discrete_resource_spec?: { readonly kind: string; readonly value: number };
    readonly named_resource_spec?: { readonly kind: string; readonly value: string };
  };
}
type GoList = readonly GoGeneric[] | null;

function resourcesOf(list: GoList): Required<GenericResources> {
  const generic: Record<string, number> = {};
  const genericNames: Record<string, string[]> = {};
  for (const { Resource } of list ?? []) {
    const { discrete_resource_spec: discrete, named_resource_spec: named } = Resource;
    if (discrete !== undefined) generic[discrete.kind] = (generic[discrete.kind] ?? 0) + discrete.value;
    if (named === undefined) continue;
    generic[named.kind] = (generic[named.kind] ?? 0) + 1;
    (genericNames[named.kind] ??= []).push(named.value);
  }
  return { generic, genericNames };
}

function nodeWith(resources: GenericResources): NodeInfo {
  return newNodeInfo(
    makeNode('n', { description: { resources: { nanoCpus: 0, memoryBytes: 0, ...resources } } }),
  );
}

/** What is left on the node, in a form that can be compared. */
function leftOn(info: NodeInfo): unknown {
  const names = info.node.description.resources.genericNames ?? {};
  return {
    counts: Object.fromEntries([...info.available.generic].filter(([, count]) => count !== 0)),
    names: Object.entries(names)
      .flatMap(([kind, list]) => list.map((name) => `${kind}/${name}`))
      .filter((name) => !info.namesTaken.has(name))
      .toSorted(),
  };
}

const missing = 'vectors are not here';

for (const [name, textsOf] of [
  ['parse', (input: { cmds?: string[] }) => input.cmds ?? []],
  ['parse-cmd', (input: { cmd?: string }) => [input.cmd ?? '']],
] as const) {
  const cases = readVectors<{ in: object; out?: GoList; error?: string }>(
    `swarmkit-generic-resource-${name}`,
  );
  test(`generic resources: ${name}`, { skip: cases === null ? missing : false }, () => {
    for (const { in: input, out, error } of cases ?? []) {
      const parsed = parseGenericResources(textsOf(input));
      assert.equal(parsed.ok, error === undefined, JSON.stringify(input));
      if (!parsed.ok) continue;
      const { generic, genericNames } = resourcesOf(out ?? null);
      assert.deepEqual({ genericNames: {}, ...parsed.value }, { generic, genericNames });
    }
  });
}

const enough = readVectors<{ in: { nodeRes: GoList; taskRes: GoGeneric }; out: boolean }>(
  'swarmkit-generic-resource-has-enough',
);
test('generic resources: has-enough', { skip: enough === null ? missing : false }, () => {
  for (const { in: input, out } of enough ?? []) {
    const { generic } = resourcesOf([input.taskRes]);
    const task = makeTask('t', { spec: makeTaskSpec({ resources: { reservations: { generic } } }) });
    assert.equal(claimFits(nodeWith(resourcesOf(input.nodeRes)).available, resourceClaim(task)), out);
  }
});

interface ClaimCase {
  readonly in: { readonly nodeAvailableResources: GoList; readonly resSelected: GoList };
  readonly after: { readonly nodeAvailableResources: GoList };
}
const claims = readVectors<ClaimCase>('swarmkit-generic-resource-claim');
test('generic resources: claim', { skip: claims === null ? missing : false }, () => {
  for (const { in: input, after } of claims ?? []) {
    const info = nodeWith(resourcesOf(input.nodeAvailableResources));
    const { generic, genericNames } = resourcesOf(input.resSelected);
    const spec = makeTaskSpec({ resources: { reservations: { generic } } });
    const task = makeTask('t', { spec, genericResources: generic, genericNames });
    assert.deepEqual(chooseNames(info, task) ?? {}, genericNames, 'the same names are chosen');
    countTask(info, task, 1);
    assert.deepEqual(leftOn(info), leftOn(nodeWith(resourcesOf(after.nodeAvailableResources))));
  }
});

interface ReclaimCase {
  readonly in: { readonly nodeAvailableResources: GoList; readonly taskAssigned: GoList };
  readonly after: GoList;
}
/** A name that is free and assigned at once, which cannot be here: what is taken follows from the tasks. */
const isImpossible = ({ nodeAvailableResources, taskAssigned }: ReclaimCase['in']): boolean => {
  const free = new Set((nodeAvailableResources ?? []).map((one) => JSON.stringify(one)));
  return (taskAssigned ?? []).some(
    (one) => one.Resource.named_resource_spec !== undefined && free.has(JSON.stringify(one)),
  );
};
const reclaims = readVectors<ReclaimCase>('swarmkit-generic-resource-reclaim');
test('generic resources: reclaim', { skip: reclaims === null ? missing : false }, () => {
  for (const { in: input, after } of reclaims ?? []) {
    if (isImpossible(input)) continue;
    const info = nodeWith(resourcesOf(after));
    const { generic, genericNames } = resourcesOf(input.taskAssigned);
    const task = makeTask('t', { genericResources: generic, genericNames });
    countTask(info, task, 1);
    assert.deepEqual(leftOn(info), leftOn(nodeWith(resourcesOf(input.nodeAvailableResources))));
    countTask(info, task, -1);
    assert.deepEqual(leftOn(info), leftOn(nodeWith(resourcesOf(after))));
  }
});
