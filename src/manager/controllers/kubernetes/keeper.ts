/**
 * Keeps each stack's services in step with what its objects use outside it, makes objects follow what other
 * commands do to their services, maintains claims, ends timed tolerations, and collects unused secrets and
 * configs.
 * A new leader examines all stacks once.
 */
import { setImmediate } from 'node:timers/promises';
import type { Clock } from '../../../base/clock.ts';
import { deepEqual } from '../../../base/deep-equal.ts';
import { errorMessage, SwarmdError } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { DERIVED_LABEL, isDerivedFrom, type KubernetesObject } from '../../../model/kubernetes/objects.ts';
import { STACK_LABEL, type Task } from '../../../model/objects.ts';
import { fileKinds, type StackFile, unusedFiles } from '../../../stacks/plan/file-versions.ts';
import { withAdmission } from '../../admission/admission.ts';
import type { StackContext } from '../../calls/context.ts';
import { withOwnAudit } from '../../records/audit/changes.ts';
import { objectRemoval } from '../../records/stacks/kubernetes-objects.ts';
import { isScopedWrite, retainPayload } from '../../records/stacks/revisions.ts';
import type { Action, Change } from '../../state/actions.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { kubernetesIndex } from '../../state/kubernetes-index.ts';
import type { StateView } from '../../state/view.ts';
import { Rounds } from '../rounds.ts';
import { stackAction } from '../stacks/recording.ts';
import { commitPrepared, commitWhole } from '../stacks/staging.ts';
import { formerKeysAfter } from './drafts.ts';
import { deletePod } from './eviction.ts';
import { tolerationDeadlines } from './tolerations.ts';
import { loadDerivation } from './load.ts';
import { heldPorts, peerTraits } from './surroundings.ts';
import { CLAIM, mentionsClaims, usesClaim } from '../../../model/kubernetes/claims.ts';
import { dependentClaims, withDeletions } from './claims/removal.ts';
import { lookup, reverseIndex } from '../../state/reverse-index.ts';

/** Changes within this time are examined together. */
const DEBOUNCE_MS = 100;
/** A pod's successor may get the same node, so a toleration of 0 seconds would otherwise be a busy loop. */
const TOLERATIONS_MS = 1_000;
/** The objects of a stack that one round compares with their services. */
const COMPARED_MAX = 200;
const RETRY_MS = 5_000;
/** The previous leader may not have derived a stack that was written this recently. */
const RECENT_MS = 60_000;
/** Long enough for `docker stack rm`, which removes the same secrets and configs itself. */
const COLLECT_AFTER_MS = 30_000;
/** The errors that another attempt would meet again. */
const PERMANENT = new Set([
  'COMPOSE',
  'FAILED_PRECONDITION',
  'INVALID_ARGUMENT',
  'ALREADY_EXISTS',
  'PERMISSION_DENIED',
]);

type Dependence = (object: KubernetesObject) => boolean;
type StackTest = (stack: string) => boolean;

/** For each key, the stack that has already derived all its changes; '' if there is none. */
type Sources = Map<string, string>;

const isOfStack =
  (stack: string): Dependence =>
  (one) =>
    one.stack === stack;
const hasPolicy: Dependence = ({ kind }) => kind === 'NetworkPolicy';
const isPending: Dependence = ({ pending }) => pending !== undefined;
const usesOthers: Dependence = ({ uses }) => uses !== undefined;
const isAhead: Dependence = (one) => one.isAhead === true;
const looksOutside: Dependence = (one) => isAhead(one) || hasPolicy(one) || isPending(one) || usesOthers(one);
const selectsNamespaces: Dependence = ({ kind, json }) => kind === 'Gateway' && json.includes('"Selector"');
const watchersOf = lookup('kubernetesObject', (one) =>
  hasPolicy(one) || usesOthers(one) ? [one.stack] : [],
);

/** The objects that may take a port or a PersistentVolume, as `ports/STACK` and `volumes/STACK`. */
const takerIndex = reverseIndex('kubernetesObject', (one) => {
  const publishes = one.kind === 'Service' && /NodePort|LoadBalancer|externalIPs/.test(one.json);
  return [
    publishes || isPending(one) ? `ports/${one.stack}` : [],
    mentionsClaims(one) ? `volumes/${one.stack}` : [],
  ].flat();
});

