/**
 * Dashboard actions. Each is previewed first, then applied exactly as previewed.
 * If the service changed in between, the action is rejected instead of overwriting that change.
 */
import { counted } from '../../base/counted.ts';
import { assertNever } from '../../base/assert.ts';
import { failedPrecondition } from '../../base/errors.ts';
import type { ApiClient, Keyed, ServiceView } from '../../model/api.ts';
import { keepScaledReplicas } from '../../model/autoscale.ts';
import { awaitsPromotion, canariesText, canaryCount } from '../../model/canary/status.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import type { Forecast, ForecastMove } from '../../model/forecast.ts';
import type { NodeSpec, ServiceSpec } from '../../model/spec.ts';
import { retryOnConflict, requireSameSpec } from '../../presentation/conflict-retry.ts';
import { forecastNotes } from '../../presentation/forecast.ts';
import { capitalized } from '../../presentation/format.ts';
import { limitsText } from '../../presentation/rollout.ts';
import { serviceWorkOf } from '../../model/summary/texts.ts';
import { policyFor } from '../../model/workload/update-policy.ts';
import type { ActionRequest, Plan } from '../views.ts';

type Calls = Pick<ApiClient, 'call'>;

/** Limit on the task moves that a preview lists. */
const MOVES = 8;

/** Previews the effects of an action without changing anything. */
export async function planAction(api: Calls, action: ActionRequest, signal: AbortSignal): Promise<Plan> {
  const { kind, id } = action;
  if (kind === 'drain' || kind === 'activate') return await planNode(api, kind, id, signal);
  const service = await api.call('service.inspect', { ref: id }, { signal });
  const { name } = service.spec;
  const plan = (
    title: string,
    confirm: string,
    effects: readonly string[],
    more: Partial<ActionRequest> = {},
  ): Plan => ({
    title,
    confirm,
    effects,
    action: { ...action, specVersion: service.specVersion, ...more },
  });
  if (kind === 'run') {
    const endsRun = hasRun(service);
    const effects = [
      endsRun
        ? 'The last run is still in progress. It is stopped, and a new one starts.'
        : 'A run begins now.',
      ...(service.spec.schedule === undefined ? [] : ['Its schedule stays as it is.']),
    ];
    return plan(`Run ${name} now`, 'Run', effects, { endsRun });
  }
  if (kind === 'remove') return plan(`Remove ${name}`, 'Remove', removalEffects(service));
  if (kind === 'promote')
    return plan(`Promote the canaries of ${name}`, 'Promote', promotionEffects(service));
  const spec = resultingSpec(service, action);
  if (kind === 'rollback' && awaitsPromotion(service))
    return plan(`Abort the update of ${name}`, 'Abort', [
      'The update ends, and its canaries stop.',
      `The old tasks keep running ${serviceWorkOf(spec)}.`,
    ]);
  const forecast = await api.call(
    'service.forecast',
    { service: id, spec: kind === 'rollback' ? asRollback(spec) : spec },
    { signal },
  );
  const effects = effectsOf(forecast, (move) => move.service === name);
  switch (kind) {
    case 'scale': {
      const after = spec.autoscale === undefined ? [] : ['Autoscaling continues from there.'];
      return plan(`Scale ${name}`, `Scale to ${action.count ?? 0}`, [...effects, ...after]);
    }
    case 'restart': {
      const canaries = canaryCount(spec);
      const first = canaries === 0 ? '' : `, after the promotion of ${canariesText(canaries)}`;
      return plan(`Restart ${name}`, 'Restart', [
        `Its tasks are replaced, ${paceOf(spec)}${first}.`,
        ...effects,
      ]);
    }
    case 'rollback':
      return plan(`Roll back ${name}`, 'Roll back', [
        `It runs ${serviceWorkOf(spec)} with the settings before its last change.`,
        ...effects,
      ]);
    default:
      return assertNever(kind);
  }
}

/** A forecast simulates an update, but a rollback has no canaries and a pace of its own. */
function asRollback({ canary: _canary, ...spec }: ServiceSpec): ServiceSpec {
  return { ...spec, update: spec.rollback };
}

function removalEffects({ spec, taskCounts: { running } }: ServiceView): string[] {
  const stack = spec.labels[STACK_LABEL];
  const routes = spec.routes?.length ?? 0;
  return [
    running === 0 ? 'It runs no task.' : `It stops ${counted(running, 'running task')}.`,
    ...(routes === 0 ? [] : [`It no longer serves its ${counted(routes, 'route')}.`]),
    'Its settings and logs are deleted. Named volumes stay.',
    ...(stack === undefined
      ? []
      : [`The next deployment of stack ${stack} creates it again, if the file still has it.`]),
  ];
}

function promotionEffects(service: ServiceView): string[] {
  const { spec, taskCounts } = service;
  if (!awaitsPromotion(service)) throw failedPrecondition(`service ${spec.name} has no canaries to promote`);
  const others =
    (spec.mode.kind === 'replicated' ? spec.mode.replicas : taskCounts.desired) - canaryCount(spec);
  return [
    `Each canary replaces the old task of its slot, and keeps running ${serviceWorkOf(spec)}.`,
    ...(others > 0 ? [`The update goes on with ${counted(others, 'more task')}, ${paceOf(spec)}.`] : []),
  ];
}

