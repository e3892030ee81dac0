/** How a manager, a worker and a locked manager reach the audit log. */
import { SwarmdError } from '../base/errors.ts';
import { AUDIT_METHOD } from '../manager/records/audit/delivery.ts';
import type { Manager } from '../manager/manager.ts';
import type { AuditSink } from './auditor.ts';

type CallManagers = (method: string, params: unknown, signal: AbortSignal) => Promise<unknown>;

export const LOCKED_SINK: AuditSink = {
  isPrompt: false,
  deliver: () => Promise.reject(new SwarmdError('NOT_A_MANAGER', 'this manager is locked')),
};

export function memberSink(manager: Manager | null, callManagers: CallManagers): AuditSink {
  if (manager !== null) {
    const isPrompt = manager.status().leaderId !== null;
    return { isPrompt, deliver: (entries, signal) => manager.deliverAudit(entries, signal) };
  }
  const deliver: AuditSink['deliver'] = async (entries, signal) => {
    try {
      await callManagers(AUDIT_METHOD, entries, signal);
    } catch (error) {
      if (!isNotServed(error)) throw error;
      // An older manager has no audit log, but denies a worker this call. One that is starting serves neither.
      await callManagers('api.call', {}, signal).catch((denial: unknown) => {
        if (!(denial instanceof SwarmdError) || denial.code !== 'PERMISSION_DENIED') throw error;
      });
    }
  };
  return { isPrompt: false, deliver };
}

function isNotServed(error: unknown): boolean {
  return error instanceof SwarmdError && error.message.startsWith('this node serves no call');
}
