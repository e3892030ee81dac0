/** The table of routes, worst first. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import type { RouteView } from '../../../../model/routes/api.ts';
import { href, useNow } from '../../app/location.ts';
import { Command } from '../../ui/command.tsx';
import { Link } from '../../ui/links.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import { Badge, Status } from '../../ui/status.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { type Health, ISSUERS, routeHealth, worstHealthFirst } from '../../../../problems/route-health.ts';
import { type RouteSelection, useRouteErrors, useRoutes } from './use-routes.ts';

type Row = RouteView & Health;

export function HealthCell({ severity, state, why }: Health): JSX.Element {
  return (
    <>
      <Status severity={severity}>{state}</Status>
      {why !== '' && <div class="soft small route-why">{why}</div>}
    </>
  );
}

function protectionsOf({ allow, basicAuth, rateLimit }: RouteView): string[] {
  return [allow && 'allow list', basicAuth && 'password', rateLimit && 'rate limit'].filter(
    (one) => one !== undefined,
  );
}

const columns: readonly Column<Row>[] = [
  {
    title: 'Route',
    value: ({ url }) => url,
    cell: ({ key, url }) => (
      <a class="name route-url" href={href(['route', key])}>
        {url}
      </a>
    ),
  },
  {
    title: 'State',
    value: ({ state }) => state,
    cell: (row) => <HealthCell severity={row.severity} state={row.state} why={row.why} />,
  },
  {
    title: 'Service',
    isMinor: true,
    value: ({ service }) => service,
    cell: ({ service, serviceId }) => <Link kind="service" id={serviceId} name={service} />,
  },
  { title: 'Port', isMinor: true, isNumeric: true, value: ({ targetPort }) => targetPort || '' },
  { title: 'Ready', isMinor: true, isNumeric: true, value: ({ tasks }) => `${tasks.ready}/${tasks.desired}` },
  { title: 'Certificate', isMinor: true, value: ({ tls }) => (tls === undefined ? '' : ISSUERS[tls.source]) },
  {
    title: 'Protection',
    isMinor: true,
    value: (route) => protectionsOf(route).join(' '),
    cell: (route) => (
      <span class="row">
        {protectionsOf(route).map((protection) => (
          <Badge>{protection}</Badge>
        ))}
      </span>
    ),
  },
];

/** Put it in a flush card. */
export function RouteTable(selection: RouteSelection): JSX.Element {
  const query = useRoutes(selection);
  const errorsOf = useRouteErrors(selection);
  const nowMs = useNow(60_000);
  const rows = useMemo(
    () =>
      (query.data ?? [])
        .map((route) => ({ ...route, ...routeHealth(route, nowMs, errorsOf(route)) }))
        .sort(worstHealthFirst),
    [query.data, errorsOf, Math.floor(nowMs / 60_000)],
  );
  const empty = (
    <Empty title="No routes">
      A route gives a service a host name, with HTTPS.
      <Command args={['service', 'update', '--route-add', 'shop.example.com=80', 'SERVICE']} />
    </Empty>
  );
  return (
    <Loaded query={query}>
      {() => (
        <Table
          noun="routes"
          rows={rows}
          columns={columns}
          keyOf={(row) => `${row.key} ${row.serviceId}`}
          empty={empty}
        />
      )}
    </Loaded>
  );
}
