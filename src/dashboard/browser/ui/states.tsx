/** What a page shows instead of its content, or above it: loading, empty, failed. */
import { CircleAlert, CircleCheck, Info, TriangleAlert } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import type { ErrorCode, SwarmdError } from '../../../base/errors.ts';
import type { Severity } from '../../../model/summary/api.ts';
import { isTooOld } from '../../../model/unsupported.ts';
import type { Query } from '../api/query.ts';
import { useAt } from '../app/location.ts';

const ICONS = { broken: CircleAlert, troubled: TriangleAlert, notice: Info, fine: CircleCheck } as const;

export function SeverityIcon({ severity }: { readonly severity: Severity }): JSX.Element {
  const Icon = ICONS[severity];
  return <Icon aria-hidden="true" />;
}

interface TitledProps {
  readonly title: string;
  readonly children?: ComponentChildren;
}

export function Notice({
  severity,
  title,
  children,
}: TitledProps & { readonly severity: Severity }): JSX.Element {
  return (
    <div class={`notice-box is-${severity}`} role={severity === 'broken' ? 'alert' : 'status'}>
      <SeverityIcon severity={severity} />
      <div>
        <strong>{title}</strong>
        {children !== undefined && <div>{children}</div>}
      </div>
    </div>
  );
}

const FAILURE_TITLES: Readonly<Partial<Record<ErrorCode, string>>> = {
  NOT_FOUND: 'Not found',
  PERMISSION_DENIED: 'Your role does not allow this',
  UNAUTHENTICATED: 'You are signed out',
  NO_LEADER: 'The cluster has no leader',
  UNAVAILABLE: 'Not reachable',
  OUTCOME_UNKNOWN: 'It is not known whether the change was applied',
  CONFLICT: 'Someone else changed it',
  INVALID_ARGUMENT: 'Invalid input',
};

export function Failure({ error }: { readonly error: SwarmdError }): JSX.Element {
  if (Object.hasOwn(error.details, 'beginsAtMs'))
    return <Empty title="This moment is not recorded">Choose another one, or go back to now.</Empty>;
  if (isTooOld(error))
    return (
      <Notice severity="notice" title="The daemon is too old for this">
        It works once all managers have been upgraded.
      </Notice>
    );
  return (
    <Notice severity="broken" title={FAILURE_TITLES[error.code] ?? 'The request failed'}>
      <span class="lines">{error.message}</span>
    </Notice>
  );
}

export function Loading(): JSX.Element {
  return (
    <div class="loading" role="status" aria-label="Loading">
      <span />
      <span />
      <span />
    </div>
  );
}

/** Says that there is nothing, and how to get something. */
export function Empty({ title, children }: TitledProps): JSX.Element {
  return (
    <div class="empty">
      <strong>{title}</strong>
      {children !== undefined && <div class="soft">{children}</div>}
    </div>
  );
}

/** In place of the page of an object that does not exist. `children` replace the usual explanation. */
export function NotFound({
  kind,
  children,
}: {
  readonly kind: string;
  readonly children?: ComponentChildren;
}): JSX.Element {
  return (
    <div class="card">
      {useAt().at === undefined ? (
        <Empty title={`There is no such ${kind}`}>
          {children ?? 'It was removed, or is outside your stacks.'}
        </Empty>
      ) : (
        <Empty title={`This ${kind} did not exist at that moment`}>
          Choose another moment, or go back to now.
        </Empty>
      )}
    </div>
  );
}

/** Failures that the app reports once for the whole page. */
const CONNECTION_CODES: readonly ErrorCode[] = ['UNAVAILABLE', 'NO_LEADER', 'UNAUTHENTICATED'];

/** Renders the data of a query, or that it is loading or has failed. `children` may not call hooks. */
export function Loaded<T>({
  query: { data, error },
  children,
}: {
  readonly query: Query<T>;
  readonly children: (data: T) => ComponentChildren;
}): JSX.Element {
  if (data === undefined) return error === null ? <Loading /> : <Failure error={error} />;
  return (
    <>
      {error !== null && !CONNECTION_CODES.includes(error.code) && <Failure error={error} />}
      {children(data)}
    </>
  );
}
