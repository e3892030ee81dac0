/**
 * Records changes, by wrapping the proposer.
 * Invariant: a record is the last action of its change's log entry, so both are applied or neither is, and a retry with
 * the same idempotency key adds none.
 */
import { isRollback } from '../../../model/objects.ts';
import { randomBase36 } from '../../../base/random.ts';
import { type Caller, clusterCaller, type OwnName } from '../../../model/access/caller.ts';
import { AUDIT_NAME_MAX, type AuditEntry, auditCaller, clip } from '../../../model/audit/record.ts';
import type { ApiContext } from '../../calls/context.ts';
import type { Action, Proposer } from '../../state/actions.ts';
import { clusterSupports } from '../../state/feature-levels.ts';
import type { StateView } from '../../state/view.ts';
import { type Difference, differenceOf } from './difference.ts';
import { recordAction } from './records.ts';

/** An id need only be unique among the records that are kept. */
const ID_LENGTH = 12;

/** Whether the cluster's feature level has the audit log. */
export function isAuditing(view: StateView): boolean {
  return clusterSupports(view, 'access');
}

/** The host name of a node, or else its id. */
export function nodeName(view: StateView, nodeId: string): string {
  return clip(view.get('node', nodeId)?.description.hostname || nodeId, AUDIT_NAME_MAX);
}

/**
 * The context with a proposer that records each entry that changes what users set. A client's first entry is recorded
 * even if it sets nothing, as when a job is run.
 */
export function withAudit<T extends ApiContext>(context: T, operation: string, caller = context.caller): T {
  const { view } = context;
  let needsRecord = caller.via !== 'cluster';
  const proposer: Proposer = {
    async propose(actions, signal, once) {
      const difference = isAuditing(view) ? differenceOf(view, actions) : { objects: [] };
      const isRecorded = needsRecord ? difference.objects.length > 0 : setsSomething(difference);
      if (!isRecorded) return await context.proposer.propose(actions, signal, once);
      const record = changeRecord(context, caller, operation, difference);
      const result = await context.proposer.propose([...actions, record], signal, once);
      if (result.kind === 'applied') needsRecord = false;
      return result;
    },
  };
  return { ...context, proposer };
}

/** {@link withAudit} for what a part of swarmd changes by itself. */
export function withOwnAudit<T extends ApiContext>(context: T, part: OwnName, operation: string): T {
  return withAudit(context, operation, clusterCaller(part));
}

function setsSomething({ objects, truncated }: Difference): boolean {
  return (
    truncated === true || objects.some(({ action, fields }) => action !== 'update' || fields !== undefined)
  );
}

function changeRecord(
  { view, random, nowMs }: Pick<ApiContext, 'view' | 'random' | 'nowMs'>,
  caller: Caller,
  operation: string,
  difference: Difference,
): Action {
  const entry: AuditEntry = {
    kind: 'change',
    at: nowMs(),
    caller: auditCaller(caller),
    ...(caller.through === undefined ? {} : { node: nodeName(view, caller.through) }),
    operation,
    outcome: 'succeeded',
    ...difference,
  };
  return recordAction(randomBase36(random, ID_LENGTH), entry);
}

const UPDATER = clusterCaller('updater');

/** The control loop's proposer. Its only changes of a spec are the rollbacks of failed updates. */
export function recordingRollbacks(context: Omit<ApiContext, 'caller'>): Proposer {
  const { view, proposer } = context;
  const rollsBack = (action: Action): boolean =>
    action.kind === 'update' &&
    action.table === 'service' &&
    isRollback(action.object.updateStatus) &&
    action.object.specVersion !== view.get('service', action.object.id)?.specVersion;
  return {
    propose(actions, signal, once) {
      const records = (isAuditing(view) ? actions.filter(rollsBack) : [])
        .map((action) => differenceOf(view, [action]))
        .filter(setsSomething)
        .map((difference) => changeRecord(context, UPDATER, 'service.rollback', difference));
      return proposer.propose(records.length === 0 ? actions : [...actions, ...records], signal, once);
    },
  };
}
