/**
 * Makes a workload's object show what has changed in its service, whoever has changed it (ADR 150).
 * Invariants:
 * - It compares states, so it needs nothing from the writers of services, and a new leader continues it.
 * - It writes no service, and what it leaves to the next derivation changes no container.
 */
import { compact } from '../../../../base/compact.ts';
import { deepEqual } from '../../../../base/deep-equal.ts';
import { withValue } from '../schema/json.ts';
import { utcText } from '../../../../model/cron.ts';
import { type KubernetesDocument, type Members, valueAt } from '../../../../model/kubernetes/document.ts';
import { scalableKinds } from '../../../../model/kubernetes/kinds.ts';
import type { FieldDigests, KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import { isRollback, type Service } from '../../../../model/objects.ts';
import { countersOf, objectWrite, writtenDigest } from '../../../records/stacks/kubernetes-objects.ts';
import type { Action } from '../../../state/actions.ts';
import { kubernetesIndex } from '../../../state/kubernetes-index.ts';
import type { StateView } from '../../../state/view.ts';
import type { DeploymentContext } from '../../stacks/request.ts';
import { lastFiles } from '../drafts.ts';
import { withAuthors, withReturned } from './authors.ts';
import { withField } from './edits.ts';
import { differingPaths, digestsAt, withDigests } from './fields.ts';
import {
  baselineOf,
  IMPLIED,
  isLagging,
  isOfTask,
  isOutdated,
  outdatedPaths,
  runningFields,
  showsAll,
  withList,
  withUpdaterRights,
} from './keep.ts';
import { type Trial, Trials } from './trials.ts';

const TEMPLATE = ['spec', 'template'];
const RESTARTED_AT = [...TEMPLATE, 'metadata', 'annotations', 'kubectl.kubernetes.io/restartedAt'];
/** Each trial derives the workload's scope. */
const TEMPLATE_TRIALS_MAX = 3;
const EDIT_TRIALS_MAX = 12;

const isOfContainers = (path: string): boolean => isOfTask(path) && !path.startsWith('task.placement.');

interface Subject {
  readonly view: StateView;
  readonly object: KubernetesObject;
  readonly service: Service;
  readonly running: FieldDigests;
  readonly nowMs: number;
  readonly attempt: (document: Members) => Trial | undefined;
}

/** The workloads whose services have changes that they do not show: of the stack, or among `ids`. */
export function laggingObjects(view: StateView, stack: string, ids?: readonly string[]): KubernetesObject[] {
  const objects = ids?.flatMap((id) => view.get('kubernetesObject', id) ?? []);
  return (objects ?? view.derived(kubernetesIndex).ofStack(stack)).filter((one) => isLagging(view, one));
}

export function reflectionActions(
  context: DeploymentContext,
  stack: string,
  ids?: readonly string[],
): Action[] {
  const { view } = context;
  const [trials, nowMs] = [new Trials(context, stack), context.nowMs()];
  return laggingObjects(view, stack, ids).flatMap((object) => {
    if (trials.isSpent) return [];
    const service = view.byName('service', object.service ?? '') as Service;
    const attempt = (document: Members): Trial | undefined => trials.of(object, service, document);
    const changes = reflection({
      view,
      object,
      service,
      running: runningFields(view, service),
      nowMs,
      attempt,
    });
    const next = { ...withUpdaterRights(view, object), ...changes };
    return objectWrite(view, next, new Map([[service.spec.name, service]]), nowMs);
  });
}

function reflection(subject: Subject): Partial<KubernetesObject> {
  const { view, object, service, running, attempt } = subject;
  const stored = JSON.parse(object.json) as KubernetesDocument;
  const counted = withCounters(stored, subject);
  const generation = object.generation + 1;
  if (object.baseline && showsAll(object.baseline, running) && counted === stored) return { generation };

  const before = attempt(stored);
  const base = object.baseline?.fields ?? firstBaseline(subject, before);
  const after = before && closestTrial(subject, base, before, attempt(counted) ?? before);
  const { fields, isAhead } =
    before && after ? rebased(base, running, before, after) : { fields: base, isAhead: false };
  const isReturn = isRollback(service.updateStatus) && object.writtenAs === undefined;
  const edit = { stored, edited: (after?.document ?? stored) as KubernetesDocument, isReturn };
  const overrides = differingPaths(fields, running);
  const document = withList(withAuthors(edit, subject.nowMs), overrides);
  const replaced = object.baseline?.replaced ?? {};
  const followed = differingPaths(base, fields).filter((path) => base[path] !== running[path]);
  const baseline = compact({
    ...baselineOf(fields, running),
    outdated: digestsAt(running, outdatedPaths(view, object, service, overrides)),
    replaced: digestsAt({ ...base, ...replaced }, [...followed, ...Object.keys(replaced)]),
  });
  if (deepEqual(document, stored)) return { baseline, ...(object.baseline && { generation }) };
  const json = JSON.stringify(document);
  const last = lastFiles(object, json)?.json;
  return {
    ...{ baseline, generation, json, writtenAs: writtenDigest(object) },
    ...compact({
      fromFiles: last === undefined ? last : { json: withReturned(last, edit) },
      isAhead: isAhead || undefined,
    }),
  };
}

/** The count of an autoscaler stays out of the document, so that the same files deploy as no change. */
function withCounters(stored: Members, { object, service, nowMs }: Subject): Members {
  const { replicas, restarts } = countersOf(service);
  const seen = object.counters ?? { replicas: Number(valueAt(stored, 'spec', 'replicas') ?? 1), restarts };
  const isScaled =
    replicas !== seen.replicas && scalableKinds.has(object.kind) && service.spec.autoscale === undefined;
  const scaled = isScaled ? withValue(stored, ['spec', 'replicas'], replicas) : stored;
  const isRestarted = restarts !== seen.restarts && object.templates !== undefined;
  return isRestarted ? withValue(scaled, RESTARTED_AT, utcText(nowMs)) : scaled;
}

/** For an object of 0.3.0. Where this release translates it otherwise, most differences may be no override. */
function firstBaseline({ object, running }: Subject, trial: Trial | undefined): FieldDigests {
  if (trial === undefined || object.former !== undefined || object.pending !== undefined) return running;
  if (trial.derivation === object.derivation) return trial.fields;
  const isPlain = (path: string): boolean =>
    /^task\.(?:resources|container\.(?:image|env|command|args))\b/.test(path);
  return withDigests(running, trial.fields, differingPaths(running, trial.fields).filter(isPlain));
}

/** The document that comes closest to the service: an earlier template after a rollback, and then single edits. */
function closestTrial(subject: Subject, base: FieldDigests, before: Trial, start: Trial): Trial {
  const { object, service, running, attempt } = subject;
  // Not a difference that the next derivation is to remove, such as the new value of a borrowed ConfigMap.
  const open = ({ fields }: Trial): string[] =>
    differingPaths(fields, running).filter(
      (path) => base[path] !== running[path] || (isOfTask(path) && fields[path] !== before.fields[path]),
    );
  // Secrets and ConfigMaps may have changed too, which must not favour a template without them.
  const weight = (path: string, { fields }: Trial): number =>
    !/\.container\.(?:env|secrets|configs)\./.test(path) ? 1e6 : fields[path] === undefined ? 1e3 : 1;
  const distance = (trial: Trial): number =>
    open(trial)
      .filter(isOfTask)
      .reduce((sum, path) => sum + weight(path, trial), 0);
  const isBack = isRollback(service.updateStatus);
  let best = start;
  for (const { json } of (isBack && object.templates?.slice(-1 - TEMPLATE_TRIALS_MAX, -1).reverse()) || []) {
    if (distance(best) === 0) break;
    const trial = attempt(withValue(start.document, TEMPLATE, JSON.parse(json)));
    if (trial !== undefined && distance(trial) < distance(best)) best = trial;
  }
  const { document, spec: derived } = best;
  const edited = (paths: readonly string[]): Members =>
    paths.reduce(
      (one, path) => withField(one, path, { running: service.spec, derived, isRollback: isBack }),
      document,
    );
  const proposed = open(best).filter(
    (path) =>
      !IMPLIED.has(path) && !isOutdated(object, running, path) && !deepEqual(edited([path]), document),
  );
  // One edit that the translator refuses must not keep the others out.
  const together = attempt(edited(proposed));
  const confirmed = (together ? proposed : proposed.slice(0, EDIT_TRIALS_MAX)).filter((path) => {
    const trial = together ?? attempt(edited([path]));
    // An inexact value stays an override. But the old one goes, so that a manifest can ask for it again.
    return trial !== undefined && trial.fields[path] !== best.fields[path];
  });
  return attempt(edited(confirmed)) ?? best;
}

/**
 * The baseline for the new document, which may derive more than the service has got. A new memory limit, for
 * example, changes a variable with that limit. Such a field of a container becomes an override, so that no
 * task is replaced twice. Others, such as the autoscaler of a workload that had no replicas, are to follow.
 */
function rebased(
  base: FieldDigests,
  running: FieldDigests,
  before: Trial,
  after: Trial,
): { readonly fields: FieldDigests; readonly isAhead: boolean } {
  const isMet = (path: string): boolean => after.fields[path] === running[path];
  const follows = (path: string): boolean =>
    !isMet(path) && base[path] === running[path] && !IMPLIED.has(path) && !isOfContainers(path);
  const changed = differingPaths(before.fields, after.fields);
  const settled = [
    ...changed.filter((path) => !follows(path)),
    ...differingPaths(base, running).filter(isMet),
  ];
  return {
    fields: withDigests(base, after.fields, settled),
    isAhead: changed.some(follows) || before.auth !== after.auth || !deepEqual(before.others, after.others),
  };
}
