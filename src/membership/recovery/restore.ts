/**
 * Creates a data directory from a snapshot, for the only manager of the restored cluster.
 * Invariants:
 * - The identity is written last, so an interrupted restore leaves no member behind.
 * - The member id and node id are new, so that no old node mistakes this one for a former manager.
 * - The root certificate is kept, so that the cluster's nodes trust this one.
 */
import { randomBytes } from 'node:crypto';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '../../base/clock.ts';
import { failedPrecondition, SwarmdError } from '../../base/errors.ts';
import { SUPPORTED_FEATURE_LEVEL, supports } from '../../base/feature-level.ts';
import type { Random } from '../../base/random.ts';
import { storedRecord } from '../../manager/records/audit/records.ts';
import { unknownDescription } from '../../manager/cluster/membership/join.ts';
import { newRaftId } from '../../manager/cluster/membership/raft-id.ts';
import { recovering } from '../../manager/planning/replacement/recovery.ts';
import { decodeCheckpoint, encodeCheckpoint } from '../../manager/state/codec.ts';
import { levelOf } from '../../manager/state/feature-levels.ts';
import type { StoreContents } from '../../manager/state/store.ts';
import { LOCAL_ADMIN } from '../../model/access/caller.ts';
import { auditCaller, type StoredAuditRecord } from '../../model/audit/record.ts';
import { newId, type NodeId } from '../../model/ids.ts';
import type { ClusterNode, Service } from '../../model/objects.ts';
import { RESTORED } from '../../model/status/texts.ts';
import { issueNodeCertificate } from '../../pki/certificate-authority.ts';
import { generatePrivateKey } from '../../pki/key-pair.ts';
import { createSigningRequest } from '../../pki/signing-request.ts';
import { EMPTY_CONFIG } from '../../raft/core/types.ts';
import { FORCED_TERM_LEAP } from '../../raft/force-new-cluster.ts';
import type { RaftStorage } from '../../raft/storage/interface.ts';
import { LevelStorage } from '../../raft/storage/level-storage.ts';
import { encodePeerAddresses } from '../../raft/members.ts';
import { formatAddress } from '../../rpc/address.ts';
import { reservePort } from '../addresses/addresses.ts';
import { hostAddresses } from '../addresses/host-addresses.ts';
import { firstAddresses } from '../identity/address-change.ts';
import { upToDate } from '../identity/address-watcher.ts';
import {
  removeIdentity,
  type Identity,
  readIdentity,
  type StoredIdentity,
  writeIdentity,
} from '../identity/identity.ts';
import { LOG_KEY_BYTES } from '../identity/autolock.ts';
import { logKeysOf, UNLOCKED } from '../identity/key-file.ts';
import { lockDataDir } from '../data-dir/lock.ts';
import { rejectNewerData } from '../data-dir/newer-data.ts';
import type { SnapshotFile } from './snapshot-file.ts';
import type { NodeOptions } from '../options.ts';

type RestoreOptions = Pick<
  NodeOptions,
  'dataDir' | 'listen' | 'advertise' | 'dataPathAddress' | 'labels' | 'availability'
>;

/** The restored node. */
export interface Restored {
  readonly nodeId: string;
  readonly clusterId: string;
  readonly advertised: string;
  readonly index: number;
  readonly services: readonly Service[];
}

/**
 * Creates the data directory. Throws CORRUPT if the snapshot fails its checksum, FAILED_PRECONDITION if the directory
 * belongs to a cluster or the data is from a newer swarmd, and LOCKED if the directory is in use.
 */
export async function restoreSnapshot(
  file: SnapshotFile,
  options: RestoreOptions,
  random: Random,
): Promise<Restored> {
  // Before the directory is touched.
  readable(file);
  const lock = await lockDataDir(options.dataDir);
  try {
    await rejectNewerData(options.dataDir);
    const known = await readIdentity(options.dataDir);
    if (known !== null) {
      throw failedPrecondition(
        `the data directory ${options.dataDir} belongs to node ${known.identity.nodeId} already; run "swarmd leave --force" to give that node up, or restore into another directory with --data-dir`,
      );
    }
    await removeIdentity(options.dataDir);
    try {
      const { restored, stored } = await restoreLog(file, options, random);
      await writeIdentity(options.dataDir, stored.identity, stored.credentials);
      return restored;
    } catch (error) {
      await removeIdentity(options.dataDir);
      throw error;
    }
  } finally {
    await lock.release();
  }
}

export function readable({ state, checksumOk }: SnapshotFile): StoreContents {
  if (!checksumOk) {
    throw new SwarmdError(
      'CORRUPT',
      'the snapshot fails its checksum, so nothing of it can be trusted; use another one',
    );
  }
  const contents = decodeCheckpoint(state);
  if (contents.ok) return contents.value;
  throw new SwarmdError('CORRUPT', `the state in the snapshot cannot be read: ${contents.reason}`);
}

/**
 * Writes the new manager's log, and returns the identity that completes the directory.
 * @param adapt changes the state, for a daemon that starts at once. Only then does autolock apply from the first byte:
 *   otherwise the daemon would need an unlock key that may be lost.
 */
