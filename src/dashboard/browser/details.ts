/** The pages of one service and of one node. */
import { type ComponentChildren, h, type JSX, type TargetedEvent } from 'preact';
import type { ActionOffer, Fact, NodePage, NodeVerdict, ServicePage, Severity } from '../views.ts';
import { findingList, linkTo, mark, section, table, taskTable } from './parts.ts';

/** One log line and the task it came from. */
export interface LogLine {
  readonly id: number;
  readonly from: string;
  /** Wall-clock milliseconds. */
  readonly atMs: number;
  readonly isError: boolean;
  readonly text: string;
}

function head(
  kind: string,
  row: { readonly name: string; readonly severity: Severity; readonly state: string },
): JSX.Element[] {
  return [
    h('p', { class: 'crumb' }, h('a', { href: '#/' }, 'Cluster'), ` / ${kind}`),
    h('h1', { tabIndex: -1 }, row.name, h('span', { class: 'state' }, mark(row.severity), row.state)),
  ];
}

function actionBar(offers: readonly ActionOffer[], act: (offer: ActionOffer) => void): JSX.Element {
  return h(
    'p',
    { class: 'actions' },
    offers.map((offer) => h('button', { key: offer.kind, onClick: () => act(offer) }, `${offer.label}…`)),
  );
}

function factList(facts: readonly Fact[]): JSX.Element {
  return h(
    'dl',
    null,
    facts.map(([label, value]) => h('div', { key: label }, h('dt', null, label), h('dd', null, value))),
  );
}

function foldable(title: string, children: ComponentChildren): JSX.Element {
  return h('details', null, h('summary', null, title), children);
}

interface ServiceProps {
  readonly page: ServicePage;
  readonly log: readonly LogLine[];
  readonly act: (offer: ActionOffer) => void;
}

export function servicePage({ page, log, act }: ServiceProps): JSX.Element {
  const { row, findings, tasks, past, verdicts, facts, environment, actions } = page;
  const short: Fact[] = [
    ['Tasks', row.tasks],
    ['Runs', row.work],
    ['Ports', row.ports],
    ['Changed', `${row.changed} ago`],
    ['Scales', row.scaling],
    ['Schedule', row.schedule],
  ];
  return h(
    'main',
    null,
    head('service', row),
    factList(short.filter(([, value]) => value !== '')),
    actionBar(actions, act),
    findingList(findings, true),
    section(
      'Tasks',
      tasks.length === 0 ? h('p', null, 'It has no tasks now.') : taskTable('Tasks', tasks, false),
    ),
    section('Output', logView(log)),
    section('More', [
      foldable('Where the next task could run', verdictTable(verdicts)),
      past.length === 0 ? null : foldable('Tasks that ended', taskTable('Tasks that ended', past, false)),
      foldable('Settings', factList(facts)),
      environment.length === 0 ? null : foldable('Environment', h('pre', null, environment.join('\n'))),
    ]),
  );
}

function verdictTable(verdicts: readonly NodeVerdict[]): JSX.Element {
  return table<NodeVerdict>(
    'Where the next task could run',
    [
      { title: 'Order', cell: ({ rank }) => rank ?? 'no' },
      { title: 'Node', cell: ({ node }) => linkTo(node) },
      { title: 'Tasks of the service', cell: ({ tasks }) => tasks },
      { title: 'Verdict', cell: ({ verdict }) => verdict },
    ],
    verdicts,
  );
}

/** Scrolls to new lines unless the user has scrolled up. */
function logView(log: readonly LogLine[]): JSX.Element {
  if (log.length === 0) return h('p', null, 'Nothing was printed yet.');
  const follow = (element: HTMLElement | null): void => {
    if (element !== null && element.dataset['held'] !== 'true') element.scrollTop = element.scrollHeight;
  };
  return h(
    'div',
    {
      class: 'log',
      role: 'log',
      'aria-live': 'off',
      'aria-label': 'Output of the tasks',
      tabIndex: 0,
      ref: follow,
      onScroll: ({ currentTarget: view }: TargetedEvent<HTMLElement>) => {
        view.dataset['held'] = String(view.scrollHeight - view.scrollTop - view.clientHeight > 40);
      },
    },
    log.map(({ id, from, atMs, isError, text }) =>
      h(
        'div',
        { key: id, class: isError ? 'error' : '' },
        h('time', null, new Date(atMs).toLocaleTimeString([], { hourCycle: 'h23' })),
        h('span', { class: 'from' }, from),
        h('span', { class: 'text' }, text),
      ),
    ),
  );
}

interface NodeProps {
  readonly page: NodePage;
  readonly act: (offer: ActionOffer) => void;
}

export function nodePage({ page, act }: NodeProps): JSX.Element {
  const { row, findings, tasks, facts, actions } = page;
  return h(
    'main',
    null,
    head('node', row),
    actionBar(actions, act),
    findingList(findings, true),
    section(
      'Tasks',
      tasks.length === 0 ? h('p', null, 'No task runs here.') : taskTable('Tasks', tasks, true),
    ),
    section('Settings', factList(facts)),
  );
}
