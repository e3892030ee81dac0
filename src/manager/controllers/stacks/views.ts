/** The API methods that read stacks. Invariant: none returns the payload of a secret. */
import { compact } from '../../../base/compact.ts';
import { SwarmdError } from '../../../base/errors.ts';
import { didYouMean } from '../../../base/nearest-name.ts';
import { withoutAutoUpdates } from '../../../model/follow/auto-update.ts';
import { NEW_META } from '../../../model/meta.ts';
import type { ObjectChange, RevisionSummary, StackChanges, StackView } from '../../../model/stack/api.ts';
import type { Stack, StackRevision, StoredRevision } from '../../../model/stack/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { withPins } from '../../../model/stack/project.ts';
import { traitsOf } from '../../../model/workload/traits.ts';
import { withheld } from '../../../model/payloads.ts';
import { shownServiceFields } from '../../../stacks/plan/password-fields.ts';
import { sourceOf } from '../follow/source-view.ts';
import type { Outcome } from '../../state/actions.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';
import { rederivedServices } from '../../records/stacks/kubernetes-objects.ts';
import { findRevision } from './deployment.ts';
import { lastWorking } from './last-working.ts';
import {
  definitionOf,
  listIn,
  objectPartsOf,
  packageOf,
  revisionOf,
  revisionsOf,
  servicesOf,
} from '../../records/stacks/revisions.ts';
import {
  deployedServices,
  differingServices,
  isSameService,
  namedSpec,
  noObjects,
  objectKinds,
  objectsByStack,
  packageRevisionNumber,
  type StackObjects,
} from '../../records/stacks/snapshot.ts';
import { isPartOfStack } from '../../../model/kubernetes/objects.ts';

/** Whether the stack's objects were all removed by other commands, such as `docker stack rm`. */
export function isAbandoned(
  view: StateView,
  stack: string,
  existing: ReadonlyMap<string, StackObjects>,
): boolean {
  const current = revisionOf(view, stack, view.get('stack', stack)?.revision ?? 0);
  if (existing.has(stack) || servicesOf(view, current).length === 0) return false;
  // No file could bring back what came through Kubernetes' API.
  return view
    .derived(kubernetesIndex)
    .ofStack(stack)
    .filter(isPartOfStack)
    .every(({ fromFiles }) => fromFiles !== undefined);
}

function stackNames(view: StateView, existing: ReadonlyMap<string, StackObjects>): string[] {
  // A followed project has only its source until its first commit is deployed.
  const recorded = [...view.all('stack'), ...view.all('source')]
    .map(({ id }) => id)
    .filter((id) => !isAbandoned(view, id, existing));
  const withObjects = view
    .derived(kubernetesIndex)
    .stacks()
    .filter((id) => id !== '' && !isAbandoned(view, id, existing));
  return [...new Set([...existing.keys(), ...recorded, ...withObjects])].sort();
}

/** The objects of a stack, or NOT_FOUND. */
export function findStack(view: StateView, stack: string): StackObjects {
  const existing = objectsByStack(view);
  const names = stackNames(view, existing);
  if (names.includes(stack)) return existing.get(stack) ?? noObjects();
  throw new SwarmdError('NOT_FOUND', `nothing found in stack: ${stack}.${didYouMean(stack, names)}`);
}

export function listStacks(view: StateView): StackView[] {
  const existing = objectsByStack(view);
  return stackNames(view, existing).map((stack) => viewOf(view, stack, existing.get(stack) ?? noObjects()));
}

export function inspectStack(view: StateView, stack: string): StackView {
  const { passwordFields } = view.get('stack', stack) ?? {};
  return {
    ...viewOf(view, stack, findStack(view, stack)),
    ...manifestsOf(view, stack),
    // A client that compares specs itself must hide the same settings as the managers.
    ...compact({ passwordFields }),
  };
}

function viewOf(view: StateView, name: string, objects: StackObjects): StackView {
  const stack = view.get('stack', name) ?? { id: name, meta: NEW_META, revision: 0 };
  const current = revisionOf(view, name, stack.revision);
  const own = {
    ...objects,
    configs: objects.configs.filter((config) => packageRevisionNumber(config) === 0),
  };
  const names = objectKinds.map((kind) => [`${kind}s`, own[`${kind}s`].map(({ spec }) => spec.name).sort()]);
  const running = deployedServices(objects).map(({ spec }) => withoutOwnChanges(namedSpec(view, spec)));
  const followed = rederivedServices(view, current ? objectPartsOf(view, current) : []);
  const drifted =
    current === undefined
      ? []
      : differingServices(servicesOf(view, current).map(withoutOwnChanges), running).filter(
          (one) => !followed.has(one),
        );
  return {
    ...withoutCaller(stack),
    objects: Object.fromEntries(names) as StackView['objects'],
    drifted,
    ...sourceOf(view, name, drifted),
    ...packageSummary(view, current),
  };
}

