/**
 * Gives a node whose certificate has expired a new one under the same id, once an admin has allowed it. Runs on the leader.
 * Invariants: the request proves the key of a certificate that a trusted root issued to that node; a node that is not in
 * the state gets nothing; a node's repeated requests write at most one entry.
 */
import { X509Certificate } from 'node:crypto';
import { failedPrecondition, invalidArgument, SwarmdError } from '../../../base/errors.ts';
import { earliestMs, latestMs, timesOf } from '../../../base/steady-time.ts';
import type { ClusterNode } from '../../../model/objects.ts';
import {
  isReadmitted,
  READMISSION_MS,
  type Readmission,
  readmitAdvice,
  type ReturnRequest,
  type ReturnResponse,
} from '../../../model/session/readmission.ts';
import { returnRequestSchema } from '../../../model/validation/rpc-schema.ts';
import { describeCertificateRefusal, verifyNodeCertificate } from '../../../pki/node-certificate.ts';
import { readSigningRequest } from '../../../pki/signing-request.ts';
import { REMOVED_NODE } from '../../access/peers.ts';
import { commitLatest } from '../../calls/commit.ts';
import type { ApiContext } from '../../calls/context.ts';
import { findNode, theCluster } from '../../calls/lookup.ts';
import type { Action } from '../../state/actions.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import { renewCertificate } from './join.ts';
import { trustedRoots } from './root-trust.ts';

/** Allows the node to return. Throws FAILED_PRECONDITION if it is connected. */
export async function allowReturn(
  context: ApiContext,
  ref: string,
  signal: AbortSignal,
): Promise<ClusterNode> {
  const node = findNode(context.view, ref);
  if (node.status.state === 'ready')
    throw failedPrecondition(`node ${node.description.hostname} is ready, and needs no readmission`);
  const allowedUntil = latestMs(timesOf(context)) + READMISSION_MS;
  await note(context, node.id, { allowedUntil }, signal);
  return node;
}

/**
 * Handles a node's request. Throws UNAUTHENTICATED without proof, PERMISSION_DENIED for a removed node, and
 * FAILED_PRECONDITION until an admin has allowed it.
 */
export async function returnNode(
  context: ApiContext,
  params: unknown,
  signal: AbortSignal,
): Promise<ReturnResponse> {
  const request = returnRequestSchema.safeParse(params);
  if (!request.success) throw invalidArgument('the request needs certificatePem and csrPem');
  const { view } = context;
  const rootPem = trustedRoots(theCluster(view));
  const { nodeId, expiresAtMs } = await provenNode(request.data, rootPem);
  const node = view.get('node', nodeId);
  if (node === undefined) throw new SwarmdError('PERMISSION_DENIED', REMOVED_NODE);
  const times = timesOf(context);
  // One that is only dated ahead needs no permission: the cluster signed it under a wrong clock.
  if (expiresAtMs >= earliestMs(times) || isReadmitted(node.readmission, latestMs(times)))
    return { certificatePem: await renewCertificate(context, nodeId, request.data.csrPem), rootPem };
  const isNews = node.readmission?.expiredAt === undefined && node.status.state !== 'ready';
  if (isNews && clusterSupports(view, 'readmission'))
    await note(context, nodeId, { expiredAt: expiresAtMs }, signal);
  throw failedPrecondition(`node ${node.description.hostname}: ${readmitAdvice(nodeId)}`);
}

async function provenNode(
  { certificatePem, csrPem }: ReturnRequest,
  rootPem: string,
): Promise<{ readonly nodeId: string; readonly expiresAtMs: number }> {
  const identity = verifyNodeCertificate(certificatePem, rootPem, 'any-time');
  if (!identity.ok) throw new SwarmdError('UNAUTHENTICATED', describeCertificateRefusal(identity.reason));
  const key = await readSigningRequest(csrPem);
  if (!key.ok) throw new SwarmdError('UNAUTHENTICATED', key.reason);
  const { publicKey, validToDate } = new X509Certificate(certificatePem);
  if (!publicKey.export({ type: 'spki', format: 'der' }).equals(key.value))
    throw new SwarmdError('UNAUTHENTICATED', 'the certificate request is not for the key of the certificate');
  return { nodeId: identity.value.nodeId, expiresAtMs: validToDate.getTime() };
}

async function note(
  context: ApiContext,
  nodeId: string,
  change: Readmission,
  signal: AbortSignal,
): Promise<void> {
  const build = (): Action[] => {
    const node = findNode(context.view, nodeId);
    const object = { ...node, readmission: { ...node.readmission, ...change } };
    return [{ kind: 'update', table: 'node', object, expect: node.meta.version }];
  };
  await commitLatest(context, build, signal);
}
