/**
 * Dry runs: applies a change tentatively, runs the planners to a fixed point and compares task placement before and
 * after.
 * The store is rolled back afterwards, and nothing is proposed.
 */
import { compareTexts } from '../../../base/order.ts';
import type { Random } from '../../../base/random.ts';
import type { Forecast, ForecastMove, ForecastShortage } from '../../../model/forecast.ts';
import type { NodeId } from '../../../model/ids.ts';
import type { ClusterNode, Service, Task } from '../../../model/objects.ts';
import { hasError } from '../../../model/status/task-codes.ts';
import { isGlobal } from '../../../model/workload/service-mode.ts';
import {
  hasEnded,
  isActive,
  isHeldBack,
  isPastScheduling,
  isRunning,
  runsToCompletion,
} from '../../../model/task-state.ts';
import { isCompletedSlot, slotKey } from '../../../model/slots/slot.ts';
import { isLost } from '../orchestrator/node-fit.ts';
import { slotsOf, canarySlotsOf } from '../orchestrator/slots.ts';
import { volumeWarnings } from '../volumes/records.ts';
import type { Action, Refusal } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { hostnameOf } from '../../state/hostname.ts';
import { settle } from './settle.ts';
import { isCanary } from '../../../model/canary/status.ts';
import { type Preemptor, preemptedText } from '../../../model/placement/priority.ts';
import { WaitReader } from '../replacement/wait-reader.ts';
import { waitCondition } from '../replacement/wait-texts.ts';

/** A store that can apply actions tentatively and roll them back. */
export interface DraftStore extends StateView {
  tentatively(nowMs: number, run: (apply: (actions: readonly Action[]) => Refusal | null) => void): Action[];
}

export interface ForecastContext {
  readonly nowMs: number;
  readonly random: Random;
}

/** A forecast, or the reason why the change itself does not apply. */
export type ForecastOutcome =
  | { readonly kind: 'forecast'; readonly forecast: Forecast }
  | { readonly kind: 'refused'; readonly refusal: Refusal };

/** Forecasts the effect of `change`. Jobs are not run to completion: their tasks are shown where they would start. */
export function forecastChange(
  store: DraftStore,
  change: readonly Action[],
  context: ForecastContext,
): ForecastOutcome {
  let outcome: ForecastOutcome | null = null;
  store.tentatively(context.nowMs, (apply) => {
    const before = placementsOf(store);
    const refusal = change.length === 0 ? null : apply(change);
    if (refusal !== null) {
      outcome = { kind: 'refused', refusal };
      return;
    }
    // Noted as they stop: a victim may have no replacement that says so, and may be reaped.
    const preemptors = new Map<string, Preemptor>();
    const applyPlan = (actions: readonly Action[]): Refusal | null => {
      for (const action of actions) notePreemption(store, action, preemptors);
      return apply(actions);
    };
    const settledAt = settle(store, applyPlan, {
      ...context,
      isSimulated: (task) => !runsToCompletion(task),
    });
    const after = placementsOf(store);
    const waits = new WaitReader(store, { nowMs: settledAt ?? context.nowMs });
    outcome = {
      kind: 'forecast',
      forecast: {
        moves: compare(store, waits, before, after, preemptors),
        shortages: shortagesOf(store),
        settled: settledAt !== null,
        quorum: null,
      },
    };
  });
  // The callback always sets it, which the compiler cannot see.
  return outcome as unknown as ForecastOutcome;
}

/** Forecasts the effect of losing and draining nodes. */
export function forecastNodes(
  store: DraftStore,
  nodes: { readonly lose: readonly ClusterNode[]; readonly drain: readonly ClusterNode[] },
  context: ForecastContext,
): ForecastOutcome {
  const lost = new Set<NodeId>(nodes.lose.map((node) => node.id));
  const change = [
    ...nodes.lose.map((node): ClusterNode => ({ ...node, status: { ...node.status, state: 'down' } })),
    ...nodes.drain
      .filter((node) => !lost.has(node.id))
      .map((node): ClusterNode => ({ ...node, spec: { ...node.spec, availability: 'drain' } })),
  ].map((object): Action => ({ kind: 'update', table: 'node', object, expect: object.meta.version }));
  const outcome = forecastChange(store, change, context);
  if (outcome.kind === 'refused') return outcome;
  return { kind: 'forecast', forecast: { ...outcome.forecast, quorum: quorumWithout(store, lost) } };
}

function quorumWithout(view: StateView, lost: ReadonlySet<NodeId>): Forecast['quorum'] {
  const managers = [...view.all('node')].filter((node) => node.manager !== undefined);
  if (!managers.some((node) => lost.has(node.id))) return null;
  // Managers that are already down do not vote either.
  const left = managers.filter((node) => !lost.has(node.id) && !isLost(node)).length;
  const needed = Math.floor(managers.length / 2) + 1;
  return { managers: managers.length, left, needed, lost: left < needed };
}

interface Placement {
  readonly task: Task;
  readonly service: string;
  readonly name: string;
  readonly hostname: string;
}

