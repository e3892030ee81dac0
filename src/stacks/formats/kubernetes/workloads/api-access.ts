/** Service accounts and role bindings. They grant nothing here, but show which programs expect to call Kubernetes' API. */
import { annotationsOf } from '../annotations.ts';
import { NO_RIGHTS } from '../kinds.ts';
import { idOf } from '../manifests.ts';
import type { Manifest } from '../objects.ts';
import { serviceAccountOf } from '../pod/downward.ts';
import type { PodWorkload } from './workload.ts';

export const accessKinds: ReadonlySet<string> = new Set([
  'ServiceAccount',
  'RoleBinding',
  'ClusterRoleBinding',
]);

const CLOUD_IDENTITY = /^(?:eks\.amazonaws\.com|iam\.gke\.io|azure\.workload\.identity)\//;

export function warnOfApiClients(
  manifests: readonly Manifest[],
  workloads: readonly PodWorkload[],
  isStored: boolean,
): void {
  const roles = new Map<string, string>();
  const withoutToken = new Set<string>();
  for (const manifest of manifests) {
    const { kind, field } = manifest;
    if (!accessKinds.has(kind)) continue;
    field.report.attempt(() => {
      if (kind !== 'ServiceAccount') field.withoutEffect(NO_RIGHTS);
      else if (isStored && field.list('imagePullSecrets').length > 0) field.accept();
      else field.notApplicable(NO_RIGHTS);
      for (const [key, one] of annotationsOf(manifest))
        if (CLOUD_IDENTITY.test(key)) one.withoutEffect('pods get no token, and so no identity in a cloud');
      if (field.get('automountServiceAccountToken')?.boolean() === false) withoutToken.add(idOf(manifest));
      for (const subject of field.list('subjects')) {
        const namespace = subject.get('namespace')?.text() || manifest.namespace;
        const id = idOf({
          kind: subject.get('kind')?.text() ?? '',
          namespace,
          name: subject.get('name')?.text() ?? '',
        });
        roles.set(id, field.get('roleRef', 'name')?.text() ?? manifest.name);
      }
    });
  }
  for (const { manifest, podSpec } of workloads) {
    const id = idOf({
      kind: 'ServiceAccount',
      namespace: manifest.namespace,
      name: serviceAccountOf(podSpec),
    });
    const hasToken = podSpec.get('automountServiceAccountToken')?.boolean() ?? !withoutToken.has(id);
    if (roles.has(id) && hasToken)
      manifest.field.warn(
        `its service account has the role ${roles.get(id)}, so it may call the Kubernetes API, to which pods have no access; an operator or controller does not work`,
      );
  }
}
