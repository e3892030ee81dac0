/** The overview page: overall health, findings, nodes, stacks and services. */
import { type ComponentChildren, h, type JSX } from 'preact';
import type { NodeRow, Overview, ServiceRow } from '../views.ts';
import { findingList, linkTo, mark, section, table } from './parts.ts';

/** Service rows shown until the user expands the list. */
const ROWS = 100;

/** The user's filter for the service list. */
export interface Choice {
  /** Words that a service's row must contain. */
  readonly filter: string;
  readonly all: boolean;
}

interface OverviewProps {
  readonly page: Overview;
  /** Only this stack's services. */
  readonly stack: string | null;
  readonly choice: Choice;
  readonly choose: (choice: Choice) => void;
}

export function overviewPage({ page, stack, choice, choose }: OverviewProps): JSX.Element {
  const services = page.services.filter((service) => stack === null || service.stack === stack);
  const mine = new Set(services.map((service) => service.id));
  const findings = page.findings.filter(
    ({ subjects }) => stack === null || subjects.some((subject) => mine.has(subject.id)),
  );
  return h(
    'main',
    null,
    stack === null ? null : h('p', { class: 'crumb' }, h('a', { href: '#/' }, 'Cluster'), ' / stack'),
    stack === null
      ? h('h1', { tabIndex: -1, 'aria-live': 'polite' }, verdict(findings))
      : h('h1', { tabIndex: -1 }, stack),
    stack === null ? h('p', { class: 'size' }, page.size) : null,
    findingList(findings),
    stack === null ? section('Nodes', nodeTable(page.nodes)) : null,
    stack === null && page.stacks.length > 0 ? section('Stacks', stackList(page)) : null,
    serviceSection(services, choice, choose),
  );
}

/** The headline that summarizes the findings. */
export function verdict(findings: Overview['findings']): string {
  const count = (severity: string): number =>
    findings.filter((finding) => finding.severity === severity).length;
  const [broken, troubled] = [count('broken'), count('troubled')];
  if (broken + troubled === 0) return 'Everything is all right';
  const things = (number: number, one: string, many: string): string[] =>
    number === 0 ? [] : [number === 1 ? `1 ${one}` : `${number} ${many}`];
  return [
    ...things(broken, 'thing is broken', 'things are broken'),
    ...(broken > 0
      ? things(troubled, 'needs attention', 'need attention')
      : things(troubled, 'thing needs attention', 'things need attention')),
  ].join(', ');
}

function stackList({ stacks }: Overview): JSX.Element {
  return h(
    'ul',
    { class: 'stacks' },
    stacks.map(({ name, severity, services }) =>
      h(
        'li',
        { key: name },
        h(
          'a',
          { href: `#/stack/${encodeURIComponent(name)}` },
          mark(severity),
          name,
          h('small', null, ` ${services}`),
        ),
      ),
    ),
  );
}

function share(name: string, value: number): JSX.Element {
  const percent = `${Math.round(value * 100)} %`;
  return h(
    'span',
    { class: 'share' },
    `${name} ${percent}`,
    h('span', { class: 'bar' }, h('span', { style: { width: `${Math.min(100, value * 100)}%` } })),
  );
}

function nodeTable(nodes: readonly NodeRow[]): JSX.Element {
  return table<NodeRow>(
    'Nodes',
    [
      { title: 'Name', cell: (node) => [mark(node.severity), linkTo({ kind: 'node', ...node })] },
      { title: 'State', kind: 'tight', cell: (node) => node.state },
      { title: 'Role', cell: (node) => node.role },
      { title: 'Tasks', cell: (node) => [node.tasks, h('span', { class: 'narrow' }, ' tasks')] },
      { title: 'Reserved', cell: (node) => [share('CPU', node.cpu), share('memory', node.memory)] },
      { title: 'Size', kind: 'tight low', cell: (node) => node.size },
    ],
    nodes,
  );
}

function serviceSection(
  services: readonly ServiceRow[],
  choice: Choice,
  choose: (choice: Choice) => void,
): JSX.Element {
  const words = choice.filter.toLowerCase().split(/\s+/);
  const matching = services.filter((service) => {
    const text = `${service.name} ${service.state} ${service.work} ${service.ports}`.toLowerCase();
    return words.every((word) => text.includes(word));
  });
  const filter = h('input', {
    type: 'search',
    placeholder: 'Filter by name, state, image',
    'aria-label': 'Filter services',
    value: choice.filter,
    onInput: (event) => choose({ ...choice, filter: event.currentTarget.value }),
  });
  const shown = choice.all ? matching : matching.slice(0, ROWS);
  const rest =
    shown.length === matching.length
      ? null
      : h('button', { onClick: () => choose({ ...choice, all: true }) }, `Show all ${matching.length}`);
  const body: ComponentChildren =
    services.length === 0
      ? h(
          'p',
          null,
          'No service yet. ',
          h('code', null, 'swarmd service create --help'),
          ' shows how to create one.',
        )
      : matching.length === 0
        ? h('p', null, 'No service matches.')
        : [serviceTable(shown), rest];
  return section('Services', body, services.length > 5 ? filter : null);
}

function serviceTable(services: readonly ServiceRow[]): JSX.Element {
  const has = (field: 'ports' | 'schedule'): boolean => services.some((service) => service[field] !== '');
  return table<ServiceRow>(
    'Services',
    [
      { title: 'Name', cell: (service) => [mark(service.severity), linkTo({ kind: 'service', ...service })] },
      { title: 'State', kind: 'tight', cell: (service) => service.state },
      { title: 'Tasks', cell: (service) => service.tasks },
      { title: 'Runs', cell: (service) => h('code', null, service.work) },
      ...(has('ports')
        ? [{ title: 'Ports', kind: 'tight', cell: (service: ServiceRow) => service.ports } as const]
        : []),
      { title: 'Changed', kind: 'tight low', cell: (service) => `${service.changed} ago` },
      ...(has('schedule') ? [{ title: 'Schedule', cell: (service: ServiceRow) => service.schedule }] : []),
    ],
    services,
  );
}