/** swarmd itself updates images, and pins a project to another node after a drain or a recovery. */
function withoutOwnChanges(spec: ServiceSpec): ServiceSpec {
  return withoutAutoUpdates(
    traitsOf(spec).pinFollowsData ? { ...spec, task: withPins(spec.task, () => '') } : spec,
  );
}

function manifestsOf(view: StateView, stack: string): Pick<StackView, 'manifests'> {
  const objects = view.count('kubernetesObject') === 0 ? [] : view.derived(kubernetesIndex).ofStack(stack);
  const manifests = objects
    .sort((a, b) => (a.id < b.id ? -1 : 1))
    .map(({ kind, namespace, name, fromFiles, service, pending }) => ({
      ...{ kind, namespace, name, isFromFiles: fromFiles !== undefined },
      ...compact({ service, pending }),
    }));
  return manifests.length === 0 ? {} : { manifests };
}

/** Only the audit log tells who deployed, and from where. */
function withoutCaller({
  formerKeys: _keys,
  isReachGiven: _reach,
  passwordFields: _fields,
  ...stack
}: Stack): Stack {
  if (stack.atomic === undefined) return stack;
  const { by: _caller, ...atomic } = stack.atomic;
  return { ...stack, atomic };
}

function packageSummary(
  view: StateView,
  revision: StoredRevision | undefined,
): Pick<RevisionSummary, 'package'> {
  const from = packageOf(view, revision);
  return from === undefined ? {} : { package: { name: from.name, version: from.version } };
}

export function stackHistory(view: StateView, stack: string): RevisionSummary[] {
  findStack(view, stack);
  const revisions = revisionsOf(view, stack);
  return revisions.map((revision) => {
    const { number, meta, cause, note, isForRun } = revision;
    return {
      number,
      at: meta.createdAt,
      cause,
      note,
      services: listIn(view, [revision], 'services').length,
      ...(isForRun && { isForRun }),
      ...packageSummary(view, revision),
      ...(revision === revisions.at(-1) && compact({ lastWorking: lastWorking(view, stack) })),
    };
  });
}

export function inspectRevision(view: StateView, stack: string, number: number): StackRevision {
  findStack(view, stack);
  const revision = findRevision(view, stack, number);
  const { id, meta, cause, note } = revision;
  const definition = definitionOf(view, revision);
  const secrets = definition.secrets.map(withheld);
  return { id, meta, stack, number, cause, note, definition: { ...definition, secrets } };
}

/** The result of a call that is repeated with its idempotency key: what the revision of that entry changed. */
export function repeatedResult(view: StateView, { objectId: stack, index }: Outcome): StackChanges {
  const made = revisionsOf(view, stack).findLast(({ meta }) => meta.version === index);
  const revision = made?.number ?? view.get('stack', stack)?.revision ?? 0;
  const result = { stack, revision, digest: '', changes: [], warnings: [] };
  if (made === undefined) return result;
  const earlier = made.cause === 'adopted' ? made : revisionOf(view, stack, made.number - 1);
  const before = new Map(servicesOf(view, earlier).map((spec) => [spec.name, spec]));
  const definition = definitionOf(view, made);
  const change = (kind: ObjectChange['kind'], name: string, action: ObjectChange['action']): ObjectChange => {
    const id = view.byName(kind, name)?.id;
    return { kind, name, action, ...(id === undefined ? {} : { id }), fields: [] };
  };
  const others = (['secret', 'config', 'network'] as const).flatMap((kind) =>
    definition[`${kind}s`].map(({ name }) =>
      change(kind, name, view.byName(kind, name)?.meta.createdAt === made.meta.createdAt ? 'create' : 'keep'),
    ),
  );
  const services = definition.services.map((spec) => {
    const old = before.get(spec.name);
    before.delete(spec.name);
    if (old === undefined) return change('service', spec.name, 'create');
    if (isSameService(old, spec)) return change('service', spec.name, 'keep');
    const fields = shownServiceFields(old, spec, view.get('stack', stack)?.passwordFields);
    return { ...change('service', spec.name, 'update'), fields };
  });
  const removed = Array.from(before.keys(), (name) => change('service', name, 'remove'));
  return { ...result, changes: [...others, ...removed, ...services] };
}
