/** From a requested spec to a stored service: what the methods of services, stacks and frameworks share. */
import { invalidArgument, SwarmdError } from '../../base/errors.ts';
import { isObject } from '../../base/is-object.ts';
import type { Caller } from '../../model/access/caller.ts';
import type { ServiceId } from '../../model/ids.ts';
import { NEW_META } from '../../model/meta.ts';
import { type Service, STACK_LABEL, type Tables } from '../../model/objects.ts';
import type { ClusterImage } from '../../model/images/objects.ts';
import { withExactImages } from '../../model/images/resolve.ts';
import { seenByDeployer, seenByStack } from '../../model/images/stack-names.ts';
import { namesOnlyProblem } from '../../model/network/names-only.ts';
import { mapContainers } from '../../model/pod.ts';
import type { ContainerSpec, ServiceSpec } from '../../model/spec.ts';
import { parseServiceSpec, validateServiceSpec } from '../../model/validation/service.ts';
import { ingressByNameText } from '../../model/status/texts.ts';
import { holdStart } from '../planning/orchestrator/hold.ts';
import { scheduled } from '../planning/orchestrator/schedules.ts';
import type { Action } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';
import { mapRouteFiles } from '../../model/routes/files.ts';
import { required } from './required.ts';
import { keptSettings } from '../../model/settings/kept.ts';
import { serviceSettings } from '../../model/settings/service.ts';
import { taskSettings } from '../../model/settings/task.ts';
import { mountsOfVolume, withImpliedSettings } from '../../model/volumes/policy-rules.ts';
import { mapCopyParts } from '../../model/stack/file-copies.ts';
import { placementSettings } from '../../model/settings/placement.ts';

/** Parses the spec that a client sent for a new service, or for one that has the spec `current`. */
export function requestedSpec(sent: ServiceSpec, current?: ServiceSpec): ServiceSpec {
  if (current === undefined) return required(parseServiceSpec(sent));
  const complete = (spec: ServiceSpec): ServiceSpec => {
    const mounted = withoutUnmountedPolicies(spec, current);
    return sent.volumePolicies === undefined ? withImpliedSettings(mounted) : mounted;
  };
  return required(parseServiceSpec(withKeptSettings(sent, current), complete));
}

/** A policy goes with its mount, since neither flags nor Docker's clients can remove it. The update warns of that. */
function withoutUnmountedPolicies(spec: ServiceSpec, current: ServiceSpec): ServiceSpec {
  const volumePolicies = spec.volumePolicies?.filter(
    ({ source }) => mountsOfVolume(spec, source).length > 0 || mountsOfVolume(current, source).length === 0,
  );
  return volumePolicies === undefined ? spec : { ...spec, volumePolicies };
}

/** The cluster's images, with the names that mean them in the stack. `by` is undefined for an admin. */
export function pushedImages(
  view: StateView,
  stack: string | undefined,
  by: Caller | undefined,
): readonly ClusterImage[] {
  const images = [...view.all('image')];
  return seenByStack(by === undefined || by.role === 'admin' ? images : seenByDeployer(images), stack);
}

/** Resolves the names of pushed images in a parsed spec, for clients that do not know them, such as Docker's. */
export function withPushedImages(
  view: StateView,
  spec: ServiceSpec,
  by?: Caller,
  current?: ServiceSpec,
): ServiceSpec {
  if (view.count('image') === 0) return spec;
  const running = current && { spec: current, keepsBuilds: false };
  const images = pushedImages(view, spec.labels[STACK_LABEL], by);
  // Some rules across fields concern the image and the platforms.
  return required(validateServiceSpec(withExactImages(spec, images, running)));
}

