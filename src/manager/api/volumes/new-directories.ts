/** Has a node create the source of a project's new bind, as `up` on that node would (ADR 177). */
import { failedPrecondition, invalidArgument } from '../../../base/errors.ts';
import { nodeSupports } from '../../../base/feature-level.ts';
import { cleanPath } from '../../../model/access/grant.ts';
import type { ApiParams, ApiResult } from '../../../model/api.ts';
import { CREATE_DIRECTORY_METHOD, type NewDirectory } from '../../../model/stack/project.ts';
import { isOfSystem } from '../../../model/volumes/directories.ts';
import { bindNeeds } from '../../admission/mounts.ts';
import { literalPath } from '../../admission/patterns.ts';
import { ProposedState } from '../../admission/proposed-state.ts';
import { refusalOf } from '../../admission/refusal.ts';
import type { FollowContext } from '../../calls/context.ts';
import { findNode } from '../../calls/lookup.ts';

const ANSWER_TIMEOUT_MS = 30_000;

export async function createDirectory(
  { view, caller, connectionOf }: FollowContext,
  { stack, node: ref, path: given }: ApiParams<'volume.create-directory'>,
  signal: AbortSignal,
): Promise<ApiResult<'volume.create-directory'>> {
  const path = cleanPath(given);
  if (isOfSystem(path)) throw invalidArgument(`${path} belongs to the system; create it on the node`);
  if (caller.role !== 'admin') {
    const binding = bindNeeds(literalPath(path), false).map((one) => ({
      ...one,
      setting: `creating ${path}`,
    }));
    const needs = new ProposedState(view).ungranted(stack, binding);
    const refusal = refusalOf(caller, needs.length === 0 ? [] : [{ object: `stack ${stack}`, stack, needs }]);
    if (refusal !== null) throw refusal;
  }
  const node = findNode(view, ref);
  const { hostname } = node.description;
  if (!nodeSupports(node, 'lostDirectories'))
    throw failedPrecondition(`node ${hostname} has an earlier version, which creates no directories`);
  const connection = connectionOf(node.id);
  if (!connection) throw failedPrecondition(`node ${hostname} is not connected`);
  const stackCreatedAt = view.get('stack', stack)?.meta.createdAt;
  const request: NewDirectory = { stack, path, ...(stackCreatedAt !== undefined && { stackCreatedAt }) };
  const answer = await connection.call(CREATE_DIRECTORY_METHOD, request, {
    signal,
    timeoutMs: ANSWER_TIMEOUT_MS,
  });
  return { isCreated: answer === true };
}
