/** Derives the services, secrets and configs of a stack from its Kubernetes objects after a change. */
import { createHash } from 'node:crypto';
import { isDerivedFrom, type KubernetesObject, objectId } from '../../../model/kubernetes/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { StackDefinition } from '../../../model/stack/definition.ts';
import { toDefinition } from '../../../stacks/compose/definition.ts';
import {
  type Derivation,
  type DerivationInput,
  deriveStack,
} from '../../../stacks/formats/kubernetes/derive.ts';
import { mapServiceFiles } from '../../../stacks/plan/resolve.ts';
import type { StateView } from '../../state/view.ts';
import type { ClaimBinder } from './claims/binding.ts';
import { formerKeysAfter, type ObjectChanges } from './drafts.ts';
import { withHookOrder, withPins } from './files/specs.ts';
import { pullCredentials, pullSecretsOf } from './pull-secrets.ts';
import { sharedObjects, surroundingsOf } from './surroundings.ts';

/** One change, with the objects of its stack or its scope after it. */
export interface Change extends ObjectChanges {
  readonly view: StateView;
  readonly stack: string;
  readonly objects: readonly KubernetesObject[];
  /** The ids of the written objects. */
  readonly written: ReadonlySet<string>;
  /** Why an object may not take effect, by its id. */
  readonly refusals: Map<string, string>;
  readonly isScoped?: boolean;
  readonly binder?: ClaimBinder | undefined;
}

/** Throws COMPOSE for errors in the objects. */
export function derive({
  view,
  stack,
  objects,
  writes,
  removals,
  refusals,
  binder,
}: Omit<Change, 'written'>): Derivation & Pick<DerivationInput, 'borrow'> {
  const nodes = new Map(
    writes.flatMap((one) => (one.node ? [[objectId(stack, one), one.node] as const] : [])),
  );
  const derivable = objects.filter(
    (one) => isDerivedFrom(one) && (one.service !== undefined || !refusals.has(one.id)),
  );
  const { facts, ...outside } = surroundingsOf(view, stack);
  const record = view.get('stack', stack);
  const { formerKeys } = { ...record, ...formerKeysAfter(record, removals) };
  const derivation = deriveStack({
    stack,
    objects: [...sharedObjects(view, stack), ...derivable],
    nodes,
    facts: { ...facts, formerKeys: new Map(formerKeys) },
    claimsOf: (workload) => binder?.claimsOf(workload),
    ...outside,
  });
  return { ...derivation, borrow: outside.borrow };
}

interface DerivedService {
  readonly spec: ServiceSpec | undefined;
  readonly auth: string | undefined;
  readonly uses: readonly string[];
  readonly derivation: string | undefined;
}

export interface Derived extends Omit<Derivation, 'plan'> {
  readonly whole: StackDefinition;
  /** Of the secrets and configs, by `KIND/NAME`. */
  readonly contents: ReadonlyMap<string, string>;
  readonly serviceOf: (object: KubernetesObject, deploysFiles: boolean) => DerivedService;
}

/** Like {@link derive}, with what each service has beside its translation. */
export function deriveServices(change: Omit<Change, 'written'>): Derived {
  const { view, objects } = change;
  const { plan, outcomes, impliedClaims, borrow } = derive(change);
  const byId = new Map(objects.map((one) => [one.id, one]));
  const whole = toDefinition(plan);
  const specs = new Map(whole.services.map((spec) => [spec.name, spec]));
  const contents = new Map([
    ...whole.secrets.map(({ name, data }) => [`secret/${name}`, data] as const),
    ...whole.configs.map(({ name, data }) => [`config/${name}`, data] as const),
  ]);
  const serviceOf = (object: KubernetesObject, deploysFiles: boolean): DerivedService => {
    const { service = '', uses = [] } = outcomes.get(object.id) ?? {};
    const derived = specs.get(service);
    const pinned = derived && withPins(derived, object);
    const spec =
      pinned && (deploysFiles ? pinned : withHookOrder(pinned, view.byName('service', service), specs));
    const pull = pullSecretsOf(object, byId, borrow);
    const auth = spec && pullCredentials(view, pull.secrets, spec);
    return {
      spec,
      auth,
      uses: [...uses, ...pull.uses],
      derivation: spec && derivationDigest(spec, contents, auth),
    };
  };
  return { whole, contents, outcomes, impliedClaims, serviceOf };
}

function derivationDigest(spec: ServiceSpec, contents: ReadonlyMap<string, string>, auth = ''): string {
  const hash = createHash('sha256').update(JSON.stringify([spec, auth]));
  mapServiceFiles(spec, (kind, reference) => {
    hash.update(`${contents.get(`${kind}/${reference.name}`)} `);
    return reference;
  });
  return hash.digest('base64url');
}
