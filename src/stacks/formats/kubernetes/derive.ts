/**
 * Translates all stored objects of a stack (ADR 116).
 * Invariant: each object has a report of its own, so its warnings, errors and what it waits for are known apart.
 */
import { documentOf, type KubernetesObject, type ObjectName } from '../../../model/kubernetes/objects.ts';
import type { StackPlan } from '../../compose/load-stack.ts';
import type { StackWarning } from '../../compose/yaml/reader.ts';
import type { YamlNode } from '../../compose/yaml/tree.ts';
import { Field } from '../field.ts';
import { Report } from '../report.ts';
import { type ClusterFacts, StackBuilder } from '../stack-builder.ts';
import { READ_KINDS, type Translated, translateManifests } from './front-end.ts';
import { nodeOf } from './given.ts';
import { idOf, readObject } from './manifests.ts';
import type { Manifest, Neighbours, BoundClaims } from './objects.ts';

/** The file in messages about an object that is not in the files. */
export const STORED = 'stored';

export interface DerivationInput {
  readonly stack: string;
  /** Oldest first: of two objects that ask for one port or route, the first gets it. */
  readonly objects: readonly KubernetesObject[];
  /** The objects as the files have them, by id. */
  readonly nodes: ReadonlyMap<string, YamlNode>;
  readonly facts: ClusterFacts;
  readonly neighbours: Neighbours;
  /** The Secret or ConfigMap of another stack that `user` may use by this name, or a warning that says why it may not. */
  borrow(name: ObjectName, user: KubernetesObject): KubernetesObject | string | undefined;
  claimsOf(workload: KubernetesObject): BoundClaims<KubernetesObject> | undefined;
}

/** What became of one object. */
export interface Outcome {
  readonly service: string | undefined;
  readonly boundTo: string | undefined;
  readonly warnings: readonly StackWarning[];
  readonly waits: readonly string[];
  /** The objects that it has looked for outside the stack, as `KIND/NAMESPACE/NAME`. */
  readonly uses: readonly string[];
}

export interface Derivation extends Pick<Translated, 'impliedClaims'> {
  readonly plan: StackPlan;
  /** By the objects' ids. */
  readonly outcomes: ReadonlyMap<string, Outcome>;
}

/** Throws a COMPOSE error that lists all errors found. */
export function deriveStack({
  stack,
  objects,
  nodes,
  facts,
  neighbours,
  borrow,
  claimsOf,
}: DerivationInput): Derivation {
  const owners = new Map<Report, KubernetesObject>();
  const uses = new Map<Report, Set<string>>();
  const read = (object: KubernetesObject, key: string): Manifest | undefined => {
    const report = new Report();
    owners.set(report, object);
    const node = nodes.get(object.id) ?? nodeOf({ document: documentOf(object), file: STORED, lines: 1 });
    const field = new Field(node, '', report);
    const stated = report.attempt(() =>
      readObject(field, field.required('kind').text(), undefined, READ_KINDS),
    );
    const { name, namespace, service, boundTo } = object;
    const isFromFiles = object.fromFiles !== undefined;
    return (
      stated && { ...stated, name, namespace: namespace || 'default', key, isFromFiles, service, boundTo }
    );
  };
  const manifests = new Map(objects.map((object) => [object, read(object, object.key)]));
  const own = new Map(owners);
  for (const [object, manifest] of manifests) {
    const claims = claimsOf(object);
    if (claims === undefined || manifest === undefined) continue;
    const named = Array.from(
      claims.named,
      ([name, to]) => [name, to !== null && 'kind' in to ? (read(to, to.key) ?? null) : to] as const,
    );
    manifests.set(object, { ...manifest, claims: { ...claims, named: new Map(named) } });
  }
  const builder = new StackBuilder(stack, {
    ...facts,
    neighbours,
    borrow({ kind, namespace, name }, user) {
      const { report } = user;
      uses.getOrInsertComputed(report, () => new Set()).add(idOf({ kind, namespace, name }));
      const found = borrow({ kind, namespace, name }, owners.get(report) as KubernetesObject);
      if (typeof found === 'string') user.warn(found);
      if (typeof found !== 'object') return undefined;
      return { manifest: read(found, `${found.stack}.${name}`) as Manifest, stack: found.stack };
    },
  });
  const { services, bindings, impliedClaims } = translateManifests(
    [...manifests.values()].filter((one) => one !== undefined),
    builder,
  );
  Report.throwErrorsOf(owners.keys());
  const outcomes = Array.from(own, ([report, object]): [string, Outcome] => {
    const manifest = manifests.get(object);
    return [
      object.id,
      {
        service: manifest && services.get(manifest),
        boundTo: manifest && bindings.get(manifest),
        warnings: report.warnings.toSorted((a, b) => a.line - b.line),
        waits: [...report.waits],
        uses: [...(uses.get(report) ?? [])].sort(),
      },
    ];
  });
  return { plan: builder.plan([]), outcomes: new Map(outcomes), impliedClaims };
}
