/**
 * PURE: whom the nodes of the cluster trust, also while its root certificate is rotated.
 *
 * From the moment `rootRotation` is set, certificates are signed by the next root, whose
 * key the present one vouches for, and every node is told to trust both and to renew. Once no node shows a certificate of
 * the old root, the next one takes its place and the old one is trusted no more.
 * Invariant: at every moment, any two nodes of the cluster believe each other.
 */
import type { Cluster, ClusterNode } from '../../model/objects.ts';
import type { SessionMessage } from '../../model/session/messages.ts';
import type { CertificateAuthority } from '../../pki/certificate-authority.ts';
import type { StateView } from '../state/view.ts';

/** Who signs certificates now. */
export function signingAuthority(cluster: Cluster): CertificateAuthority {
  const { rootRotation: next } = cluster;
  return next === undefined
    ? { certificatePem: cluster.rootCertificatePem, privateKeyPem: cluster.rootKeyPem }
    : {
        certificatePem: next.certificatePem,
        privateKeyPem: next.keyPem,
        crossSignedPem: next.crossSignedPem,
      };
}

/** Every root that certificates of members may come from, PEM. */
export function trustedRoots(cluster: Cluster): string {
  return `${cluster.rootCertificatePem}${cluster.rootRotation?.certificatePem ?? ''}`;
}

/** What nodes are told of it. */
export function trustOf(cluster: Cluster): Extract<SessionMessage, { kind: 'trust' }> {
  return {
    kind: 'trust',
    rootsPem: trustedRoots(cluster),
    signingRootPem: signingAuthority(cluster).certificatePem,
  };
}

/** Nodes whose certificate does not come from the next root yet. */
export function nodesToRenew(view: StateView, cluster: Cluster): ClusterNode[] {
  const { rootRotation: next } = cluster;
  if (next === undefined) return [];
  return [...view.all('node')].filter((node) => node.description.certificateAuthority !== next.authority);
}
