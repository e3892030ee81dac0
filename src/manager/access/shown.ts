/** Each kind of object as a restricted caller gets it. The caller has checked that the object is visible. */
import { withheld } from '../../model/payloads.ts';
import { MASK, maskNetworkSpec, maskRoute, maskService, maskTaskSpec } from '../../model/access/masks.ts';
import type { HistoryEvent } from '../../model/history/event.ts';
import type { NodeView, ServiceView } from '../../model/api.ts';
import type { Attempt } from '../../model/follow/attempt.ts';
import type { Forecast, ForecastMove } from '../../model/forecast.ts';
import type { ImageView } from '../../model/images/objects.ts';
import { clusterReference, imageName } from '../../model/images/reference.ts';
import type { Config, Network, Secret } from '../../model/objects.ts';
import { localVolumes } from '../../model/placement/local-volumes.ts';
import { containersOf } from '../../model/pod.ts';
import type { StackChanges, StackView } from '../../model/stack/api.ts';
import { reworded } from '../../model/status/codes.ts';
import { conditionFor } from '../../model/status/condition-for.ts';
import type { TaskView } from '../../model/status/conditions.ts';
import { nodeWarningsOf, withNodeWarnings } from '../../model/status/node-codes.ts';
import type { NodeDescription } from '../../model/status/node-description.ts';
import type { TaskOrigin } from '../../model/status/task-origin.ts';
import { type NodeCondition } from '../../model/status/node-conditions.ts';
import { type CallerScope, HIDDEN_NAME } from './caller-scope.ts';
import type { RouteView } from '../../model/routes/api.ts';
import { mapMessages } from '../../model/status/termination-messages.ts';

export function shownService(scope: CallerScope, service: ServiceView): ServiceView {
  const { conditions, dependencyStatus: status, updateStatus, launch } = service;
  const topic = { serviceId: service.id };
  const shown = {
    ...service,
    ...scope.withoutValues(topic, { ...(launch && { launch }) }),
    ...(updateStatus && { updateStatus: reworded(updateStatus, scope.withoutValues(topic, updateStatus)) }),
    ...(conditions === undefined ? {} : { conditions: scope.messages(topic, conditions) }),
    ...(status?.wait === undefined
      ? {}
      : { dependencyStatus: { ...status, wait: scope.messages(topic, status.wait) } }),
  };
  return scope.seesValues ? shown : maskService(shown);
}

export function shownRoute(scope: CallerScope, route: RouteView): RouteView {
  const { problem, nodeProblems } = route;
  const shown = scope.seesValues ? route : maskRoute(route);
  return { ...shown, ...scope.redact({ nodeProblems, ...(problem === undefined ? {} : { problem }) }) };
}

export function shownTask(scope: CallerScope, task: TaskView): TaskView {
  const { status, conditions, origin, preemptedBy } = task;
  // Most tasks have a status of one word.
  const hasProse =
    status.error !== '' ||
    status.message.includes(' ') ||
    origin?.kind === 'ended' ||
    origin?.kind === 'preempted' ||
    preemptedBy !== undefined;
  const shown = hasProse
    ? {
        ...task,
        ...scope.messages(task, {
          ...(conditions && { conditions }),
          ...(preemptedBy && { preemptedBy }),
        }),
        // The digest of a masked sentence would confirm a guess.
        status: reworded(status, scope.messages(task, status)),
        ...(origin && { origin: shownOrigin(scope, task, origin) }),
      }
    : task;
  if (scope.seesValues) return shown;
  const pod = task.podMetadata && { podMetadata: { ...task.podMetadata, annotations: {} } };
  return { ...shown, ...pod, spec: maskTaskSpec(task.spec), status: mapMessages(shown.status, () => MASK) };
}

function shownOrigin(scope: CallerScope, task: TaskView, origin: TaskOrigin): TaskOrigin {
  return origin.kind === 'ended'
    ? reworded(origin, scope.messages(task, origin))
    : scope.messages(task, origin);
}

/** A shared network has its name, kind and addresses, which is enough to attach a service to it. */
export function shownNetwork(scope: CallerScope, network: Network): Network {
  if (!scope.owns(network))
    return { ...network, spec: { ...maskNetworkSpec(network.spec), labels: {}, driverOptions: {} } };
  return scope.seesValues ? network : { ...network, spec: maskNetworkSpec(network.spec) };
}