/** An older client sends no routes and no policy, which must neither close a site nor open a service. Empty ones remove them. */
function withKeptSettings(requested: ServiceSpec, current: ServiceSpec): ServiceSpec {
  if (!isObject(requested)) return requested;
  let task = withAbsent(requested.task, keptSettings('older', taskSettings, current.task));
  const placed = keptSettings('older', placementSettings, current.task.placement);
  if (isObject(task) && Object.keys(placed).length > 0)
    task = { ...task, placement: withAbsent(task.placement ?? {}, placed) };
  return withAbsent({ ...requested, task }, keptSettings('older', serviceSettings, current));
}

function withAbsent<T>(requested: T, kept: Partial<T>): T {
  if (!isObject(requested)) return requested;
  const absent = Object.entries(kept).filter(([field]) => requested[field] === undefined);
  return { ...requested, ...Object.fromEntries(absent) };
}

/** Validates a spec, and resolves the images, networks and files that it names. */
export function resolvedSpec(view: StateView, spec: ServiceSpec): ServiceSpec {
  return resolveReferences(view, withPushedImages(view, requestedSpec(spec)));
}

/** A new service with a valid spec. */
export function serviceOf(id: ServiceId, spec: ServiceSpec, nowMs: number): Service {
  return holdStart({
    id,
    meta: NEW_META,
    spec,
    specVersion: 1,
    endpoint: { ports: [], virtualIps: [] },
    ...(spec.schedule === undefined ? {} : { scheduleStatus: scheduled(spec.schedule, null, nowMs) }),
    pendingDelete: false,
  });
}

/** The actions that mark a service for removal; none if it already is. */
export function removal(view: StateView, id: ServiceId): readonly Action[] {
  const service = view.get('service', id);
  if (service === undefined || service.pendingDelete) return [];
  const object = { ...service, pendingDelete: true };
  return [{ kind: 'update', table: 'service', object, expect: service.meta.version }];
}

/** Resolves networks, secrets and configs given by name to ids. Throws if one does not exist. */
export function resolveReferences(view: StateView, spec: ServiceSpec): ServiceSpec {
  const networks = spec.task.networks.map((attachment) => {
    const network = view.get('network', attachment.target) ?? view.byName('network', attachment.target);
    if (network === undefined) {
      throw new SwarmdError(
        'NOT_FOUND',
        `network ${attachment.target} not found; create it first, or check the name`,
      );
    }
    if (network.spec.ingress) {
      throw invalidArgument(ingressByNameText(spec.name, network.spec.name));
    }
    return { ...attachment, target: network.id };
  });
  const problem = namesOnlyProblem({ networks }, (id) => view.get('network', id)?.spec);
  if (problem !== null) throw invalidArgument(problem);
  const copied = mapCopyParts(spec.task, (part) => ({ ...part, id: findFile(view, 'secret', part).id }));
  const task = mapContainers(copied, (container) => resolveFiles(view, container));
  return mapRouteFiles({ ...spec, task: { ...task, networks } }, (kind, reference) => {
    const object = findFile(view, kind, reference);
    return { id: object.id, name: object.spec.name };
  });
}

function findFile<K extends 'secret' | 'config'>(
  view: StateView,
  kind: K,
  { id, name }: { id: string; name: string },
): Tables[K] {
  const object = view.get(kind, id) ?? view.byName(kind, name);
  if (object === undefined) throw new SwarmdError('NOT_FOUND', `${kind} not found: ${name}; create it first`);
  return object;
}

function resolveFiles(view: StateView, container: ContainerSpec): ContainerSpec {
  const secrets = container.secrets.map((one) => ({ ...one, id: findFile(view, 'secret', one).id }));
  const configs = container.configs.map((one) => ({ ...one, id: findFile(view, 'config', one).id }));
  const credentials = container.privileges?.credentialSpec?.config;
  const privileges =
    credentials === undefined
      ? {}
      : {
          privileges: {
            ...container.privileges,
            credentialSpec: { config: findFile(view, 'config', { id: credentials, name: credentials }).id },
          },
        };
  return { ...container, secrets, configs, ...privileges };
}
