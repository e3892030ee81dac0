/**
 * Chooses the tasks that yield on one node.
 * Invariants:
 * 1. Victims have a lower priority than the preemptor, and their highest is as low as the greedy choice can make it.
 * 2. Every victim is needed: without any one of them and its companions, the preemptor would not fit.
 * 3. No disruption budget is exceeded, and no task leaves data behind unless its service allows that.
 */
import type { ServiceId, TaskId } from '../../../model/ids.ts';
import type { Task } from '../../../model/objects.ts';
import { unprotectedVolumes } from '../../../model/placement/local-volumes.ts';
import { isRunning } from '../../../model/task-state.ts';
import type { BudgetLedger } from '../orchestrator/plan-builder.ts';
import { exceededBudget, spend } from '../replacement/budgets.ts';
import { withCompanions } from '../replacement/companions.ts';
import { selects } from '../scheduler/affinity.ts';
import type { NodeInfo } from '../scheduler/node-info.ts';
import type { StateView } from '../../state/view.ts';
import { type Resident, type ResidentIndex, residentIndex, STOPPING } from './residents.ts';
import { after, coverage, isMet, type Need, needsOf, type Shortage } from './shortage.ts';

/** The victims that make room on a node. There are none if tasks that are stopping already free enough. */
export interface Eviction {
  readonly info: NodeInfo;
  readonly victims: readonly Task[];
  /** The highest priority among the victims, and the sum of theirs. */
  readonly highest: number;
  readonly sum: number;
}

/** Tasks that yield together. */
interface Unit {
  readonly tasks: readonly Task[];
  readonly priority: number;
  /** What they free on the node. */
  readonly freed: Shortage;
  /** When its running task was created; infinite if it does not run yet, and so loses no work. */
  readonly since: number;
}

/** The search for the victims of tasks with one spec. */
export class VictimSearch {
  /** Whether a disruption budget has ruled out a node. */
  isHeldByBudget = false;
  readonly #view: StateView;
  readonly #task: Task;
  readonly #ledger: BudgetLedger;
  readonly #residents: ResidentIndex;
  readonly #needs: readonly Need[];
  readonly #priority: number;

  constructor(view: StateView, task: Task, ledger: BudgetLedger) {
    this.#view = view;
    this.#task = task;
    this.#ledger = ledger;
    this.#residents = view.derived(residentIndex);
    this.#needs = needsOf(task);
    this.#priority = this.#residents.priorityOf(task.serviceId);
  }

