/**
 * Lets a manager whose certificate expired while it was down, or is dated ahead, sign a new one, with the root key from its own log.
 *
 * This is done only if the manager's own replica still lists it as a manager. The certificate is short-lived, so the
 * node soon needs one from the cluster, which denies it to a removed node.
 */
import { join } from 'node:path';
import type { Times } from '../../base/steady-time.ts';
import type { Logger } from '../../base/log.ts';
import { signingAuthority, trustedRoots } from '../../manager/cluster/membership/root-trust.ts';
import { StoreStateMachine } from '../../manager/state/state-machine.ts';
import type { Store } from '../../manager/state/store.ts';
import { issueNodeCertificate } from '../../pki/certificate-authority.ts';
import { verifyNodeCertificate } from '../../pki/node-certificate.ts';
import { createSigningRequest } from '../../pki/signing-request.ts';
import { LevelStorage } from '../../raft/storage/level-storage.ts';
import { readSnapshotState } from '../../raft/storage/interface.ts';
import type { StoredIdentity } from './identity.ts';
import { logKeysOf } from './key-file.ts';

/** Lifetime of a self-issued certificate. */
const SELF_ISSUED_LIFETIME_MS = 3_600_000;

/** Whether the node's certificate has expired, so that no peer accepts it. */
export function hasExpired({ credentials }: StoredIdentity, nowMs: number): boolean {
  const now = verifyNodeCertificate(credentials.certificatePem, credentials.rootPem, nowMs);
  return !now.ok && now.reason.kind === 'expired';
}

/** `known` with a new certificate if its own is out of date and this manager can issue one; otherwise unchanged. */
export async function renewExpired(
  dataDir: string,
  known: StoredIdentity,
  { log, ...times }: Times & { readonly log: Logger },
): Promise<StoredIdentity> {
  const { identity, credentials } = known;
  if (identity.role !== 'manager') return known;
  const own = verifyNodeCertificate(credentials.certificatePem, credentials.rootPem, times);
  // The steady time does not excuse an expiry here, because managers that kept running would not share it.
  if (!hasExpired(known, times.nowMs) && (own.ok || own.reason.kind !== 'not-yet-valid')) return known;
  const state = await readState(dataDir, known, log);
  const [cluster] = state.all('cluster');
  const isManager = state.get('node', identity.nodeId)?.spec.role === 'manager';
  if (cluster === undefined || !isManager) return known;
  const certificate = await issueNodeCertificate(signingAuthority(cluster), {
    csrPem: await createSigningRequest(credentials.keyPem),
    nodeId: identity.nodeId,
    role: 'manager',
    clusterId: cluster.id,
    ...times,
    lifetimeMs: SELF_ISSUED_LIFETIME_MS,
  });
  if (!certificate.ok) return known;
  log.info('the certificate of this manager was not valid at this time; it signed a new one');
  const renewed = { ...credentials, rootPem: trustedRoots(cluster), certificatePem: certificate.value };
  return { ...known, credentials: renewed };
}

/** Rebuilds the committed state from the local log. Rejects if the log cannot be opened or applied. */
export async function readState(dataDir: string, { lock }: StoredIdentity, log: Logger): Promise<Store> {
  const machine = new StoreStateMachine(log);
  const storage = await LevelStorage.open(join(dataDir, 'raft'), logKeysOf(lock));
  try {
    const { snapshot, entries, hardState } = await storage.load();
    const state = snapshot === null ? null : await readSnapshotState(storage, snapshot.index, snapshot.term);
    if (snapshot !== null && state !== null) machine.restore(state, snapshot.index);
    for (const { index, kind, data } of entries) {
      const isNew = index > (snapshot?.index ?? 0) && index <= hardState.commit;
      if (isNew && kind === 'normal' && data.length > 0) machine.apply(index, data);
    }
    return machine.store;
  } finally {
    await storage.close();
  }
}
