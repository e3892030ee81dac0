/** Derives a stack with another document for one of its workloads, and changes nothing. */
import { hasCode } from '../../../../base/errors.ts';
import { withExactImages } from '../../../../model/images/resolve.ts';
import type { Members } from '../../../../model/kubernetes/document.ts';
import type { FieldDigests, KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import type { Service } from '../../../../model/objects.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import type { StateView } from '../../../state/view.ts';
import type { DeploymentContext } from '../../stacks/deployment.ts';
import { ClaimBinder } from '../claims/binding.ts';
import { type Derived, deriveServices } from '../deployment.ts';
import { objectsAfter } from '../drafts.ts';
import { specFields } from './keep.ts';

export interface Trial {
  readonly document: Members;
  readonly spec: ServiceSpec;
  readonly fields: FieldDigests;
  readonly derivation: string | undefined;
  readonly auth: string | undefined;
  /** The stack's other services. */
  readonly others: readonly ServiceSpec[];
}

export class Trials {
  readonly #view: StateView;
  readonly #stack: string;
  readonly #objects: readonly KubernetesObject[];
  /** By the object and its other document; '' for the stack as it is stored. */
  readonly #derived = new Map<string, Derived | undefined>();

  constructor(context: DeploymentContext, stack: string) {
    this.#view = context.view;
    this.#stack = stack;
    this.#objects = objectsAfter(context, stack, { writes: [], removals: [] }, undefined);
  }

  /** How often the stack has been derived. */
  get count(): number {
    return this.#derived.size;
  }

  /** Undefined if the translator refuses the document. */
  of(object: KubernetesObject, service: Service, document: Members): Trial | undefined {
    const view = this.#view;
    const json = JSON.stringify(document);
    const key = json === object.json ? '' : object.id + json;
    const derived = this.#derived.getOrInsertComputed(key, () => this.#derive({ ...object, json }));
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

  #derive(changed: KubernetesObject): Derived | undefined {
    const [view, stack] = [this.#view, this.#stack];
    const all = this.#objects.map((one) => (one.id === changed.id ? changed : one));
    const binder = new ClaimBinder(view, stack, all);
    try {
      const objects = all.map((one) => binder.placed(one));
      return deriveServices({ view, stack, objects, writes: [], removals: [], held: new Map(), binder });
    } catch (error) {
      if (hasCode(error, 'COMPOSE')) return undefined;
      throw error;
    }
  }
}