export function shownPayload<T extends Secret | Config>(scope: CallerScope, object: T): T {
  if (!scope.owns(object)) return { ...object, spec: { ...withheld(object.spec), labels: {} } };
  return scope.seesValues ? object : { ...object, spec: withheld(object.spec) };
}

/** What a node reports of a volume may quote a hook's output, a file's name or a target's address. */
export function reported(scope: CallerScope, text: string): string {
  return scope.seesValues || text === '' ? text : 'the details need the role deployer';
}

export function shownNode(scope: CallerScope, node: NodeView): NodeView {
  if (!scope.isScoped) {
    const volumesLeft = node.volumesLeft?.map((one) =>
      one.state === 'stuck' ? { ...one, reason: reported(scope, one.reason) } : one,
    );
    return volumesLeft === undefined ? node : { ...node, volumesLeft };
  }
  const { containers: _containers, volumesLeft: _left, ...rest } = node;
  const {
    goneContainers: _gone,
    deletedMounts: _deleted,
    volumes,
    conditions,
    ...description
  } = withShownWarnings(scope, node.description);
  const used = volumes === undefined ? new Set() : volumesInUse(scope, node);
  const own = (names: readonly string[]): string[] => names.filter((name) => used.has(name));
  const { visible } = scope;
  return {
    ...rest,
    attachments: node.attachments.filter(({ networkId }) => visible.get('network', networkId) !== undefined),
    description: {
      ...description,
      ...(volumes && {
        volumes: { engineId: volumes.engineId, local: own(volumes.local), other: own(volumes.other) },
      }),
      ...(conditions && { conditions: shownConditions(scope, conditions) }),
    },
  };
}

export function shownConditions(scope: CallerScope, conditions: readonly NodeCondition[]): NodeCondition[] {
  return conditions.map((one) =>
    one.space === undefined && one.mountPoint === undefined
      ? { ...one, message: scope.redact(one.message) }
      : conditionFor(one, (stack) => scope.seesStack(stack)),
  );
}

/** Leaves out the warnings of a node that name a neighbour. */
export function withShownWarnings(scope: CallerScope, description: NodeDescription): NodeDescription {
  if (!description.warnings?.length) return description;
  const shown = nodeWarningsOf(description).filter(({ text }) => scope.redact(text) === text);
  return withNodeWarnings(description, shown);
}

function volumesInUse({ visible }: CallerScope, { id }: NodeView): Set<string | undefined> {
  return new Set(
    [...visible.tasksOfNode(id)].flatMap((task) => [
      ...localVolumes(task).map(({ name }) => name),
      ...containersOf(task.spec).flatMap(({ mounts }) => mounts.map(({ source }) => source)),
    ]),
  );
}

/** The messages about a repository's files may quote their values. */
export function shownStack(scope: CallerScope, stack: StackView): StackView {
  const { source, atomic, manifests } = stack;
  const shown = {
    ...stack,
    ...(atomic && { atomic: scope.messages({ stack: stack.id }, atomic) }),
    ...(manifests && {
      manifests: manifests.map((one) => (one.pending ? { ...one, pending: scope.redact(one.pending) } : one)),
    }),
  };
  if (source === undefined) return shown;
  const text = (message: string): string =>
    scope.seesValues ? shownSourceText(scope, stack.id, message) : MASK;
  const { applied, problem } = source;
  return {
    ...shown,
    source: {
      ...source,
      drift: scope.messages({ stack: stack.id }, source.drift),
      applied: { ...applied, warnings: applied.warnings.map(text) },
      ...(problem && { problem: { ...problem, message: text(problem.message) } }),
      ...(source.latest && { latest: shownAttempt(scope, stack.id, source.latest) }),
    },
  };
}

/** `deploy/compose.yaml` and a commit's subject are the caller's own words, even if a neighbour is named `deploy`. */
export function shownSourceText(scope: CallerScope, stack: string, text: string, subject = ''): string {
  const { composeFiles = [], envFiles = [] } = scope.view.get('source', stack)?.spec ?? {};
  const words = new Set([...composeFiles, ...envFiles, subject].join(' ').split(/[^\w.-]+/));
  return scope.redact(text, (name) => words.has(name));
}

