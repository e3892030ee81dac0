/** Looks up one tag, and updates the services that follow it. */
import type { Result } from '../../../base/result.ts';
import {
  pinnedDigestOf,
  type PinnedImage,
  pinnedImageOf,
  shortDigest,
  withPinnedImage,
} from '../../../model/follow/auto-update.ts';
import { newId, type ServiceId } from '../../../model/ids.ts';
import { withoutDigest } from '../../../model/image-reference.ts';
import { type Service, STACK_LABEL } from '../../../model/objects.ts';
import { automaticRefusal } from '../../admission/spec-checks.ts';
import type { FollowContext } from '../../calls/context.ts';
import { stackAction } from '../stacks/recording.ts';
import { commitPrepared } from '../stacks/staging.ts';
import {
  addRevisions,
  definitionOf,
  listIn,
  objectPartsOf,
  revisionOf,
} from '../../records/stacks/revisions.ts';
import type { Action, Change } from '../../state/actions.ts';
import { startUpdate } from '../../planning/update/start.ts';
import { decideAutoUpdate, storedAuth, waitingDependants } from './core/auto-update.ts';
import { lookUpImage } from './image-lookup.ts';
import { asStorable } from '../../planning/update/storable.ts';

/** @param services they have the same tag and the same credentials. */
export async function updateImage(
  context: FollowContext,
  services: readonly [Service, ...Service[]],
  signal: AbortSignal,
): Promise<Result<PinnedImage>> {
  const image = withoutDigest(services[0].spec.task.container.image);
  const query = { image, registryAuth: storedAuth(context.view, services[0].id, image), keepsLocal: false };
  const lookup = await lookUpImage(
    context,
    query,
    services.map(({ id }) => id),
    signal,
  );
  const found = lookup.ok ? { ...lookup, value: { platforms: [], ...lookup.value } } : lookup;
  const images = new Map(services.map(({ id, spec }) => [id, spec.task.container.image]));
  const prepare = (): { actions: Action[]; result: () => object } => ({
    actions: actionsOf(context, images, found),
    result: () => found,
  });
  // Most polls find nothing, and must not hold up other writers.
  if (prepare().actions.length > 0)
    await context.withLocks('all', () => commitPrepared(context, prepare, signal));
  return found;
}

/** @param images what each service ran before the lookup. An image that was set since may be newer than its result. */
function actionsOf(
  context: FollowContext,
  images: ReadonlyMap<ServiceId, string>,
  found: Result<PinnedImage>,
): Action[] {
  const { view } = context;
  const actions: Action[] = [];
  const updated: Service[] = [];
  const accepted: Change[] = [];
  const following = [...images].flatMap(([id, image]) => {
    const service = view.get('service', id);
    const follows = service?.spec.autoUpdate !== undefined && !service.pendingDelete;
    return follows && service.spec.task.container.image === image ? [service] : [];
  });
  const waiting = waitingDependants(view, following, found);
  for (const service of following) {
    const step = decideAutoUpdate(view, service, found, waiting);
    const status = service.autoUpdateStatus ?? { rejected: [], problem: '' };
    const next =
      step.kind === 'update'
        ? asStorable(
            view,
            startUpdate(service, step.spec, context.nowMs(), false, view.tasksOfService(service.id)),
          )
        : service;
    const problem = step.kind === 'update' ? automaticRefusal(view, service, next, accepted) : step.problem;
    let object: Service;
    if (problem === null) {
      const last = { at: context.nowMs(), digest: pinnedDigestOf(next.spec.task.container.image) };
      object = { ...next, autoUpdateStatus: { ...status, last, problem: '' } };
      updated.push(object);
      accepted.push({ table: 'service', id: service.id, before: service, after: object });
    } else if (problem === status.problem) continue;
    else object = { ...service, autoUpdateStatus: { ...status, problem } };
    actions.push({ kind: 'update', table: 'service', object, expect: service.meta.version });
  }
  const byStack = Map.groupBy(updated, ({ spec }) => spec.labels[STACK_LABEL] ?? '');
  return [
    ...actions,
    ...[...byStack].flatMap(([stack, services]) => revisionActions(context, stack, services)),
  ];
}

/** Records the updates as a revision that differs from the current one in nothing else, so that other drift stays visible. */
function revisionActions(
  { view, random }: FollowContext,
  name: string,
  updated: readonly Service[],
): Action[] {
  const stack = view.get('stack', name);
  const current = revisionOf(view, name, stack?.revision ?? 0);
  if (stack === undefined || current === undefined || updated[0] === undefined) return [];
  const pinned = pinnedImageOf(updated[0].spec);
  const images = new Map(updated.map(({ spec }) => [spec.name, pinnedImageOf(spec)]));
  const definition = definitionOf(view, current);
  const following = new Set(
    definition.services.filter(
      (spec) =>
        images.has(spec.name) &&
        spec.autoUpdate !== undefined &&
        withoutDigest(spec.task.container.image) === withoutDigest(pinned.image),
    ),
  );
  if (following.size === 0) return [];
  const services = definition.services.map((spec) =>
    following.has(spec) ? withPinnedImage(spec, images.get(spec.name) ?? pinned) : spec,
  );
  const kubernetesObjects = objectPartsOf(view, current);
  const snapshot = {
    ...definition,
    services,
    secrets: listIn(view, [current], 'secrets'),
    configs: listIn(view, [current], 'configs'),
    origins: current.origins,
    ...(kubernetesObjects.length > 0 && { kubernetesObjects }),
  };
  const { name: _name, ...content } = snapshot;
  const number = current.number + 1;
  const note = `${withoutDigest(pinned.image)} moved to ${shortDigest(pinnedDigestOf(pinned.image))}`;
  return [
    stackAction(stack, { ...stack, revision: number }),
    ...addRevisions(view, name, [{ number, cause: 'auto-update', note, snapshot: content }], [], () =>
      newId(random),
    ),
  ];
}
