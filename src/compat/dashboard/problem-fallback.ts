/** Derives `problem.list` from the other methods of a manager before 0.5.0. */
import { LEVEL_0_4 } from '../../base/feature-level.ts';
import type { ProblemCode } from '../../model/problems/codes.ts';
import type { ProblemList } from '../../model/problems/problem.ts';
import type { ClusterSummary, Problem } from '../../model/summary/api.ts';
import { DATA_AT_RISK } from '../../model/summary/service.ts';
import { notChecked, type Read, readProblems, TOO_OLD } from '../../problems/list.ts';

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
      ),
    })),
    tasks,
  };
}

export async function listOfOlderManager(read: Read, nowMs: () => number): Promise<ProblemList> {
  const [caller, info] = await Promise.all([read('whoami', {}), read('info', {})]);
  let hasVolumes = false;
  const list = await readProblems(
    async (method, params) => {
      const result = await read(method, params);
      if (method === 'volume.list') hasVolumes = (result as { total: number }).total > 0;
      return method === 'cluster.summary' ? (withCodes(result as ClusterSummary) as typeof result) : result;
    },
    caller,
    nowMs,
  );
  if (!hasVolumes || (info.featureLevel?.supported ?? 0) >= LEVEL_0_4) return list;
  return { ...list, problems: [...list.problems, notChecked('whether every volume has a backup', TOO_OLD)] };
}
