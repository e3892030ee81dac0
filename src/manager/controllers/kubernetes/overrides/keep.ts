/**
 * An override is a field in which a workload's service differs from its baseline: what was last derived.
 * Invariant: a derivation keeps an override, unless it changes that very field, or is a rollout and the
 * override is an earlier value of another object (ADR 150).
 */
import { compact } from '../../../../base/compact.ts';
import { deepEqual } from '../../../../base/deep-equal.ts';
import { invalidArgument } from '../../../../base/errors.ts';
import { withValue } from '../schema/json.ts';
import { OWN_CALLER } from '../../../../model/access/caller.ts';
import { type Members, membersAt, valueAt } from '../../../../model/kubernetes/document.ts';
import {
  type Baseline,
  DERIVED_LABEL,
  documentOf,
  type FieldDigests,
  type KubernetesObject,
  listedOverrides,
  OVERRIDES_ANNOTATION,
} from '../../../../model/kubernetes/objects.ts';
import { isRollback, type Service, STACK_IMAGE_LABEL } from '../../../../model/objects.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import { parseServiceSpec } from '../../../../model/validation/service.ts';
import { ANNOTATIONS_LABEL } from '../../../../model/workload/rollout.ts';
import { countersOf } from '../../../records/stacks/kubernetes-objects.ts';
import { namedSpec } from '../../../records/stacks/snapshot.ts';
import type { StateView } from '../../../state/view.ts';
import { lastFiles } from '../drafts.ts';
import { templateOf } from '../surroundings.ts';
import { differingPaths, digestsAt, fieldDigest, fieldsOf, withDigests, withFields } from './fields.ts';

const ANNOTATIONS = ['metadata', 'annotations'];
const NONE = 'none';
const LISTED_MAX = 50;
const IMAGE = 'task.container.image';
const PLATFORMS = 'task.placement.platforms';
const FILE = /\.container\.(?:secrets|configs|keptSources|liveDirectories)\./;
const POLICY = /^(?:networkPolicy|disruptionBudget|autoscale)$/;
const VARIABLE = /\.container\.env\./;

/** These only follow from other fields, so users are not told of them. */
export const IMPLIED: ReadonlySet<string> = new Set([
  PLATFORMS,
  `labels.${STACK_IMAGE_LABEL}`,
  `task.container.labels.${ANNOTATIONS_LABEL}`,
  'task.container.keptSources.env',
  'job.templateDigest',
]);

export const isOfTask = (path: string): boolean => path.startsWith('task.');

/** @param contents the derived secrets and configs, by `KIND/NAME`. */
export function specFields(
  view: StateView,
  spec: ServiceSpec,
  contents?: ReadonlyMap<string, string>,
): FieldDigests {
  return fieldsOf(
    spec,
    (kind, name) => contents?.get(`${kind}/${name}`) ?? view.byName(kind, name)?.spec.data,
  );
}

const known = new WeakMap<ServiceSpec, FieldDigests>();

export function runningFields(view: StateView, { spec }: Service): FieldDigests {
  return known.getOrInsertComputed(spec, () => specFields(view, namedSpec(view, spec)));
}

/** The baseline of an object that shows all overrides of the `running` fields. */
export function baselineOf(fields: FieldDigests, running: FieldDigests): Baseline {
  return { fields, shown: fieldDigest(differingPaths(fields, running).map((path) => [path, running[path]])) };
}

export function showsAll({ fields, shown }: Baseline, running: FieldDigests): boolean {
  return baselineOf(fields, running).shown === shown;
}

/** Whether its service has changes that it does not show. */
export function isLagging(
  view: StateView,
  { baseline, counters, service: name = '' }: KubernetesObject,
): boolean {
  const service = view.byName('service', name);
  if (service === undefined) return false;
  if (baseline === undefined || !deepEqual(counters, countersOf(service))) return true;
  return !showsAll(baseline, runningFields(view, service));
}

function listText(paths: readonly string[]): string {
  const listed = paths.filter((path) => !IMPLIED.has(path));
  return [...listed.slice(0, LISTED_MAX), ...(listed.length > LISTED_MAX ? ['and more'] : [])].join(', ');
}

const listIn = (document: Members): unknown => valueAt(document, ...ANNOTATIONS, OVERRIDES_ANNOTATION);

/** The document with the annotation that names these overrides. */
export function withList(document: Members, paths: readonly string[]): Members {
  const text = listText(paths);
  if ((listIn(document) ?? NONE) === (text || NONE)) return document;
  const all = withValue(membersAt(document, ...ANNOTATIONS), [OVERRIDES_ANNOTATION], text || undefined);
  return withValue(document, ANNOTATIONS, Object.keys(all).length === 0 ? undefined : all);
}

export function isOutdated({ baseline }: KubernetesObject, running: FieldDigests, path: string): boolean {
  return baseline?.outdated?.[path] === (running[path] ?? '');
}

/** Those of these overrides in which a rollback has left an earlier value of another object, such as a Secret. */
export function outdatedPaths(
  view: StateView,
  object: KubernetesObject,
  service: Service,
  overrides: readonly string[],
): string[] {
  const running = runningFields(view, service);
  const listed = listedOverrides(object);
  const isReturned = (path: string): boolean =>
    isRollback(service.updateStatus) &&
    !listed.includes(path) &&
    [FILE, POLICY, VARIABLE].some((one) => one.test(path));
  const paths = overrides.filter((path) => isOutdated(object, running, path) || isReturned(path));
  if (paths.length === 0) return [];
  // A file that no object derives has another digest here.
  const ofDerived = fieldsOf(namedSpec(view, service.spec), (kind, name) => {
    const spec = view.byName(kind, name)?.spec;
    return spec && DERIVED_LABEL in spec.labels ? spec.data : undefined;
  });
  return paths.filter((path) => ofDerived[path] === running[path]);
}

