/** The managers' list of problems, read again whenever it may have changed. */
import { useMemo } from 'preact/hooks';
import type { ClusterProblem } from '../../../../model/problems/problem.ts';
import { NO_FACTS } from '../../../../problems/facts.ts';
import { problemsOf } from '../../../../problems/list.ts';
import { useQuery, useTopic } from '../../api/query.ts';
import { useCluster } from '../../app/cluster.ts';
import { useAt, useNow } from '../../app/location.ts';

/** Failed requests and overdue backups come without a change of the state. */
const REFRESH_MS = 30_000;

/** The past and a cluster without a leader have no list. Their rows still tell of nodes and services. */
export function useProblems(): readonly ClusterProblem[] {
  const { nodes, services } = useCluster().data ?? {};
  const ofRows = useMemo(
    () =>
      problemsOf({
        ...NO_FACTS,
        nodes: [...(nodes?.values() ?? [])],
        services: [...(services?.values() ?? [])],
      }),
    [nodes, services],
  );
  const { data, error } = useQuery('problem.list', useAt().at === undefined ? {} : null, [
    JSON.stringify(ofRows),
    useTopic('stack'),
    useTopic('route'),
    useTopic('volume'),
    Math.floor(useNow(REFRESH_MS) / REFRESH_MS),
  ]);
  return useMemo(
    () =>
      data === undefined || error !== null
        ? ofRows
        : data.problems.filter(({ level }) => level !== 'unchecked'),
    [data, error, ofRows],
  );
}