  /**
   * The lowest priority up to which tasks must yield on the node, whatever their budgets: {@link STOPPING} if none
   * must, and null if all lower ones together free too little.
   */
  floorOn(info: NodeInfo): number | null {
    const residents = this.#residents.on(info.node.id);
    const { stopped: victims } = this.#ledger;
    let floor = STOPPING;
    for (const need of this.#needs) {
      let lack = need.lackOn(info);
      if (victims.size > 0)
        for (const one of residents) if (victims.has(one.task.id)) lack -= need.heldBy(one);
      for (const one of residents) {
        if (lack <= 0 || one.priority >= this.#priority) break;
        if (victims.size > 0 && victims.has(one.task.id)) continue;
        lack -= need.heldBy(one);
        if (one.priority > floor) floor = one.priority;
      }
      if (lack > 0) return null;
    }
    return floor;
  }

  /** Null if no permitted victims make room. */
  evictionOn(info: NodeInfo): Eviction | null {
    const floor = this.floorOn(info);
    if (floor === null) return null;
    if (floor === STOPPING) return { info, victims: [], highest: STOPPING, sum: 0 };
    const { leaving = [], staying = [] } = Object.groupBy(this.#residents.on(info.node.id), (one) =>
      one.priority === STOPPING || this.#ledger.stopped.has(one.task.id) ? 'leaving' : 'staying',
    );
    const shortage = after(
      this.#needs.map((need) => need.lackOn(info)),
      this.#heldBy(leaving),
    );
    const units = this.#unitsOf(staying);
    for (const ceiling of new Set(units.map(({ priority }) => priority))) {
      if (ceiling < floor) continue;
      const pool = units.filter(({ priority }) => priority <= ceiling);
      const chosen = this.#choose(shortage, pool);
      if (chosen === null) continue;
      const victims = chosen.flatMap(({ tasks }) => tasks);
      const sum = chosen.reduce((all, { priority, tasks }) => all + priority * tasks.length, 0);
      return { info, victims, highest: Math.max(...chosen.map(({ priority }) => priority)), sum };
    }
    if (isMet(units.reduce((left, { freed }) => after(left, freed), shortage))) this.isHeldByBudget = true;
    return null;
  }

  /** Enters the victims in the ledger. */
  commit({ victims }: Eviction): void {
    spend(this.#ledger, this.#view, victims);
  }

  #heldBy(residents: readonly Resident[]): Shortage {
    return this.#needs.map((need) => residents.reduce((sum, one) => sum + need.heldBy(one), 0));
  }

  /** The lowest priority first. */
  #unitsOf(residents: readonly Resident[]): Unit[] {
    const units: Unit[] = [];
    const seen = new Set<TaskId>();
    for (const resident of residents) {
      const { task, priority } = resident;
      if (priority >= this.#priority) break;
      if (seen.has(task.id)) continue;
      const tasks = withCompanions(this.#view, task);
      for (const { id } of tasks) seen.add(id);
      if (tasks.some(({ serviceId }) => this.#isSpared(serviceId))) continue;
      const here = tasks.length === 1 ? [resident] : residents.filter((one) => tasks.includes(one.task));
      const since = Math.min(
        ...here.map(({ task: one }) => (isRunning(one) ? one.meta.createdAt : Infinity)),
      );
      units.push({ tasks, priority, freed: this.#heldBy(here), since });
    }
    return units;
  }

  /** Whether the service does not rank lower, could restart without its data, or the preemptor must run beside it. */
  #isSpared(id: ServiceId): boolean {
    if (this.#residents.priorityOf(id) >= this.#priority) return true;
    const service = this.#view.get('service', id);
    if (service === undefined) return false;
    const { spec, launch } = service;
    // swarmd never restarts a framework's task, and a framework must not be able to keep services out.
    if (launch === undefined && unprotectedVolumes(spec).length > 0) return true;
    return (this.#task.spec.placement.affinities ?? []).some(
      (term) => term.kind === 'affinity' && term.required && selects(term, spec.name, spec.labels),
    );
  }

  #isAffordable(unit: Unit, chosen: readonly Unit[]): boolean {
    const tasks = [unit, ...chosen].flatMap((one) => one.tasks);
    return exceededBudget(this.#ledger, this.#view, tasks) === null;
  }

  /** Greedy set cover: takes the unit that covers most for each of its tasks, then spares those that are not needed. */
  #choose(shortage: Shortage, pool: readonly Unit[]): Unit[] | null {
    const chosen: Unit[] = [];
    let left = shortage;
    while (!isMet(left)) {
      let best: Unit | undefined;
      let most = 0;
      for (const unit of pool) {
        const gain = coverage(left, unit.freed) / unit.tasks.length;
        if (gain === 0 || gain < most || (gain === most && best !== undefined && byLoss(unit, best) > 0))
          continue;
        if (!chosen.includes(unit) && this.#isAffordable(unit, chosen)) [best, most] = [unit, gain];
      }
      if (best === undefined) return null;
      chosen.push(best);
      left = after(left, best.freed);
    }
    return chosen
      .sort((a, b) => byLoss(b, a))
      .filter(({ freed }) => {
        const without = after(left, freed, -1);
        if (isMet(without)) left = without;
        return left !== without;
      });
  }
}

/** The smaller loss first: the lower priority, then the younger task. */
function byLoss(a: Unit, b: Unit): number {
  if (a.priority !== b.priority) return a.priority - b.priority;
  if (a.since !== b.since) return a.since > b.since ? -1 : 1;
  return (a.tasks[0] as Task).id < (b.tasks[0] as Task).id ? -1 : 1;
}