export class KubernetesKeeper {
  readonly #context: StackContext;
  readonly #log: Logger;
  readonly #abort = new AbortController();
  readonly #rounds: Rounds;
  readonly #collections: Rounds;
  readonly #claimRounds: Rounds;
  readonly #tolerations: Rounds;
  readonly #reflections: Rounds;
  /** The ids of the objects that may lag behind their services, by stack. */
  readonly #lagging = new Map<string, Set<string>>();
  /** @see ClaimPlan.isWaiting */
  #isClaimWaiting = false;
  /** A stack is derived again if one of these holds for one of its objects. */
  #dependences = new Set([looksOutside, selectsNamespaces]);
  /** The same for these values of `uses`. */
  #changed: Sources = new Map();
  /** The same for the policies that can select the pods of these namespaces; '' if a Namespace has changed. */
  #namespaces: Sources = new Map();
  /**
   * The stacks that have been written since their last {@link driftOf}. Any other is derived after its
   * next write. Doing so at once would give away the port of a stack that is removed and deployed again.
   */
  readonly #current = new Set<string>();

  constructor(context: StackContext, { clock, log }: { readonly clock: Clock; readonly log: Logger }) {
    this.#context = withAdmission(withOwnAudit(context, 'swarmd', 'kubernetes.write'));
    this.#log = log;
    this.#rounds = new Rounds(clock, () => this.#round());
    this.#collections = new Rounds(clock, () => this.#collect());
    this.#claimRounds = new Rounds(clock, () => this.#keepClaims());
    this.#tolerations = new Rounds(clock, () => this.#endTolerations());
    this.#reflections = new Rounds(clock, () => this.#reflect());
    if (mayHaveClaims(context.view)) this.#claimRounds.runWithin(0);
    if (context.view.count('kubernetesObject') === 0) return;
    this.#compare([...context.view.all('kubernetesObject')]);
    for (const one of inheritedDependences(context.view, context.nowMs())) this.#dependences.add(one);
    this.#rounds.runWithin(0);
    this.#tolerations.runWithin(0);
    this.#collections.runWithin(COLLECT_AFTER_MS);
  }