function paceOf(spec: ServiceSpec): string {
  const policy = policyFor(spec, 'update');
  const { parallelism } = policy;
  return limitsText(policy) ?? (parallelism === 0 ? 'all at once' : `${parallelism} at a time`);
}

function hasRun({ scheduleStatus, taskCounts }: ServiceView): boolean {
  if (scheduleStatus === undefined) return taskCounts.running > 0;
  return scheduleStatus.lastRun !== undefined && scheduleStatus.lastRun.endedAt === undefined;
}

/** The service spec that an action results in. */
function resultingSpec({ spec, previousSpec }: ServiceView, { kind, count = 0 }: ActionRequest): ServiceSpec {
  if (kind === 'rollback') return keepScaledReplicas(previousSpec ?? spec, spec);
  if (kind === 'scale') {
    if (spec.mode.kind === 'replicated') return { ...spec, mode: { ...spec.mode, replicas: count } };
    throw failedPrecondition(`service ${spec.name} has no number of tasks to change`);
  }
  return { ...spec, task: { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 } };
}

async function planNode(
  api: Calls,
  kind: 'drain' | 'activate',
  id: string,
  signal: AbortSignal,
): Promise<Plan> {
  const { description } = await api.call('node.inspect', { ref: id }, { signal });
  const action = { kind, id } as const;
  if (kind === 'activate') {
    const effects = ['It may be given tasks again. Those that run elsewhere stay there.'];
    return { title: `Activate ${description.hostname}`, confirm: 'Activate', effects, action };
  }
  const forecast = await api.call('node.forecast', { lose: [], drain: [id] }, { signal });
  const effects = [
    'Its tasks go elsewhere, and it is given no others.',
    ...effectsOf(forecast, (move) => move.from === description.hostname),
  ];
  return { title: `Drain ${description.hostname}`, confirm: 'Drain', effects, action };
}

/** Applies a previewed action, and returns the manager's warnings. */
export async function applyAction(
  api: Calls,
  action: ActionRequest,
  signal: AbortSignal,
  keyed: Keyed = {},
): Promise<readonly string[]> {
  const { kind, id, specVersion = -1, endsRun = false } = action;
  if (kind === 'drain' || kind === 'activate')
    return await setAvailability(
      api,
      id,
      { availability: kind === 'drain' ? 'drain' : 'active' },
      signal,
      keyed,
    );
  return await retryOnConflict(async () => {
    const service = await api.call('service.inspect', { ref: id }, { signal });
    requireSameSpec(service.spec.name, { specVersion }, service, 'close this dialog and try again');
    const latest = { ref: id, version: service.meta.version, ...keyed };
    if (kind === 'run') await api.call('service.run', { ref: id, replace: endsRun, ...keyed }, { signal });
    else if (kind === 'promote') await api.call('service.promote', latest, { signal });
    else if (kind === 'remove') await api.call('service.remove', { ref: id, ...keyed }, { signal });
    else {
      const { warnings = [] } = await (kind === 'rollback'
        ? api.call('service.rollback', latest, { signal })
        : api.call('service.update', { ...latest, spec: resultingSpec(service, action) }, { signal }));
      return warnings;
    }
    return [];
  });
}

/** Changes only the availability of a node, whatever else has changed meanwhile. Returns the manager's warnings. */
export async function setAvailability(
  api: Calls,
  ref: string,
  change: Pick<NodeSpec, 'availability' | 'forceDrain'>,
  signal: AbortSignal,
  keyed: Keyed,
): Promise<readonly string[]> {
  return await retryOnConflict(async () => {
    const { meta, spec } = await api.call('node.inspect', { ref }, { signal });
    const { warnings = [] } = await api.call(
      'node.update',
      { ref, version: meta.version, spec: { ...spec, ...change }, ...keyed },
      { signal },
    );
    return warnings;
  });
}

/** The part of a forecast that an action causes. `isMeant` tells its moves from those that would happen anyway. */
export function ownForecast(forecast: Forecast, isMeant: (move: ForecastMove) => boolean): Forecast {
  const moves = forecast.moves.filter((move) => move.preempted === true || isMeant(move));
  const services = new Set(moves.map((move) => move.service));
  const shortages = forecast.shortages.filter(({ service }) => services.has(service));
  return { ...forecast, moves, shortages };
}

/** Describes a forecast in sentences. */
function effectsOf(forecast: Forecast, isMeant: (move: ForecastMove) => boolean): string[] {
  const { moves, shortages } = ownForecast(forecast, isMeant);
  const more = moves.length - MOVES;
  return [
    ...(moves.length === 0 ? ['No task changes its place.'] : []),
    ...moves.slice(0, MOVES).map(moveText),
    ...(more > 0 ? [`Besides these, ${more === 1 ? 'one task' : `${more} tasks`} would change.`] : []),
    ...forecastNotes({ ...forecast, shortages }).map((note) => `${capitalized(note)}.`),
  ];
}

function moveText({ kind, name, from, to, reason }: ForecastMove): string {
  const end = reason === '' ? '.' : `: ${reason}.`;
  switch (kind) {
    case 'create':
      return `${name} starts on ${to}${end}`;
    case 'replace':
    case 'move':
      return from === to ? `${name} is replaced on ${to}${end}` : `${name} moves from ${from} to ${to}${end}`;
    case 'remove':
      return `${name} stops on ${from}${end}`;
    case 'pending':
      return `${name} cannot be scheduled${end}`;
    default:
      return assertNever(kind);
  }
}