/** The newest active task of every slot, keyed by service and slot. */
function placementsOf(view: StateView): Map<string, Placement> {
  const places = new Map<string, Placement>();
  for (const service of view.all('service')) {
    for (const slot of [...slotsOf(view, service), ...canarySlotsOf(view, service)]) {
      const task = slot.active.at(-1) ?? slot.tasks.findLast(runsToCompletion);
      if (task === undefined || hasEnded(task)) continue;
      const hostname = hostnameOf(view, task.nodeId);
      const role = isCanary(service, task) ? ' (canary)' : '';
      const name = `${service.spec.name}.${isGlobal(service) ? hostname : task.slot}${role}`;
      places.set(placeKey(service, task), {
        task,
        service: service.spec.name,
        name,
        hostname,
      });
    }
  }
  return places;
}

function placeKey(service: Service, task: Task): string {
  return `${service.id}/${slotKey(service, task)}`;
}

function notePreemption(view: StateView, action: Action, preemptors: Map<string, Preemptor>): void {
  if (action.kind !== 'patch-task' || action.patch.preemptedBy === undefined) return;
  const task = view.get('task', action.id);
  const service = view.get('service', task?.serviceId ?? '');
  if (task !== undefined && service !== undefined)
    preemptors.set(placeKey(service, task), action.patch.preemptedBy);
}

function isWaiting(place: Placement): boolean {
  return !isPastScheduling(place.task);
}

function compare(
  view: StateView,
  waits: WaitReader,
  before: ReadonlyMap<string, Placement>,
  after: ReadonlyMap<string, Placement>,
  preemptors: ReadonlyMap<string, Preemptor>,
): ForecastMove[] {
  const moves: ForecastMove[] = [];
  for (const [key, place] of after) {
    const old = before.get(key);
    const move = moveOf(view, waits, old, place);
    if (move !== null) moves.push(withPreemption(move, old && preemptors.get(key)));
  }
  for (const [key, old] of before) {
    if (after.has(key)) continue;
    const { service, name, hostname } = old;
    const reason = removalReason(view, old);
    const move: ForecastMove = { kind: 'remove', service, name, from: hostname, to: '', reason };
    moves.push(withPreemption(move, preemptors.get(key)));
  }
  return moves.toSorted(
    (a, b) => compareTexts(a.service, b.service) || slotOf(a) - slotOf(b) || compareTexts(a.name, b.name),
  );
}

function withPreemption(move: ForecastMove, by: Preemptor | undefined): ForecastMove {
  if (by === undefined) return move;
  const reason = [preemptedText(by), move.reason].filter((text) => text !== '').join('; ');
  return { ...move, reason, preempted: true };
}

function slotOf(move: ForecastMove): number {
  return Number(/\.(\d+)(?: \(canary\))?$/.exec(move.name)?.[1] ?? 0);
}

function moveOf(
  view: StateView,
  waits: WaitReader,
  old: Placement | undefined,
  place: Placement,
): ForecastMove | null {
  const { service, name, task } = place;
  const from = old?.hostname ?? '';
  const pending = (reason: string, isUnschedulable = false): ForecastMove => ({
    kind: 'pending',
    service,
    name,
    from,
    to: '',
    reason,
    isUnschedulable,
  });
  const kept = old && (view.get('task', old.task.id) ?? task);
  const stop = kept && waits.waitOf(kept);
  if (kept && stop?.reason === 'budget') return pending(waitCondition(view, kept, stop).message);
  if (isWaiting(place))
    return pending(task.status.error || task.status.message, hasError(task.status, 'Unschedulable'));
  if (old?.task.id === task.id && old.hostname === place.hostname) return null;
  // The task has a node, but it does not start there.
  const start = isHeldBack(task) ? waits.waitOf(task) : null;
  if (start !== null) return pending(waitCondition(view, task, start).message);
  const kind = from === '' ? 'create' : from === place.hostname ? 'replace' : 'move';
  return { kind, service, name, from, to: place.hostname, reason: volumeWarnings(view, task).join('; ') };
}

function removalReason(view: StateView, old: Placement): string {
  const task = view.get('task', old.task.id);
  return task?.finished === true ? 'its restart policy does not replace it' : '';
}

/** Replicated services with fewer running tasks than they should have. */
function shortagesOf(view: StateView): ForecastShortage[] {
  return [...view.all('service')]
    .flatMap((service) => shortageOf(view, service))
    .toSorted((a, b) => compareTexts(a.service, b.service));
}

function shortageOf(view: StateView, service: Service): ForecastShortage[] {
  const { mode, name } = service.spec;
  if (mode.kind !== 'replicated' || service.pendingDelete) return [];
  const tasks = [...view.tasksOfService(service.id)].filter((task) => !isCanary(service, task));
  const running = tasks.filter(
    (task) => isActive(task) && isRunning(task) && view.get('node', task.nodeId)?.status.state !== 'down',
  ).length;
  // A slot whose task completed and is not restarted is not a shortage.
  const wanted = mode.replicas - slotsOf(view, service).filter(isCompletedSlot).length;
  return running < wanted ? [{ service: name, wanted, running }] : [];
}