  changed(changes: readonly Change[]): void {
    const { view } = this.#context;
    const hasObjects = view.count('kubernetesObject') > 0;
    if (changes.some((one) => this.#concernsClaims(one)) && mayHaveClaims(view))
      this.#claimRounds.runWithin(DEBOUNCE_MS);
    const isWrite = isScopedWrite(changes);
    for (const change of changes) {
      const { table, before, after } = change;
      if (table === 'kubernetesObject') this.#objectChanged(before, after, isWrite);
      else if (table === 'service' && (after === null || after.updateStatus !== before?.updateStatus)) {
        if (view.count('stack') > 0) this.#collections.runWithin(COLLECT_AFTER_MS);
      }
      this.#noteDrift(change, isWrite);
      if (!hasObjects) continue;
      const node = table === 'task' ? view.get('node', after?.nodeId ?? '') : table === 'node' ? after : null;
      if (node?.taintedAt !== undefined) this.#tolerations.runWithin(TOLERATIONS_MS);
      this.#compare(objectsToCompare(view, change));
      // Files that change in place begin no update.
      if (table === 'service' && after?.specVersion !== before?.specVersion)
        this.#collections.runWithin(COLLECT_AFTER_MS);
      if (table === 'service' && after?.pendingDelete === true && before?.pendingDelete === false)
        this.#rounds.runWithin(0);
      const isLoose =
        (table === 'secret' || table === 'config') && after?.spec.labels[STACK_LABEL] === undefined;
      if (table === 'revision' && after?.cause === 'rollback')
        this.#examine((one) => one.stack === after.stack && looksOutside(one));
      if (table === 'grant') this.#examine(isPending);
      if (isLoose && before === null) this.#examine(usesOthers);
    }
  }

  async stop(): Promise<void> {
    this.#abort.abort(new SwarmdError('CANCELLED', 'no longer the leader'));
    const all = [this.#rounds, this.#collections, this.#claimRounds, this.#tolerations, this.#reflections];
    await Promise.all(all.map((rounds) => rounds.stop()));
  }

  #noteDrift(change: Change, isWrite: boolean): void {
    const drifts = this.#current.size === 0 ? undefined : driftOf(this.#context.view, change);
    if (drifts !== undefined)
      for (const stack of this.#current) if (drifts(stack)) this.#current.delete(stack);
    const { table, id, before, after } = change;
    // `service rm` and rollbacks remove objects without a derivation.
    if (table === 'kubernetesObject' && !isWrite && !after && before && isDerivedFrom(before))
      this.#current.delete(before.stack);
    if (table !== 'stack') return;
    if (!isWrite) this.#current.delete(id);
    else if (!this.#current.has(id)) {
      this.#current.add(id);
      this.#examine(isOfStack(id));
    }
  }

  #compare(objects: readonly KubernetesObject[], withinMs = 0): void {
    if (objects.length === 0 || !clusterSupports(this.#context.view, 'kubernetesWrites')) return;
    for (const { id, stack } of objects) this.#lagging.getOrInsertComputed(stack, () => new Set()).add(id);
    this.#reflections.runWithin(withinMs);
  }

  async #reflect(): Promise<void> {
    const { view } = this.#context;
    for (const [stack, waiting] of Array.from(this.#lagging)) {
      const ids = [...waiting.values().take(COMPARED_MAX)];
      for (const id of ids) waiting.delete(id);
      if (waiting.size === 0) this.#lagging.delete(stack);
      else this.#reflections.runWithin(0);
      await this.#attempt(stack, async () => {
        const { laggingObjects, reflectionActions } = await loadDerivation();
        const lagging = laggingObjects(view, stack, ids);
        if (lagging.length > 0) await this.#commit(() => reflectionActions(this.#context, stack, ids));
        // One commit may not have room for all.
        if (lagging.some((one) => view.get('kubernetesObject', one.id) !== one)) this.#compare(lagging);
      });
    }
  }

  #examine(dependence: Dependence): void {
    this.#dependences.add(dependence);
    this.#rounds.runWithin(DEBOUNCE_MS);
  }

  #objectChanged(before: KubernetesObject | null, after: KubernetesObject | null, isWrite: boolean): void {
    const object = (after ?? before) as KubernetesObject;
    if (after?.service !== undefined && after.json.includes('"tolerationSeconds"'))
      this.#tolerations.runWithin(TOLERATIONS_MS);
    if (after?.isAhead && !before?.isAhead) this.#examine(isAhead);
    if (object.kind === CLAIM) {
      this.#examine(isPending);
      const isSame =
        before?.boundTo === after?.boundTo && deepEqual(before?.policy?.copies, after?.policy?.copies);
      if (!isSame && (before !== null || object.policy !== undefined))
        this.#examine((one) => usesClaim(one, object));
    }
    if (!isDerivedFrom(object) || (before?.json === after?.json && before?.isPrivate === after?.isPrivate))
      return;
    const { kind, namespace, name, stack, service } = object;
    for (const one of [before, after])
      for (const dependence of one ? dependentsOf(one) : []) this.#examine(dependence);
    const note = (sources: Sources, key: string): unknown =>
      sources.set(key, isWrite && (sources.get(key) ?? stack) === stack ? stack : '');
    const isPeer = kind === 'Namespace' || (service !== undefined && kind !== 'Service');
    if (kind === 'Secret' || kind === 'ConfigMap') note(this.#changed, `${kind}/${namespace}/${name}`);
    else if (isPeer && !deepEqual(before && peerTraits(before), after && peerTraits(after)))
      note(this.#namespaces, namespace);
    else return;
    this.#rounds.runWithin(DEBOUNCE_MS);
  }

  /** Never rejects. */
  async #round(): Promise<void> {
    const { view } = this.#context;
    const [dependences, changed, namespaces] = [[...this.#dependences], this.#changed, this.#namespaces];
    [this.#dependences, this.#changed, this.#namespaces] = [new Set(), new Map(), new Map()];
    const canSelect: Dependence = ({ stack, namespace, json }) =>
      (namespaces.get(namespace) ?? stack) !== stack ||
      (namespaces.values().some((source) => source !== stack) && json.includes('"namespaceSelector"'));
    const isAffected: Dependence = (one) =>
      dependences.some((holds) => holds(one)) ||
      one.uses?.some((name) => (changed.get(name) ?? one.stack) !== one.stack) === true ||
      (hasPolicy(one) && canSelect(one));
    const index = view.derived(kubernetesIndex);
    for (const stack of index.stacks()) {
      if (stack === '') continue;
      const needsRetry = await this.#attempt(stack, async () => {
        const { orphansOf, upkeepActions } = await loadDerivation();
        // This makes no revision, so that a stack that `docker stack rm` empties counts as abandoned.
        if (orphansOf(view, stack).length > 0)
          await this.#commit(() => removalOf(view, stack, orphansOf(view, stack), this.#context.nowMs()));
        const candidates = dependences.length === 0 ? watchersOf(view, stack) : index.ofStack(stack);
        if (!candidates.some(isAffected)) return;
        await this.#commit(() => (index.has(stack) ? upkeepActions(this.#context, stack) : []));
        // A derivation that changes nothing awaits no I/O, and many in a row would stall the leader.
        await setImmediate();
      });
      if (needsRetry && index.ofStack(stack).some(isAffected)) this.#dependences.add(isOfStack(stack));
    }
  }

  #concernsClaims({ table, before, after }: Change): boolean {
    if (table === 'service') return after?.spec.identity !== undefined && after.spec !== before?.spec;
    if (table === 'node' && !deepEqual(before?.description.volumes, after?.description.volumes)) return true;
    if (table === 'kubernetesObject' && [before, after].some((one) => one && mayConcernClaims(one)))
      return true;
    return this.#isClaimWaiting || table === 'volume' || table === 'cluster';
  }

  async #keepClaims(): Promise<void> {
    const context = this.#context;
    await this.#attempt('', async () => {
      const { planClaims } = await loadDerivation();
      const plan = (): readonly Action[] => {
        const { actions, isWaiting } = planClaims(context.view, context.nowMs(), context.random);
        this.#isClaimWaiting = isWaiting;
        return actions;
      };
      if (plan().length === 0) return;
      // The scheduler must not assign a task to data that this sets aside.
      await context.withLocks('all', () =>
        context.withoutPlanning(() => commitWhole(context, plan(), this.#abort.signal)),
      );
    });
  }

