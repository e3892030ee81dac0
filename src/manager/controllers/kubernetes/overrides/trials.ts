/** Derives the scope of a workload with another document for it, and changes nothing. */
import { hasCode } from '../../../../base/errors.ts';
import { withExactImages } from '../../../../model/images/resolve.ts';
import type { Members } from '../../../../model/kubernetes/document.ts';
import type { FieldDigests, KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import type { Service } from '../../../../model/objects.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import type { StateView } from '../../../state/view.ts';
import type { DeploymentContext } from '../../stacks/request.ts';
import { ClaimBinder } from '../claims/binding.ts';
import { type Derived, deriveServices } from '../derivation.ts';
import { objectsAfter } from '../drafts.ts';
import { specFields } from './keep.ts';
import { scopeOf } from '../scope.ts';
import { kubernetesIndex } from '../../../state/kubernetes-index.ts';

/** A commit takes no further workload once it has made this many trials and translated this many objects. */
const ENOUGH_TRIALS = 6;
const ENOUGH_TRANSLATIONS = 20;

export interface Trial {
  readonly document: Members;
  readonly spec: ServiceSpec;
  readonly fields: FieldDigests;
  readonly derivation: string | undefined;
  readonly auth: string | undefined;
  /** The other services of its scope. */
  readonly others: readonly ServiceSpec[];
}

export class Trials {
  readonly #view: StateView;
  readonly #stack: string;
  /** By the object and its other document. */
  readonly #derived = new Map<string, Derived | undefined>();
  /**
   * Set once a scope was most of the stack. All objects then share one derivation of what is stored. After
   * an upgrade each workload needs a trial, and would otherwise derive the whole stack again.
   */
  #isWhole = false;
  #translated = 0;

  constructor(context: DeploymentContext, stack: string) {
    this.#view = context.view;
    this.#stack = stack;
  }

  /** Whether other workloads should wait for the next commit, so that the leader does not stall. */
  get isSpent(): boolean {
    return this.#derived.size >= ENOUGH_TRIALS && this.#translated >= ENOUGH_TRANSLATIONS;
  }

  /** Undefined if the translator refuses the document. */
  of(object: KubernetesObject, service: Service, document: Members): Trial | undefined {
    const view = this.#view;
    const json = JSON.stringify(document);
    const changed = { ...object, json };
    const scope = this.#scopeOf(changed);
    const key = this.#isWhole && json === object.json ? '' : object.id + json;
    const derived = this.#derived.getOrInsertComputed(key, () => this.#derive(scope, changed));
    const own = derived?.serviceOf(object, false);
    if (derived === undefined || own?.spec === undefined) return undefined;
    const spec = withExactImages(own.spec, [...view.all('image')], { spec: service.spec, keepsBuilds: true });
    const others = derived.whole.services.filter(({ name }) => name !== spec.name);
    return {
      document,
      spec,
      fields: specFields(view, spec, derived.contents),
      derivation: own.derivation,
      auth: own.auth,
      others,
    };
  }

  #scopeOf(changed: KubernetesObject): KubernetesObject[] {
    const index = this.#view.derived(kubernetesIndex);
    const scope = this.#isWhole ? [] : scopeOf(this.#view, this.#stack, [changed], []);
    this.#isWhole ||= 2 * scope.length > index.sizeOf(this.#stack);
    return this.#isWhole ? index.ofStack(this.#stack) : scope;
  }

  #derive(scope: readonly KubernetesObject[], changed: KubernetesObject): Derived | undefined {
    const [view, stack] = [this.#view, this.#stack];
    const all = objectsAfter(scope, [changed], []);
    this.#translated += all.length;
    const binder = new ClaimBinder(view, stack, all);
    try {
      const objects = all.map((one) => binder.placed(one));
      return deriveServices({ view, stack, objects, writes: [], removals: [], refusals: new Map(), binder });
    } catch (error) {
      if (hasCode(error, 'COMPOSE')) return undefined;
      throw error;
    }
  }
}
