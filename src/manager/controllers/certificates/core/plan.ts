/**
 * Decides the next step for the certificate of one host.
 * Invariants:
 * 1. A host without its own certificate gets one of the cluster's CA before any order, so TLS works from the start.
 * 2. Unless a route asks for the cluster's CA, that replaces a certificate from ACME only once it has expired.
 * 3. Every deadline is in the state, so a new leader continues where the last one stopped. Those of a clock that was
 *    far ahead are void.
 */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { refuse } from '../../../../base/result.ts';
import { NEW_META } from '../../../../model/meta.ts';
import type { HostCertificate, IssuedCertificate } from '../../../../model/routes/certificate.ts';
import type { AcmeConfig } from '../../../../model/routes/settings.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import type { StateView } from '../../../state/view.ts';
import { type ChoiceFacts, choose, endOf, isValid, type Moment } from './choice.ts';
import type { HostClaim } from './claims.ts';
import { type NameSighting, withSighting } from './name-changes.ts';
import { DAY_MS, type OrderOutcome, retryTime, withOutcome } from './orders.ts';
import { ownCertificate } from '../../../state/certificates/own.ts';
import { acmeConfigOf, currentFailure, usesAcme } from '../../../state/certificates/sources.ts';

/** How long what ACME has issued or refused is remembered after the host's last route is removed. */
export const UNUSED_KEPT_MS = 30 * DAY_MS;
/** How long a copy outlasts the host's last route, so that the host can move to another service. */
export const UNUSED_COPY_KEPT_MS = 3_600_000;
const EXPIRY_WARNING_MS = 14 * DAY_MS;

export type HostStep =
  | { readonly kind: 'write'; readonly object: HostCertificate }
  | { readonly kind: 'delete' }
  /** Write `object` with a new certificate of the cluster's CA. */
  | { readonly kind: 'issue'; readonly object: HostCertificate }
  /** `wakeAt` is when to plan again even if nothing changes; Infinity for never. */
  | { readonly kind: 'order'; readonly wakeAt: number }
  /** `watched` is a certificate whose CA may move its renewal. With `watchesName`, a change in DNS may end the wait. */
  | {
      readonly kind: 'wait';
      readonly wakeAt: number;
      readonly watched?: IssuedCertificate;
      readonly watchesName?: true;
    };

export interface HostFacts extends ChoiceFacts {
  readonly host: string;
  /** This leader's order for the host: in progress, or ended but not yet recorded. */
  readonly order: 'running' | OrderOutcome | undefined;
  /** When the CA wants the stored certificate renewed. */
  readonly suggestedAt?: number | undefined;
  /** What DNS last said about a host whose orders fail. */
  readonly sighting?: NameSighting | undefined;
}

/** The choice is part of every write, so routers never see a new certificate before it has been compared. */
export function planHost(view: StateView, facts: HostFacts, nowMs: number, steadyMs = nowMs): HostStep {
  const at = { nowMs, steadyMs };
  const step = planSource(view, facts, at);
  if (step.kind === 'delete' || facts.claims.length === 0 || !clusterSupports(view, 'certificateChoice'))
    return step;
  if ('object' in step) return { ...step, object: choose(view, step.object, facts, at).object };
  const stored = view.get('certificate', facts.host) ?? { id: facts.host, meta: NEW_META };
  const { object, wakeAt } = choose(view, stored, facts, at);
  return deepEqual(object, stored)
    ? { ...step, wakeAt: Math.min(step.wakeAt, wakeAt) }
    : { kind: 'write', object };
}

function planSource(view: StateView, facts: HostFacts, at: Moment): HostStep {
  const [{ host, claims, order }, { nowMs }] = [facts, at];
  const stored = view.get('certificate', host);
  const acme = acmeConfigOf(view);
  if (stored?.orderedAt !== undefined && order !== 'running') {
    const { orderedAt: _ended, ...idle } = stored;
    const interrupted = refuse({ message: 'the order was interrupted by a change of leader' });
    const outcome = order ?? (acme === undefined ? undefined : { acme, result: interrupted });
    const object = outcome === undefined ? idle : withOutcome(stored, outcome, nowMs);
    return { kind: 'write', object: withService(object, claims) };
  }
  const [first] = claims;
  if (first === undefined) return planUnused(stored, nowMs);
  const object = stored ?? { id: host, meta: NEW_META };
  if (object.unusedSince !== undefined) {
    const { unusedSince: _used, ...used } = object;
    return { kind: 'write', object: used };
  }
  const managed = claims.filter(({ route }) => route.certificate?.kind !== 'secret');
  if (managed.length === 0) return planOwn(view, object, first, at);
  if (acme === undefined || !managed.some(({ route }) => usesAcme(view, route)))
    return planWithoutAcme(object, managed, at);
  return planOrder(view, object, acme, facts, at);
}

