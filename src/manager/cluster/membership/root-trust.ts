/**
 * The root certificates that nodes trust, including during a rotation.
 *
 * Once `rootRotation` is set, the new root, cross-signed by the old one, signs all certificates, and every node is
 * instructed to trust both and to renew. When no node has a certificate from the old root, the new one replaces it.
 *
 * Invariant: at every moment, any two nodes of the cluster trust each other.
 */
import type { Cluster, ClusterNode } from '../../../model/objects.ts';
import type { SessionMessage } from '../../../model/session/messages.ts';
import type { CertificateAuthority } from '../../../pki/certificate-authority.ts';
import type { StateView } from '../../state/view.ts';

/** The authority that signs certificates now. */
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

/** All trusted roots, as PEM. */
export function trustedRoots(cluster: Cluster): string {
  return `${cluster.rootCertificatePem}${cluster.rootRotation?.certificatePem ?? ''}`;
}

/** The session message that sends the trusted roots to nodes. */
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
