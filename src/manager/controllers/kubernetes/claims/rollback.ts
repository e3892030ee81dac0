/** A rollback of a claim template lowers no `keep` of its claims: nobody has asked to delete backups. */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { BACKUP_ANNOTATION, claimTemplates, splitOrdinal } from '../../../../model/kubernetes/claims.ts';
import { type Members, membersAt } from '../../../../model/kubernetes/document.ts';
import type { KubernetesObject } from '../../../../model/kubernetes/objects.ts';
import type { BackupPolicy } from '../../../../model/volumes/policy.ts';
import { keepingAtLeast } from '../../../../model/volumes/retention.ts';
import { parseYaml } from '../../../../stacks/compose/yaml/tree.ts';
import { givenOf } from '../../../../stacks/formats/kubernetes/given.ts';
import type { StateView } from '../../../state/view.ts';
import { defaultTarget } from '../../../state/volume-policy.ts';
import { earlierObjects, policyAnnotations } from './creation.ts';
import { policiesOf, policyIn } from './policies.ts';

/** A written set stays rolled back until its files are deployed or its policies change. Scaling does neither. */
export function withRollbackMark(
  view: StateView,
  written: KubernetesObject,
  isDeployed: boolean,
): KubernetesObject {
  const before = view.get('kubernetesObject', written.id);
  if (before?.isRolledBack !== true) return written;
  const { isRolledBack: _, ...rest } = written;
  return isDeployed || !deepEqual(policiesOf(before), policiesOf(rest))
    ? rest
    : { ...rest, isRolledBack: true };
}

function backupIn(annotations: Members): BackupPolicy | undefined {
  return policyIn({ metadata: { annotations } })?.backup;
}

/** The annotations of a policy that the claim gets from its template. */
export function inheritedBy(view: StateView, set: KubernetesObject, claim: KubernetesObject): Members {
  const statedBy = (one: KubernetesObject): Members =>
    policyAnnotations(claimTemplates(one).get(splitOrdinal(claim.name).stem)?.document);
  const [stated, before = {}] = [statedBy(set), claim.replica?.inherited];
  const policy = set.isRolledBack && !deepEqual(stated, before) ? backupIn(stated) : undefined;
  if (policy === undefined) return stated;
  const [last, fallback] = [backupIn(before), defaultTarget(view)];
  // Without a policy at this target now, any earlier one may have left backups there.
  const earlier =
    last && (last.to ?? fallback?.id) === (policy.to ?? fallback?.id)
      ? [last]
      : earlierObjects(view, set.stack)
          .filter(({ id }) => id === set.id)
          .map((one) => backupIn(statedBy(one)) ?? {});
  const kept = earlier.reduce((one, other) => keepingAtLeast(one, other, fallback), policy);
  const node = kept === policy ? null : parseYaml(BACKUP_ANNOTATION, String(stated[BACKUP_ANNOTATION]));
  if (node === null) return stated;
  const raised = { ...membersAt(givenOf(node).document), keep: kept.keep };
  return { ...stated, [BACKUP_ANNOTATION]: JSON.stringify(raised) };
}