export async function restoreLog(
  file: SnapshotFile,
  options: RestoreOptions,
  random: Random,
  adapt?: (contents: StoreContents, own: ClusterNode) => StoreContents,
): Promise<{ readonly restored: Restored; readonly stored: StoredIdentity }> {
  const [{ header }, contents] = [file, readable(file)];
  const [cluster] = contents.tables.cluster;
  if (cluster === undefined)
    throw new SwarmdError('CORRUPT', 'the snapshot holds no cluster; use another one');
  const nowMs = systemClock().nowMs();
  const nodeId = newId<NodeId>(random);
  const raftId = newRaftId(random);
  const keyPem = await generatePrivateKey();
  const certificate = await issueNodeCertificate(
    { certificatePem: cluster.rootCertificatePem, privateKeyPem: cluster.rootKeyPem },
    { csrPem: await createSigningRequest(keyPem), nodeId, role: 'manager', clusterId: cluster.id, nowMs },
  );
  if (!certificate.ok)
    throw new SwarmdError('INTERNAL', `failed to issue the manager's certificate: ${certificate.reason}`);
  const identity = await identityOf(options, { nodeId, clusterId: cluster.id, raftId });
  const address = formatAddress(identity.advertise.host, identity.advertise.port);
  const index = Math.max(header.index, contents.index) + 1;
  const own: ClusterNode = {
    id: nodeId,
    meta: { version: index, createdAt: nowMs, updatedAt: nowMs },
    spec: { labels: options.labels, role: 'manager', availability: options.availability },
    description: unknownDescription(hostname(), SUPPORTED_FEATURE_LEVEL),
    status: { state: 'unknown', message: 'restored, not started yet', address: identity.dataPathAddress },
    manager: { raftId, address },
    attachments: [],
  };
  const saved = restoredState(contents, own, header.index);
  const state = adapt?.(saved, own) ?? saved;
  const { unlockKey } = cluster;
  const lock =
    adapt && unlockKey ? { unlockKey, logKeys: [randomBytes(LOG_KEY_BYTES).toString('base64')] } : UNLOCKED;
  const term = header.term + FORCED_TERM_LEAP;
  await writeLog(
    await LevelStorage.open(join(options.dataDir, 'raft'), logKeysOf(lock)),
    { raftId, nodeId, address, index: state.index, term },
    state,
  );
  const credentials = { rootPem: cluster.rootCertificatePem, certificatePem: certificate.value, keyPem };
  const restored = {
    nodeId,
    clusterId: cluster.id,
    advertised: address,
    index,
    services: saved.tables.service,
  };
  return { restored, stored: { identity, credentials, lock } };
}

/** The saved state, with `own` as its only manager. */
export function restoredState(
  contents: StoreContents,
  own: ClusterNode,
  snapshotIndex: number,
): StoreContents {
  const { version: index, createdAt: nowMs } = own.meta;
  const { cluster, node, audit } = contents.tables;
  const isOrdered = cluster.some((one) => supports(levelOf(one), 'joinOrder'));
  const isAudited = cluster.some((one) => supports(levelOf(one), 'access'));
  const tables = {
    ...contents.tables,
    cluster: cluster.map((one) => recovering(one)),
    node: [
      ...node.map((one) => ({ ...formerNode(one, index, nowMs), ...(isOrdered && { stateIndex: index }) })),
      isOrdered ? { ...own, joinIndex: index } : own,
    ],
    audit: isAudited ? [...audit, restoreRecord(snapshotIndex, own)] : audit,
  };
  return { ...contents, index, tables };
}

/** A restore undoes changes and revocations, and drops their records, so the audit log must show it. */
function restoreRecord(snapshotIndex: number, { id, meta, description }: ClusterNode): StoredAuditRecord {
  const record = storedRecord(id, {
    kind: 'change',
    at: meta.createdAt,
    caller: auditCaller(LOCAL_ADMIN),
    node: description.hostname,
    operation: 'snapshot.restore',
    outcome: 'succeeded',
    objects: [],
    detail: `the cluster is back at entry ${snapshotIndex}; later changes, revocations and records are lost`,
  });
  return { ...record, meta };
}

async function identityOf(
  options: RestoreOptions,
  ids: Pick<Identity, 'nodeId' | 'clusterId' | 'raftId'>,
): Promise<Identity> {
  const port = await reservePort(options.listen.host, options.listen.port);
  return {
    format: 1,
    ...ids,
    role: 'manager',
    ...(await upToDate(firstAddresses(options, port, hostAddresses()))),
    managers: [],
  };
}

/**
 * A node of the old cluster, which may return as a worker but never as a manager. A former worker gets a grace period,
 * so that its tasks are not replaced while it looks for the new manager.
 */
function formerNode(node: ClusterNode, index: number, nowMs: number): ClusterNode {
  const { manager, ...rest } = node;
  const state = manager === undefined ? 'unknown' : 'down';
  return {
    ...rest,
    meta: { ...node.meta, version: index, updatedAt: nowMs },
    spec: { ...node.spec, role: 'worker' },
    status: { state, since: nowMs, reason: 'Restored', message: RESTORED, address: node.status.address },
  };
}

/** Makes an empty log begin with the state, and closes it. */
export async function writeLog(
  storage: RaftStorage,
  place: {
    readonly raftId: number;
    readonly nodeId: string;
    readonly address: string;
    readonly index: number;
    readonly term: number;
  },
  state: StoreContents,
): Promise<void> {
  const { raftId, nodeId, address, index, term } = place;
  try {
    await storage.load();
    await storage.initialise(raftId, { hardState: null, entries: [] });
    const data = encodePeerAddresses([{ id: raftId, nodeId, address }]);
    const snapshot = { index, term, config: { ...EMPTY_CONFIG, voters: [raftId] }, data };
    await storage.installSnapshot(snapshot, encodeCheckpoint(state), { term, vote: 0, commit: index });
  } finally {
    await storage.close();
  }
}
