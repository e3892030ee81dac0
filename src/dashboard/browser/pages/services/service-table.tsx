/** A table of services, worst first. */
import type { ComponentChildren, JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import type { ServiceSummary } from '../../../../model/summary/api.ts';
import { compareSeverities } from '../../../../model/summary/severity.ts';
import { Link } from '../../ui/links.tsx';
import { Age, Status } from '../../ui/status.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { isJob, shownSeverity, worstFirst } from '../../../../presentation/service-state.ts';

interface ServiceTableProps {
  readonly services: readonly ServiceSummary[];
  readonly tools?: ComponentChildren;
  readonly empty?: ComponentChildren;
}

function modeText({ mode }: ServiceSummary): string {
  return mode.replace('-', ' ');
}

function tasksText(service: ServiceSummary): string {
  const { running, desired, completed } = service;
  if (!isJob(service)) return `${running}/${desired}`;
  return running > 0 ? `${running} running` : completed > 0 ? `${completed} done` : '–';
}

const STACK: Column<ServiceSummary> = {
  title: 'Stack',
  value: ({ stack }) => stack,
  cell: ({ stack }) => stack !== '' && <Link kind="stack" name={stack} />,
  isMinor: true,
};

const COLUMNS: readonly Column<ServiceSummary>[] = [
  {
    title: 'Service',
    value: ({ name }) => name,
    cell: ({ id, name }) => <Link kind="service" id={id} name={name} />,
  },
  {
    title: 'State',
    value: ({ state }) => state,
    cell: (service) => (
      <Status severity={shownSeverity(service)}>
        <span class="nowrap">{service.state}</span>
      </Status>
    ),
  },
  {
    title: 'Tasks',
    value: ({ running }) => running,
    cell: (service) => <span class="nowrap">{tasksText(service)}</span>,
  },
  STACK,
  {
    title: 'Mode',
    value: modeText,
    cell: (service) => <span class="nowrap">{modeText(service)}</span>,
    isMinor: true,
  },
  {
    title: 'Image',
    value: ({ work }) => work,
    cell: ({ work }) => <code class="lines service-image">{work}</code>,
    isMinor: true,
  },
  {
    title: 'Ports',
    value: ({ ports }) => ports,
    cell: ({ ports }) => ports.split(', ').map((port) => <code class="service-port">{port}</code>),
    isMinor: true,
  },
  {
    title: 'Changed',
    value: ({ changedAt }) => changedAt,
    cell: ({ changedAt }) => <Age ms={changedAt} />,
    isMinor: true,
  },
];

function shownWorstFirst(a: ServiceSummary, b: ServiceSummary): number {
  return compareSeverities(shownSeverity(a), shownSeverity(b)) || worstFirst(a, b);
}

export function ServiceTable({ services, tools, empty }: ServiceTableProps): JSX.Element {
  const rows = useMemo(() => services.toSorted(shownWorstFirst), [services]);
  const isOneStack = rows.every(({ stack }) => stack === rows[0]?.stack);
  const columns = isOneStack ? COLUMNS.filter((column) => column !== STACK) : COLUMNS;
  return (
    <Table noun="services" rows={rows} columns={columns} keyOf={({ id }) => id} tools={tools} empty={empty} />
  );
}
