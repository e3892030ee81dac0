/** Ranks the nodes for groups: by the first provider's spread and strategy, and by the preferences of all members. */
import type { ServiceId } from '../../../model/ids.ts';
import type { Task } from '../../../model/objects.ts';
import { localVolumes } from '../../../model/placement/local-volumes.ts';
import { type NodeInfo, versionKey } from '../scheduler/node-info.ts';
import { rankAll, type Ranking } from '../scheduler/ranking.ts';
import { replacedTasks } from '../scheduler/replaced.ts';
import { rankFor } from '../scheduler/shortlist.ts';
import { clusterUsage } from '../scheduler/usage.ts';
import { strategyOf } from '../../state/planner.ts';
import type { StateView } from '../../state/view.ts';
import type { Candidate, GroupFit } from './group-fit.ts';
import { spreadKeysOf } from '../../../model/placement/requirements.ts';
import { homeOfFiles } from '../../../model/stack/file-copies.ts';

interface LastChoice {
  readonly key: string;
  readonly ranking: Ranking;
  readonly node: NodeInfo;
  /** The first provider's task. */
  readonly task: Task;
  isPlaced: boolean;
}

/**
 * The rankings of one plan. The replicas of the same services continue one ranking, because building it for each would
 * cost the number of replicas times the number of nodes.
 */
export class GroupRanking {
  readonly #view: StateView;
  readonly #nowMs: number;
  readonly #replaced = new Map<ServiceId, ReadonlyMap<string, number>>();
  #last: LastChoice | null = null;

  constructor(view: StateView, nowMs: number) {
    this.#view = view;
    this.#nowMs = nowMs;
  }

  /** The best node that can take the group; null if there is none. */
  best(fit: GroupFit): NodeInfo | null {
    const accepts = (info: NodeInfo): boolean => fit.obstacleOn(info) === null;
    const key = keyOf(fit);
    const last = this.#last;
    let ranking = last?.isPlaced === true && last.key === key ? last.ranking : null;
    if (last !== null) ranking?.placed(accepts(last.node));
    let node = ranking?.best() ?? null;
    if (ranking === null || node === null || !accepts(node)) {
      ranking = this.#rank(fit, accepts);
      node = ranking.best();
    }
    const { task } = fit.candidates[0] as Candidate;
    this.#last = node === null || key === null ? null : { key, ranking, node, task, isPlaced: false };
    return node;
  }

  /** Must be called for every task that is assigned between two calls of {@link best}. */
  assigned(task: Task, node: NodeInfo): void {
    if (this.#last?.node !== node) this.#last = null;
    else if (this.#last.task.serviceId === task.serviceId) this.#last.isPlaced = true;
  }

  #rank({ candidates }: GroupFit, accepts: (info: NodeInfo) => boolean): Ranking {
    const view = this.#view;
    const { task, pipeline } = candidates[0] as Candidate;
    const { serviceId, spec } = task;
    const preferences = candidates.flatMap((one) => one.pipeline.unmet ?? []);
    const unmet = (info: NodeInfo): number => preferences.reduce((sum, count) => sum + count(info), 0);
    const replaced = this.#replaced.getOrInsertComputed(serviceId, () => replacedTasks(view, serviceId));
    const group = {
      serviceId,
      version: versionKey(task),
      keys: spreadKeysOf(spec.placement),
      strategy: strategyOf(view, spec.placement),
      nowMs: this.#nowMs,
      accepts,
      unmet: preferences.length === 0 ? null : unmet,
      home: candidates.flatMap((one) => homeOfFiles(one.task.spec) ?? [])[0],
      replaced,
    };
    const usage = view.derived(clusterUsage);
    // A shortlist omits paused and drained nodes, to which a group may return for its volumes.
    const holders = candidates.find(({ binding }) => binding !== null)?.binding?.nodes;
    if (holders?.values().some(({ takesTasks }) => !takesTasks)) return rankAll([...holders], group);
    // A shortlist knows the preferences of one task only.
    return preferences.length > 0 ? rankAll(usage.nodes, group) : rankFor(usage, [task], pipeline, group);
  }
}

/** Equal for groups that rank the nodes alike; null if the ranking depends on the slot or on other placements. */
function keyOf({ candidates }: GroupFit): string | null {
  const isAlike = candidates.every(
    ({ task, pipeline, home }) =>
      home === undefined && !pipeline.isCoupled && localVolumes(task).length === 0,
  );
  return isAlike ? candidates.map(({ task }) => versionKey(task)).join() : null;
}