  async #endTolerations(): Promise<void> {
    const context = this.#context;
    const due = (): Task[] =>
      tolerationDeadlines(context.view).flatMap(({ task, atMs }) => (atMs <= context.nowMs() ? task : []));
    if (due().length > 0)
      await context.withLocks('all', async () => {
        for (const task of due()) await this.#attempt('', () => deletePod(context, task, this.#abort.signal));
      });
    const [next] = tolerationDeadlines(context.view);
    // A timer cannot be as long as a toleration.
    if (next !== undefined)
      this.#tolerations.runWithin(Math.min(60_000, Math.max(TOLERATIONS_MS, next.atMs - context.nowMs())));
  }

  async #collect(): Promise<void> {
    const { view } = this.#context;
    const unused = (): StackFile[] => {
      const files = fileKinds.flatMap((kind) =>
        [...view.all(kind)]
          .filter(({ spec }) => DERIVED_LABEL in spec.labels)
          .map((object) => ({ kind, object })),
      );
      return files.length === 0 ? [] : unusedFiles(files, [...view.all('service')], [...view.all('task')]);
    };
    if (unused().length === 0) return;
    await this.#attempt('', () =>
      this.#commit(() =>
        unused().flatMap(({ kind, object }): Action[] => [
          { kind: 'delete', table: kind, id: object.id, expect: object.meta.version },
          ...retainPayload(view, object),
        ]),
      ),
    );
  }

  async #commit(build: () => readonly Action[]): Promise<void> {
    const prepare = (): { actions: readonly Action[]; result(): object } => ({
      actions: build(),
      result: () => ({}),
    });
    await this.#context.withLocks('all', () => commitPrepared(this.#context, prepare, this.#abort.signal));
  }

  /** Returns whether it has failed, and has scheduled another round. */
  async #attempt(stack: string, run: () => Promise<void>): Promise<boolean> {
    if (this.#abort.signal.aborted) return false;
    try {
      await run();
      return false;
    } catch (error) {
      if (this.#abort.signal.aborted) return false;
      this.#log.warn('failed to derive services from the objects of Kubernetes', {
        stack,
        error: errorMessage(error),
      });
      if (error instanceof SwarmdError && PERMANENT.has(error.code)) return false;
      this.#dependences.add(looksOutside);
      this.#current.delete(stack);
      this.#rounds.runWithin(RETRY_MS);
      this.#claimRounds.runWithin(RETRY_MS);
      this.#compare(this.#context.view.derived(kubernetesIndex).ofStack(stack), RETRY_MS);
      return true;
    }
  }
}

