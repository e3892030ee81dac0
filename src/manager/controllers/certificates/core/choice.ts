/**
 * Chooses the best valid certificate for a host (ADR 183). The order is:
 * 1. The own certificate that the routes name.
 * 2. What ACME has issued for the host. But a certificate that the public trusts is not given up for one that it does not.
 * 3. An earlier certificate of the host, or one of another host that covers it.
 * 4. The cluster's CA.
 *
 * Invariant: every stack on the host may use the certificate that is kept.
 */
import { compact } from '../../../../base/compact.ts';
import type {
  CertificateChoice,
  HostCertificate,
  IssuedCertificate,
  KeptCertificate,
} from '../../../../model/routes/certificate.ts';
import { ownCertificate } from '../../../state/certificates/own.ts';
import { acmeConfigOf, certificateIdOf } from '../../../state/certificates/sources.ts';
import type { StateView } from '../../../state/view.ts';
import type { HostClaim } from './claims.ts';
import { keptFrom, type Offer } from './offers.ts';

/** Each host has a copy of its own, and a secret may be far larger than any real chain. */
export const KEPT_CHAIN_LENGTH_MAX = 16_384;

export interface ChoiceFacts {
  readonly claims: readonly HostClaim[];
  /** The certificates of other hosts that cover this one. */
  readonly offers: readonly Offer[];
  /** Whether the chain leads to a root that the system trusts. It is slow the first time. */
  readonly isTrusted: (chainPem: string) => boolean;
}

/** A clock that has jumped ahead makes `steadyMs` the earlier one. */
export interface Moment {
  readonly nowMs: number;
  readonly steadyMs: number;
}

type Period = Pick<IssuedCertificate, 'notBefore' | 'notAfter'>;

/** A clock that jumped ahead must not replace a certificate that browsers still accept. */
export function endOf({ notAfter }: Period, { nowMs, steadyMs }: Moment): number {
  return notAfter + Math.max(0, nowMs - steadyMs);
}

export function isValid(period: Period, at: Moment): boolean {
  return period.notBefore <= at.nowMs && at.nowMs < endOf(period, at);
}

/** The own certificates that the routes name, by id. There are several only while the routes disagree. */
function ownOffers(view: StateView, claims: readonly HostClaim[]): Map<string, Offer> {
  const offers = new Map<string, Offer>();
  for (const { stack, route } of claims) {
    const own = route.certificate?.kind === 'secret' && ownCertificate(view, route.certificate, route.host);
    if (own === false || !own.ok) continue;
    const { record, notBefore, notAfter } = own.value;
    const id = certificateIdOf(route) ?? '';
    const stacks = [...(offers.get(id)?.stacks ?? []), stack];
    offers.set(id, {
      certificate: { by: 'secret', ...record, notBefore, notAfter },
      stacks,
      isCurrent: true,
    });
  }
  return offers;
}

function covers(allowed: readonly string[] | undefined, stacks: readonly string[]): boolean {
  return allowed !== undefined && stacks.every((stack) => allowed.includes(stack));
}

function bestOf(offers: readonly Offer[], isTrusted: ChoiceFacts['isTrusted']): KeptCertificate | undefined {
  const sorted = offers
    .toSorted(
      (a, b) =>
        Number(b.isCurrent) - Number(a.isCurrent) ||
        b.certificate.notAfter - a.certificate.notAfter ||
        (a.certificate.chainPem < b.certificate.chainPem ? -1 : 1),
    )
    .map(({ certificate }) => certificate);
  const isContested = sorted.some(({ chainPem }) => chainPem !== sorted[0]?.chainPem);
  return (isContested ? sorted.find(({ chainPem }) => isTrusted(chainPem)) : undefined) ?? sorted[0];
}

/** What the host had before this write, and loses unless it is kept. */
function earlierOffers(stored: HostCertificate | undefined, next: HostCertificate): Offer[] {
  if (stored?.choice === undefined) return [];
  const { issued, choice } = stored;
  const isReplaced = issued?.by === 'acme' && issued.directory !== next.issued?.directory;
  const certificates = [choice.kept ?? [], isReplaced ? keptFrom(issued) : []].flat();
  return certificates.map((certificate) => ({ certificate, stacks: choice.stacks, isCurrent: false }));
}

/**
 * Admission guards a certificate that DNS-01 has proved only against routes that would be served with it at once.
 * A route with an own certificate must not get it later, when that expires.
 */
function withoutForeignProof(
  object: HostCertificate,
  claims: readonly HostClaim[],
  stacks: readonly string[],
): HostCertificate {
  const { issued, ...rest } = object;
  const isForeign =
    issued?.challenge === 'dns' &&
    !covers(object.choice?.stacks, stacks) &&
    claims.every(({ route }) => route.certificate?.kind === 'secret');
  return isForeign ? rest : object;
}

/** `next` with its choice, and the time at which that may change by itself. The host must have a route. */
export function choose(
  view: StateView,
  next: HostCertificate,
  { claims, offers, isTrusted }: ChoiceFacts,
  at: Moment,
): { readonly object: HostCertificate; readonly wakeAt: number } {
  const stacks = [...new Set(claims.map(({ stack }) => stack))].sort();
  const { choice: former, ...object } = withoutForeignProof(next, claims, stacks);
  if (claims.some(({ route }) => route.certificate?.kind === 'cluster')) return { object, wakeAt: Infinity };

  const isUsable = ({ certificate, stacks: allowed }: Offer): boolean =>
    covers(allowed, stacks) &&
    isValid(certificate, at) &&
    certificate.chainPem.length <= KEPT_CHAIN_LENGTH_MAX;
  const own = ownOffers(view, claims);
  const acme =
    object.issued?.by === 'acme' && at.nowMs < endOf(object.issued, at) ? object.issued : undefined;
  const earlier = earlierOffers(view.get('certificate', object.id), object);
  const standIn = (): KeptCertificate | undefined => {
    // A host that is served by the CA that the cluster uses, even a private one, does not look for better.
    if (acme !== undefined && acme.directory === acmeConfigOf(view)?.directory && earlier.length === 0)
      return;
    const best = bestOf([...earlier, ...offers].filter(isUsable), isTrusted);
    if (best === undefined || acme === undefined) return best;
    return !isTrusted(acme.chainPem) && isTrusted(best.chainPem) ? best : undefined;
  };
  const kept = own.values().find(isUsable)?.certificate ?? standIn();

  const validity = Array.from(own, ([id, { certificate }]) => [id, isValid(certificate, at)] as const);
  // A stack that joins the host ends the use of a stand-in, and the stack that had it must learn of that.
  const hadBetter =
    (kept ?? acme) !== undefined ||
    (former?.hadBetter === true && stacks.some((stack) => former.stacks.includes(stack)));
  const choice: CertificateChoice = {
    stacks,
    ...compact({ kept, own: own.size === 0 ? undefined : Object.fromEntries(validity) }),
    ...(hadBetter && { hadBetter }),
  };
  const periods = [kept ?? [], acme ?? [], Array.from(own.values(), ({ certificate }) => certificate)].flat();
  const times = periods.flatMap((period) => [period.notBefore, endOf(period, at)]);
  return { object: { ...object, choice }, wakeAt: Math.min(...times.filter((time) => time > at.nowMs)) };
}