export function shownAttempt(scope: CallerScope, stack: string, attempt: Attempt): Attempt {
  const { problem } = attempt;
  if (problem === undefined) return attempt;
  return {
    ...attempt,
    problem: {
      ...problem,
      message: scope.seesValues ? shownSourceText(scope, stack, problem.message) : MASK,
    },
  };
}

export function shownChanges(scope: CallerScope, changes: StackChanges): StackChanges {
  const isHidden = (task: string): boolean => scope.redact(task) !== task;
  return {
    ...changes,
    changes: changes.changes.map((change) =>
      change.restarts === undefined
        ? change
        : { ...change, restarts: change.restarts.filter((task) => !isHidden(task)) },
    ),
    warnings: scope.redact(changes.warnings),
    ...(changes.notes && { notes: scope.redact(changes.notes) }),
    ...(changes.manifests && {
      manifests: {
        ...changes.manifests,
        warnings: changes.manifests.warnings.map((one) => ({ ...one, message: scope.redact(one.message) })),
      },
    }),
  };
}

/** The state does not have the service that a forecast creates, so this goes by the names of the neighbours. */
export function shownForecast(scope: CallerScope, forecast: Forecast): Forecast {
  const neighbours = new Set(
    [...scope.view.all('service')].filter((one) => !scope.owns(one)).map(({ spec }) => spec.name),
  );
  const isOwn = ({ service }: { readonly service: string }): boolean => !neighbours.has(service);
  const { moves, shortages } = forecast;
  // The caller learns how many tasks of others would yield, but not whose.
  const shown = moves.flatMap((move, index): ForecastMove[] => {
    if (isOwn(move)) return [move];
    if (move.preempted !== true) return [];
    const hidden = { service: HIDDEN_NAME, name: `${HIDDEN_NAME}.${index + 1}`, to: '', reason: 'preempted' };
    return [{ ...move, ...hidden, kind: 'remove' }];
  });
  return { ...forecast, moves: scope.redact(shown), shortages: shortages.filter(isOwn) };
}

/** Null if neither a service nor a revision in scope needs the image, and something else does. */
export function shownImage(scope: CallerScope, image: ImageView): ImageView | null {
  const usedBy = image.usedBy.filter((user) => {
    const service = scope.view.byName('service', user);
    return service === undefined
      ? scope.seesStack(scope.view.get('revision', user)?.stack)
      : scope.owns(service);
  });
  const isOwn = usedBy.length > 0 || image.builtFor?.some(({ stack }) => scope.seesStack(stack)) === true;
  return isOwn || image.usedBy.length === 0 ? { ...withShownStacks(scope, image), usedBy } : null;
}

function withShownStacks(scope: CallerScope, image: ImageView): ImageView {
  const builtFor = image.builtFor
    ?.filter(({ stack, name }) => scope.seesStack(stack) || image.names.includes(name))
    .map((one) => (scope.seesStack(one.stack) ? one : { ...one, stack: '' }));
  return builtFor === undefined ? image : { ...image, builtFor };
}

/** Every stack may use a name of the cluster, so a deployer learns what it stands for, but not who else uses it. */
export function shownImages(
  scope: CallerScope,
  images: readonly ImageView[],
  include: readonly string[],
): ImageView[] {
  const asked = new Set(scope.seesValues ? include.map(imageName) : []);
  return images.flatMap((image) => {
    const shown = shownImage(scope, image);
    const names = image.names.filter((name) => asked.has(name));
    const [pushedAs] = names;
    if (shown !== null || pushedAs === undefined) return shown ?? [];
    const reference = clusterReference(pushedAs, image.id);
    return withShownStacks(scope, { ...image, names, pushedAs, reference, usedBy: [] });
  });
}

export function shownEvent(scope: CallerScope, event: HistoryEvent): HistoryEvent {
  // `eventFor` has removed what a node's event says of other objects, and a host may have the name of a service.
  if (event.kind === 'node') return event;
  const { message, attributes, cause } = event;
  return { ...event, ...scope.messages(event, { message, attributes, ...(cause && { cause }) }) };
}