/** Stands for the dependences that the previous leader may have noted without completing their round. */
function inheritedDependences(view: StateView, nowMs: number): Dependence[] {
  const isRecent: Dependence = ({ stack, meta }) =>
    nowMs - Math.max(meta.updatedAt, view.get('stack', stack)?.meta.updatedAt ?? 0) < RECENT_MS;
  // Its PriorityClass may have been deleted.
  const hasPriority: Dependence = ({ service = '' }) => {
    const { priority, preemption } = view.byName('service', service)?.spec ?? {};
    return (priority ?? preemption) !== undefined;
  };
  return [isRecent, hasPriority, ...[...view.all('kubernetesObject')].flatMap(dependentsOf)];
}

/** The objects of other stacks that read this one, beside policies and those with `uses`. */
function dependentsOf({ kind, namespace, name, stack, json }: KubernetesObject): Dependence[] {
  if (kind === 'ServiceAccount' && json.includes('"imagePullSecrets"'))
    return [(one) => one.namespace === namespace && one.stack !== stack];
  if (kind === 'Namespace') return [selectsNamespaces];
  if (stack !== '') return [];
  if (kind !== 'PriorityClass') return [isPending];
  const isDefault = json.includes('"globalDefault":true');
  return [(one) => isDefault || one.json.includes(`"priorityClassName":"${name}"`)];
}

/** The objects that this change may have left behind their services. */
function objectsToCompare(view: StateView, { table, before, after }: Change): KubernetesObject[] {
  const index = view.derived(kubernetesIndex);
  if (table === 'cluster')
    return before?.featureLevel === after?.featureLevel ? [] : [...view.all('kubernetesObject')];
  if (table === 'kubernetesObject') return after?.service === undefined ? [] : [after];
  if (table !== 'service' || after === null) return [];
  const owner = index.ownerOf(after.spec.name);
  return owner === undefined || deepEqual(before?.spec, after.spec) ? [] : [owner];
}

/** Selects the stacks that may derive differently after this change, because a port is free, for example. */
function driftOf(view: StateView, { table, before, after }: Change): StackTest | undefined {
  const ifDiffering = (a: unknown, b: unknown): StackTest | undefined =>
    deepEqual(a, b) ? undefined : () => true;
  const takers =
    (what: 'ports' | 'volumes', source: string | undefined): StackTest =>
    (stack) =>
      stack !== source && view.derived(takerIndex).ids.get(`${what}/${stack}`).size > 0;
  if (table === 'cluster') return ifDiffering(before?.spec.router, after?.spec.router);
  // A stack's deployers decide which Secrets it may borrow.
  if (table === 'identity' || table === 'trust')
    return ifDiffering(
      before?.stacks ? [before.role, before.stacks] : [],
      after?.stacks ? [after.role, after.stacks] : [],
    );
  if (table === 'provider') return ifDiffering(before?.groups, after?.groups);
  if (table === 'kubernetesObject')
    return before?.kind === 'PersistentVolume' && before.json !== after?.json
      ? takers('volumes', before.stack)
      : undefined;
  if (table !== 'service' || heldPorts(before).isSubsetOf(heldPorts(after))) return undefined;
  return takers('ports', before?.spec.labels[STACK_LABEL]);
}

function mayConcernClaims(object: KubernetesObject): boolean {
  return object.kind === 'Namespace' || mentionsClaims(object);
}

/** An earlier release may have deleted a StatefulSet, and with it the last object. */
function mayHaveClaims(view: StateView): boolean {
  return view.count('kubernetesObject') > 0 || [...view.all('stack')].some(({ formerKeys }) => formerKeys);
}

function removalOf(
  view: StateView,
  name: string,
  orphans: readonly KubernetesObject[],
  nowMs: number,
): Action[] {
  const stack = view.get('stack', name);
  const keys = formerKeysAfter(stack, orphans);
  const remembers = stack !== undefined && keys.formerKeys !== undefined;
  return [
    ...withDeletions(orphans.map(objectRemoval), dependentClaims(view, orphans), nowMs),
    ...(remembers ? [stackAction(stack, { ...stack, ...keys })] : []),
  ];
}