/** A non-admin who changes a service's tasks has written its object: what that waits for needs their rights. */
export function withUpdaterRights(view: StateView, object: KubernetesObject): KubernetesObject {
  const { baseline, by } = object;
  const service = view.byName('service', object.service ?? '');
  if (baseline === undefined || by?.stacks || service?.updater === undefined) return object;
  const running = runningFields(view, service);
  if (showsAll(baseline, running) || !differingPaths(baseline.fields, running).some(isOfTask)) return object;
  return { ...object, by: { ...OWN_CALLER, name: 'updater', ...service.updater } };
}

export interface Rederivation {
  readonly object: KubernetesObject;
  readonly spec: ServiceSpec;
  readonly contents: ReadonlyMap<string, string>;
  readonly isFromFiles: boolean;
  /** Whether `spec` has the running service's value at this path, and so says nothing about it. */
  isCopied(path: string): boolean;
}

export interface Kept {
  readonly object: KubernetesObject;
  readonly warnings: readonly string[];
  /** Gives the derived spec the overrides. */
  readonly amend: (spec: ServiceSpec) => ServiceSpec;
}

/** An export names the overrides, but does not have their values. */
function missingWarnings(
  object: KubernetesObject,
  before: KubernetesObject | undefined,
  service: string,
): string[] {
  const had = before ? listedOverrides(before) : [];
  const text = listText(listedOverrides(object).filter((path) => !had.includes(path)));
  if (text === '') return [];
  return [
    `${object.kind} ${object.name} runs without the settings that ${OVERRIDES_ANNOTATION} names (${text}); set them with: swarmd service update ${service}`,
  ];
}

/** Throws if the overrides do not fit the new spec. */
export function keepOverrides(view: StateView, rederivation: Rederivation): Kept {
  const { object, spec, contents, isFromFiles } = rederivation;
  const derived = specFields(view, spec, contents);
  const [before, service] = [view.get('kubernetesObject', object.id), view.byName('service', spec.name)];
  const listing = (paths: readonly string[], baseline: Baseline): KubernetesObject => {
    const document = withList(JSON.parse(object.json) as Members, paths);
    const json =
      before && deepEqual(document, JSON.parse(before.json)) ? before.json : JSON.stringify(document);
    return { ...object, baseline, json, ...compact({ fromFiles: lastFiles(object, json) }) };
  };
  const missing = missingWarnings(object, before, spec.name);
  if (before?.baseline === undefined || service === undefined)
    return { object: listing([], baselineOf(derived, derived)), warnings: missing, amend: (one) => one };
  const [base, running] = [before.baseline.fields, runningFields(view, service)];
  const [listed = NONE, stated] = [before, object].map((one) => listIn(documentOf(one)));
  const overrides = stated === NONE && listed !== NONE ? [] : differingPaths(base, running);
  const fields = withDigests(
    derived,
    base,
    overrides.filter((path) => rederivation.isCopied(path)),
  );
  const stays = (path: string): boolean => fields[path] === base[path];
  const isShown = showsAll(before.baseline, running);
  // Until the document has followed, a variable may be one that it will state.
  const settled = overrides.filter(
    (path) => isShown || !VARIABLE.test(path) || isOutdated(before, running, path),
  );
  const outdated = outdatedPaths(view, before, service, settled);
  const isRollout =
    isFromFiles || (object.kind !== 'Pod' && !deepEqual(templateOf(before), templateOf(object)));
  const ends = (path: string): boolean =>
    isRollout && outdated.includes(path) && !rederivation.isCopied(path);
  const paths = overrides.filter(
    (path) => stays(path) && !ends(path) && (path !== PLATFORMS || stays(IMAGE)),
  );
  const amend = (one: ServiceSpec): ServiceSpec => withFields(one, namedSpec(view, service.spec), paths);

  const text = listText(paths);
  const notice = `${object.kind} ${object.name} keeps what was changed in service ${spec.name} (${text})`;
  const advice = `to drop that, set its annotation ${OVERRIDES_ANNOTATION}=${NONE}`;
  const checked = text === '' ? undefined : parseServiceSpec(amend(spec));
  if (checked?.ok === false)
    throw invalidArgument(`${notice}, which does not fit: ${checked.reason}; ${advice}`);

  const replaced = before.baseline.replaced ?? {};
  const undone = listText([
    ...Object.keys(replaced).filter((path) => !stays(path) && (fields[path] ?? '') === replaced[path]),
    ...overrides.filter((path) =>
      stays(path)
        ? ends(path)
        : fields[path] !== running[path] &&
          listedOverrides(before).includes(path) &&
          !outdated.includes(path) &&
          !(path in replaced),
    ),
  ]);
  const baseline = compact({
    ...(isShown ? baselineOf(fields, withDigests(fields, running, paths)) : { fields, shown: '' }),
    outdated: digestsAt(
      running,
      outdated.filter((path) => paths.includes(path)),
    ),
    replaced: digestsAt(replaced, Object.keys(replaced).filter(stays)),
  });
  return {
    object: listing(paths, baseline),
    warnings: [
      ...missing,
      // Whoever states the whole object expects to get just that.
      text !== '' && (isFromFiles || stated === undefined) && `${notice}; ${advice}`,
      undone !== '' &&
        `${object.kind} ${object.name} undoes an update or rollback of service ${spec.name} (${undone})`,
    ].filter((one) => one !== false),
    amend,
  };
}
