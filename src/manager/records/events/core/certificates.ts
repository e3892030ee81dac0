/** The events of the certificates of routes. They belong to the service that has the route, or to the cluster. */
import { counted } from '../../../../base/counted.ts';
import { roughDuration } from '../../../../model/history/event.ts';
import type { HostCertificate } from '../../../../model/routes/certificate.ts';
import { emit, type Entry, stackOf, type Subject } from './entry.ts';

/** A single failure often passes by itself, and a lasting one should be reported only once. */
const FAILURES_FOR_ALERT = 2;
const DAY_MS = 86_400_000;

function remainderText(ms: number): string {
  if (ms <= 0) return 'has expired';
  return `expires in ${ms < 2 * DAY_MS ? roughDuration(ms) : counted(Math.round(ms / DAY_MS), 'day')}`;
}

function subjectOf({ view }: Entry, { id: host, serviceId }: HostCertificate): Subject | null {
  const [cluster] = view.all('cluster');
  if (cluster?.spec.router?.dashboard?.host === host)
    return { kind: 'cluster', objectId: cluster.id, name: 'dashboard' };
  const service = serviceId === undefined ? undefined : view.get('service', serviceId);
  if (service === undefined || service.pendingDelete) return null;
  const { id, spec } = service;
  const { name } = spec;
  return { kind: 'service', objectId: id, name, stack: stackOf(spec), serviceId: id, serviceName: name };
}

export function certificateEvents(
  entry: Entry,
  before: HostCertificate | null,
  after: HostCertificate | null,
): void {
  const subject = after && subjectOf(entry, after);
  if (after === null || subject === null) return;
  const { id: host, failure, expiringAt, orderedAt } = after;
  const attributes = { host };
  if (before?.orderedAt !== undefined && orderedAt === undefined) {
    if (failure !== undefined)
      emit(entry, subject, 'certificate-failed', `no certificate for ${host}: ${failure.error}`, {
        attributes,
        alert: failure.count === FAILURES_FOR_ALERT ? 'certificate' : undefined,
      });
    else if (after.issued?.chainPem !== before.issued?.chainPem)
      emit(entry, subject, 'certificate-issued', `certificate for ${host} issued`, { attributes });
  }
  if (expiringAt !== undefined && expiringAt !== before?.expiringAt) {
    const text = `the certificate for ${host} ${remainderText(expiringAt - entry.at)}`;
    emit(entry, subject, 'certificate-expiring', text, { attributes, alert: 'certificate' });
  }
}
