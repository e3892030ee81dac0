/** Stores with a claim what its annotations ask for, so that the volume controller need not parse them. */
import { compact } from '../../../../base/compact.ts';
import { invalidArgument } from '../../../../base/errors.ts';
import { CLAIM, claimTemplates } from '../../../../model/kubernetes/claims.ts';
import { valueAt } from '../../../../model/kubernetes/document.ts';
import { type ClaimPolicy, documentOf, type KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import { Field } from '../../../../stacks/formats/field.ts';
import { STORED } from '../../../../stacks/formats/kubernetes/derive.ts';
import { nodeOf } from '../../../../stacks/formats/kubernetes/given.ts';
import { readClaimPolicy } from '../../../../stacks/formats/kubernetes/storage/policy.ts';
import { Report } from '../../../../stacks/formats/report.ts';
import { targetProblem } from '../../../admission/volume-policies.ts';
import type { StateView } from '../../../state/view.ts';

/** The policy of a claim or a template. Errors and warnings go to `report`. */
export function policyIn(claim: unknown, report = new Report()): ClaimPolicy | undefined {
  const document = { metadata: { annotations: valueAt(claim, 'metadata', 'annotations') } };
  const field = new Field(nodeOf({ document, file: STORED, lines: 1 }), CLAIM, report);
  return report.attempt(() => readClaimPolicy(field));
}

export function withPolicy(object: KubernetesObject, report?: Report): KubernetesObject {
  if (object.kind !== CLAIM) return object;
  return compact({ ...object, policy: policyIn(documentOf(object), report) }) as KubernetesObject;
}

/** Those of a claim, or of a StatefulSet's templates. */
export function policiesOf(object: KubernetesObject): ClaimPolicy[] {
  if (object.policy !== undefined) return [object.policy];
  return [...claimTemplates(object).values()].flatMap(({ document }) => policyIn(document) ?? []);
}

/** Throws if the object newly names a backup target that does not exist. */
export function requireTargets(view: StateView, object: KubernetesObject): void {
  const before = view.get('kubernetesObject', object.id);
  for (const policy of policiesOf(object)) {
    const problem = targetProblem(view, policy.backup, before && policiesOf(before));
    if (problem !== null) throw invalidArgument(`${object.kind} ${object.name}: ${problem}`);
  }
}
