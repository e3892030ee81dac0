/** Derives `problem.list` from the other methods of a manager before 0.5.0. */
import { supports } from '../../base/feature-level.ts';
import type { ApiResult } from '../../model/api.ts';
import type { ProblemCode } from '../../model/problems/codes.ts';
import type { ProblemList } from '../../model/problems/problem.ts';
import type { VolumeView } from '../../model/resource-api.ts';
import { errorOf, plainErrorOf } from '../../model/status/task-codes.ts';
import type { ClusterSummary, NodeSummary, Problem } from '../../model/summary/api.ts';
import { DATA_AT_RISK } from '../../model/summary/service.ts';
import { notChecked, type Read, readProblems, TOO_OLD } from '../../problems/list.ts';

/** Such a manager sends a task's error as it is, and tells only in those words what the task waits for. */
function decoded(problem: Problem, nodes: readonly NodeSummary[]): Problem {
  const { code, why: error } = problem;
  const meaning = errorOf({ error });
  const data = meaning?.code === 'Unschedulable' ? meaning.awaited : undefined;
  const hosts = data?.hostnames ?? /^volume \S+ is on (.+?), which is down/.exec(error)?.slice(1);
  const nodeIds = nodes
    .filter(({ name, state }) => hosts?.includes(name) ?? (code === 'NodeDown' && state === 'down'))
    .map(({ id }) => id);
  return {
    ...problem,
    why: plainErrorOf({ error }),
    ...(nodeIds.length > 0 && { awaits: { nodeIds, ...(data?.isTimed && { isTimed: true }) } }),
  };
}

/** Its rows have no codes. */
function withCodes({ nodes, services, tasks }: ClusterSummary): ClusterSummary {
  const coded = (all: readonly Problem[], codeOf: (one: Problem) => ProblemCode): Problem[] =>
    all.map((one) => ({ ...one, code: (one as Partial<Problem>).code ?? codeOf(one) }));
  return {
    nodes: nodes.map((node) => ({
      ...node,
      problems: coded(node.problems, ({ severity }) => (severity === 'broken' ? 'NodeLost' : 'NodeWarning')),
    })),
    services: services.map((service) => ({
      ...service,
      problems: coded(service.problems, ({ what }) =>
        what === DATA_AT_RISK ? 'DataAtRisk' : (service.reason as ProblemCode),
      ).map((one) => decoded(one, nodes)),
    })),
    tasks,
  };
}

/** Its conditions do not name the node that is down. */
function withNodeIds(volume: VolumeView): VolumeView {
  const managed = volume.managed?.map(({ conditions, ...one }) => ({
    ...one,
    conditions: conditions.map((old) => (old.reason === 'NodeDown' ? { ...old, nodeId: one.nodeId } : old)),
  }));
  return { ...volume, ...(managed && { managed }) };
}

export async function listOfOlderManager(read: Read, nowMs: () => number): Promise<ProblemList> {
  const [caller, info] = await Promise.all([read('whoami', {}), read('info', {})]);
  let hasVolumes = false;
  const list = await readProblems(
    async (method, params) => {
      const result = await read(method, params);
      if (method === 'volume.list') {
        const data = result as ApiResult<'volume.list'>;
        hasVolumes = data.total > 0;
        return { ...data, volumes: data.volumes.map(withNodeIds) } as typeof result;
      }
      return method === 'cluster.summary' ? (withCodes(result as ClusterSummary) as typeof result) : result;
    },
    caller,
    nowMs,
  );
  if (!hasVolumes || supports(info.featureLevel?.supported ?? 0, 'problemSummary')) return list;
  return { ...list, problems: [...list.problems, notChecked('whether every volume has a backup', TOO_OLD)] };
}
