/**
 * Serves the planner of a followed project, which runs in a child process.
 * Invariant: a request has the rights of whoever set the source, and the process learns no registry's credentials.
 */
import { failedPrecondition, SwarmdError, toSwarmdError } from '../../../base/errors.ts';
import { LEVEL_0_4 } from '../../../base/feature-level.ts';
import { clusterCaller } from '../../../model/access/caller.ts';
import type { SourceProblem } from '../../../model/follow/source.ts';
import type { SourceValues } from '../../../model/follow/values.ts';
import { admitBuild } from '../../admission/builds.ts';
import type { FollowContext } from '../../calls/context.ts';
import type { Planning, PlanRequest } from '../../calls/repositories.ts';
import { requireLevel } from '../../state/feature-levels.ts';
import type { CommitBuilds } from '../images/builds.ts';
import { type LookupSource, sourceLookup } from './stack-images.ts';

export interface PlannedSource
  extends LookupSource,
    Pick<Planning, 'dryRun' | 'appliedDigest'>,
    Pick<CommitBuilds, 'isLastTry'> {
  readonly values: SourceValues;
  readonly onLog: (text: string) => void;
}

const READS: ReadonlySet<string> = new Set([
  'cluster.inspect',
  'image.list',
  'image.lookup',
  'network.list',
  'node.list',
  'service.list',
  'stack.plan',
  'task.list',
  'volume.inventory',
  'volume.list',
]);
const CHANGES: ReadonlySet<string> = new Set(['image.share', 'volume.abandon', 'volume.create-directory']);

export function servingPlanner(context: FollowContext, source: PlannedSource): Planning['serve'] {
  const lookup = sourceLookup(context, source);
  return async (request, readContext, signal) => {
    switch (request.kind) {
      case 'call':
        return await call(context, source, request, signal);
      case 'log':
        return source.onLog(request.text);
      case 'registry':
        return await lookup.has(request.image, signal);
      case 'resolve':
        return await lookup.resolve(request.image, signal);
      case 'build':
        return await build(context, source, { builds: request.builds, readContext }, signal);
    }
  };
}

async function call(
  { callAs }: FollowContext,
  { by = clusterCaller('git'), dryRun }: PlannedSource,
  { method, params }: PlanRequest & { readonly kind: 'call' },
  signal: AbortSignal,
): Promise<unknown> {
  if (method === 'whoami') return by;
  if (!READS.has(method) && (dryRun === true || !CHANGES.has(method)))
    throw new SwarmdError('PERMISSION_DENIED', `the plan of a commit cannot call ${method}`);
  if (callAs === undefined) throw failedPrecondition('this manager cannot plan projects');
  return await callAs(by, method, params, signal);
}

async function build(
  context: FollowContext,
  { id, by, registryAuth, values, appliedDigest, isLastTry = false, onLog }: PlannedSource,
  packed: Pick<CommitBuilds, 'builds' | 'readContext'>,
  signal: AbortSignal,
): Promise<unknown> {
  requireLevel(context.view, LEVEL_0_4, 'building a commit');
  const request = {
    ...packed,
    rights: admitBuild(context.view, by, id),
    registryAuths: Object.values(registryAuth),
    masked: Object.values(values.variables),
    isForced: appliedDigest === undefined,
    isLastTry,
    onOutput: onLog,
  };
  const { buildOnNodes } = await import('../images/builds.ts');
  return await buildOnNodes(context, request, signal).catch((error: unknown) => {
    const { code, message } = toSwarmdError(error);
    if (code === 'PERMISSION_DENIED') throw error;
    const sourceProblem: SourceProblem['reason'] = code === 'COMPOSE' ? 'BuildFailed' : 'BuildInterrupted';
    throw new SwarmdError(code, message, { details: { sourceProblem } });
  });
}
