/** The certificates of routes, and the root of the cluster's CA. */
import { Download } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { useOnce } from '../../api/actions.ts';
import { call } from '../../api/client.ts';
import { useQuery } from '../../api/query.ts';
import { href, useNow } from '../../app/location.ts';
import { Command } from '../../ui/command.tsx';
import { ActionButton, ActionDialog } from '../../ui/dialog.tsx';
import { download } from '../../ui/download.ts';
import { Card, Page } from '../../ui/layout.tsx';
import { Empty, Loaded, Notice } from '../../ui/states.tsx';
import { Age } from '../../ui/status.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { toast } from '../../ui/toast.tsx';
import {
  certificatesOf,
  expiryOf,
  type HostCertificate,
  ISSUERS,
} from '../../../../problems/route-health.ts';
import { HealthCell } from './route-table.tsx';
import { useRoutes } from './use-routes.ts';

type RetryProps = Pick<HostCertificate, 'host' | 'tls'>;

function RetryDialog({ host, tls, onClose }: RetryProps & { readonly onClose: () => void }): JSX.Element {
  const once = useOnce();
  const apply = async (): Promise<void> => {
    await call('certificate.retry', { host, once });
    toast('The order is queued');
  };
  return (
    <ActionDialog
      title={`Order the certificate of ${host} again`}
      command={['route', 'retry', host]}
      confirm="Retry now"
      apply={apply}
      onClose={onClose}
    >
      <Notice severity="troubled" title="The last order failed">
        {tls.error}
      </Notice>
      <p>
        Fix the cause first: a CA limits failed validations. Let's Encrypt allows five for a host in an hour.
      </p>
    </ActionDialog>
  );
}

/** Present while an ACME order waits to be repeated. */
export function RetryButton({ host, tls }: RetryProps): JSX.Element | null {
  if (tls.retryAt === undefined) return null;
  return (
    <ActionButton label="Retry" needs="certificate.retry">
      {(close) => <RetryDialog host={host} tls={tls} onClose={close} />}
    </ActionButton>
  );
}

const columns: readonly Column<HostCertificate>[] = [
  {
    title: 'Host',
    value: ({ host }) => host,
    cell: ({ host, routes }) => (
      <a class="name route-url" href={href(['route', routes[0]?.key ?? host])}>
        {host}
      </a>
    ),
  },
  {
    title: 'State',
    value: ({ state }) => state,
    cell: ({ severity, state, why, host, tls }) => (
      <>
        <HealthCell severity={severity} state={state} why={why} />
        {tls.retryAt !== undefined && (
          <div class="row route-why">
            <span class="soft small">
              Next attempt <Age ms={tls.retryAt} />
            </span>
            <RetryButton host={host} tls={tls} />
          </div>
        )}
      </>
    ),
  },
  { title: 'Issuer', isMinor: true, value: ({ tls }) => ISSUERS[tls.source] },
  {
    title: 'Expires',
    value: ({ tls }) => expiryOf(tls) ?? 0,
    cell({ tls }) {
      const expiresAt = expiryOf(tls);
      return expiresAt !== undefined && <Age ms={expiresAt} />;
    },
  },
  { title: 'Routes', isMinor: true, isNumeric: true, value: ({ routes }) => routes.length },
];

function RootCard(): JSX.Element {
  const root = useQuery('certificate.root', {});
  return (
    <Card title="The cluster's CA">
      <Loaded query={root}>
        {({ certificatePem }) => (
          <div class="stack">
            <p>
              Clients must trust this root to accept the certificates that the cluster issues. It is not
              limited to certain names: a client that trusts it accepts the cluster as any site that has a
              route.
            </p>
            <div class="row">
              <button type="button" class="button" onClick={() => download('routes-ca.crt', certificatePem)}>
                <Download aria-hidden="true" />
                Download routes-ca.crt
              </button>
              <Command args={['route', 'ca']} />
            </div>
          </div>
        )}
      </Loaded>
    </Card>
  );
}

export function CertificatesPage(): JSX.Element {
  const [query, nowMs] = [useRoutes({}), useNow(60_000)];
  const rows = useMemo(
    () => certificatesOf(query.data ?? [], nowMs),
    [query.data, Math.floor(nowMs / 60_000)],
  );
  const empty = (
    <Empty title="No certificates">
      Every <a href={href(['routes'])}>route</a> with HTTPS gets one for its host.
    </Empty>
  );
  return (
    <Page title="Certificates" subtitle="One for each host that is served over HTTPS">
      <Card flush>
        <Loaded query={query}>
          {() => (
            <Table
              noun="certificates"
              rows={rows}
              columns={columns}
              keyOf={({ host }) => host}
              empty={empty}
            />
          )}
        </Loaded>
      </Card>
      {rows.some(({ tls }) => tls.issuedBy === 'cluster') && <RootCard />}
    </Page>
  );
}