function planOrder(
  view: StateView,
  object: HostCertificate,
  acme: AcmeConfig,
  facts: HostFacts,
  at: Moment,
): HostStep {
  const [{ claims, order, suggestedAt, sighting }, { nowMs }] = [facts, at];
  const { issued } = object;
  const replaceAt = replacementTime(issued, at);
  if (issued === undefined || replaceAt <= nowMs) return { kind: 'issue', object };
  const warning = planWarning(object, issued.by === 'acme' ? issued : object.choice?.kept, claims, nowMs);
  if (warning.kind !== 'wait') return warning;
  const wakeAt = Math.min(replaceAt, warning.wakeAt);
  if (order !== undefined) return { kind: 'wait', wakeAt };
  const dueAt = issued.directory === acme.directory ? issued.renewAt : 0;
  // A renewal that is due is not put off again, so a failure always ends with an order.
  const watched = dueAt > nowMs ? { watched: issued } : {};
  if (dueAt > nowMs && suggestedAt !== undefined && suggestedAt !== dueAt)
    return { kind: 'write', object: { ...object, issued: { ...issued, renewAt: suggestedAt } } };
  const failure = currentFailure(object, acme);
  const orderAt = Math.max(dueAt, failure === undefined ? 0 : retryTime(failure, nowMs));
  if (orderAt <= nowMs) return { kind: 'order', wakeAt };
  const wait = { kind: 'wait', wakeAt: Math.min(wakeAt, orderAt), ...watched } as const;
  if (failure === undefined || !clusterSupports(view, 'certificateChoice')) return wait;
  const sighted = sighting === undefined ? failure : withSighting(failure, sighting, nowMs);
  return sighted === failure
    ? { ...wait, watchesName: true }
    : { kind: 'write', object: { ...object, failure: sighted } };
}

/** When the cluster's CA must issue. It replaces at once what it has issued for the future. */
function replacementTime(issued: IssuedCertificate | undefined, at: Moment): number {
  if (issued?.by === 'acme') return endOf(issued, at);
  return issued === undefined || issued.notBefore > at.nowMs ? 0 : issued.renewAt;
}

function withService(object: HostCertificate, [first]: readonly HostClaim[]): HostCertificate {
  return first?.serviceId === undefined ? object : { ...object, serviceId: first.serviceId };
}

function planUnused(stored: HostCertificate | undefined, nowMs: number): HostStep {
  if (stored === undefined || stored.orderedAt !== undefined) return { kind: 'wait', wakeAt: Infinity };
  const { issued, failure, choice } = stored;
  if (issued?.by !== 'acme' && (failure ?? choice?.kept) === undefined) return { kind: 'delete' };
  if (stored.unusedSince === undefined) return { kind: 'write', object: { ...stored, unusedSince: nowMs } };
  const wakeAt = stored.unusedSince + (choice?.kept === undefined ? UNUSED_KEPT_MS : UNUSED_COPY_KEPT_MS);
  if (wakeAt > nowMs) return { kind: 'wait', wakeAt };
  if (choice?.kept === undefined) return { kind: 'delete' };
  const { kept: _dropped, ...rest } = choice;
  return { kind: 'write', object: { ...stored, choice: rest } };
}

function planOwn(view: StateView, object: HostCertificate, claim: HostClaim, at: Moment): HostStep {
  const { certificate, host } = claim.route;
  const own = certificate?.kind === 'secret' ? ownCertificate(view, certificate, host) : undefined;
  const period = own?.ok === true ? own.value : undefined;
  const needsLastResort =
    period !== undefined && !isValid(period, at) && clusterSupports(view, 'certificateChoice');
  const replaceAt = needsLastResort ? replacementTime(object.issued, at) : Infinity;
  if (replaceAt <= at.nowMs) return { kind: 'issue', object };
  const warning = planWarning(object, period, [claim], at.nowMs);
  return warning.kind === 'wait' ? { kind: 'wait', wakeAt: Math.min(replaceAt, warning.wakeAt) } : warning;
}

function planWithoutAcme(object: HostCertificate, claims: readonly HostClaim[], at: Moment): HostStep {
  const { issued } = object;
  // Turning ACME off for a while must not cost the certificates that it has issued.
  const isUnwanted =
    issued?.by === 'acme' && claims.some(({ route }) => route.certificate?.kind === 'cluster');
  const wakeAt = replacementTime(issued, at);
  if (isUnwanted || wakeAt <= at.nowMs) return { kind: 'issue', object };
  const warning = planWarning(object, undefined, claims, at.nowMs);
  return warning.kind === 'wait' ? { kind: 'wait', wakeAt } : warning;
}

type Period = Pick<IssuedCertificate, 'notBefore' | 'notAfter'> & { readonly renewAt?: number };

/** 14 days before the end, but only once half of the time for a renewal has passed. */
function warningTime({ notBefore, notAfter, renewAt = (notBefore + 2 * notAfter) / 3 }: Period): number {
  return notAfter - Math.min(EXPIRY_WARNING_MS, (notAfter - renewAt) / 2);
}

/** Keeps `expiringAt` set while `watched` is near its end. */
function planWarning(
  object: HostCertificate,
  watched: Period | undefined,
  claims: readonly HostClaim[],
  nowMs: number,
): HostStep {
  const warnAt = watched === undefined ? Infinity : warningTime(watched);
  const expiringAt = warnAt <= nowMs ? watched?.notAfter : undefined;
  if (expiringAt === object.expiringAt) return { kind: 'wait', wakeAt: warnAt <= nowMs ? Infinity : warnAt };
  const { expiringAt: _changed, ...rest } = object;
  return {
    kind: 'write',
    object: expiringAt === undefined ? rest : withService({ ...rest, expiringAt }, claims),
  };
}
