/**
 * The browser entry point: routes by URL fragment, polls the page's data while it is visible, and renders it.
 * Rendering depends only on one state object. Text from the cluster is only ever inserted as text nodes.
 */
import { h, type JSX, render } from 'preact';
import type { ActionOffer, NodePage, Overview, ServicePage } from '../views.ts';
import { open, type Confirmation, confirmationDialog } from './confirm.ts';
import { type LogLine, nodePage, servicePage } from './details.ts';
import { type Choice, overviewPage, verdict } from './overview.ts';
import { readLog, readPage, takeToken } from './api.ts';

const POLL_MS = 2_000;
/** Limit on the log lines that are kept. */
const LINES = 1_000;

type Route =
  | { readonly kind: 'overview'; readonly stack: string | null }
  | { readonly kind: 'service' | 'node'; readonly id: string };

interface Shown {
  readonly route: Route;
  /** Null until it is loaded. */
  readonly page: Overview | ServicePage | NodePage | null;
  readonly seen: string;
  /** The last polling error; the page may then be stale. */
  readonly problem: string;
  readonly choice: Choice;
  readonly log: readonly LogLine[];
  readonly dialog: Confirmation | null;
}

let shown: Shown = fresh(routeOf(location.hash));
/** Aborts the current page's requests on navigation. */
let navigation = new AbortController();
let isDrawing = false;
/** Set on navigation: the next render focuses the heading, for screen readers. */
let hasMoved = false;

function routeOf(hash: string): Route {
  const [, kind, id = ''] = /^#\/(service|node|stack)\/(.+)$/.exec(hash) ?? [];
  if (kind === 'service' || kind === 'node') return { kind, id };
  return { kind: 'overview', stack: kind === 'stack' ? nameIn(id) : null };
}

/** Decodes a URL component; returns it unchanged if it is malformed. */
function nameIn(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function fresh(route: Route): Shown {
  return {
    route,
    page: null,
    seen: '',
    problem: '',
    choice: { filter: '', all: false },
    log: [],
    dialog: null,
  };
}

function show(change: Partial<Shown>): void {
  shown = { ...shown, ...change };
  if (isDrawing) return;
  isDrawing = true;
  requestAnimationFrame(() => {
    isDrawing = false;
    render(view(shown), document.body);
    if (hasMoved && shown.page !== null) {
      hasMoved = false;
      document.querySelector('h1')?.focus({ preventScroll: true });
    }
  });
}

function view({ route: place, page, problem, choice, log, dialog: question }: Shown): JSX.Element {
  return h(
    'div',
    { class: problem === '' ? 'frame' : 'frame old' },
    h('header', null, h('a', { href: '#/', class: 'brand' }, 'swarmd')),
    problem === '' ? null : h('p', { class: 'problem', role: 'alert' }, problem),
    page === null ? h('main', { 'aria-busy': problem === '' }) : content(place, page, choice, log),
    question === null ? null : confirmationDialog(question, dialogSetter()),
  );
}

function content(
  route: Route,
  page: NonNullable<Shown['page']>,
  choice: Choice,
  log: Shown['log'],
): JSX.Element {
  const act = (offer: ActionOffer): void =>
    open(offer, (page as ServicePage | NodePage).row.id, dialogSetter());
  switch (route.kind) {
    case 'overview': {
      const { stack } = route;
      return overviewPage({
        page: page as Overview,
        stack,
        choice,
        choose: (next) => show({ choice: next }),
      });
    }
    case 'service':
      return servicePage({ page: page as ServicePage, log, act });
    case 'node':
      return nodePage({ page: page as NodePage, act });
  }
}

/** Returns the dialog's update function, valid until navigation. Closing the dialog refreshes the page. */
function dialogSetter(): (dialog: Confirmation | null) => void {
  const { signal } = navigation;
  return (dialog) => {
    if (signal.aborted) return;
    show({ dialog });
    if (dialog === null) void refresh(signal);
  };
}

function titleOf({ route: place, page }: Shown): string {
  if (page === null) return 'swarmd';
  if (place.kind !== 'overview') return `${(page as ServicePage | NodePage).row.name} – swarmd`;
  return place.stack === null
    ? `${verdict((page as Overview).findings)} – swarmd`
    : `${place.stack} – swarmd`;
}

/** Polls the page while it is visible. */
async function follow({ signal }: AbortController): Promise<void> {
  while (!signal.aborted) {
    if (!document.hidden) await refresh(signal);
    await pause(signal);
  }
}

async function refresh(signal: AbortSignal): Promise<void> {
  const { route: place, seen } = shown;
  try {
    const path = place.kind === 'overview' ? 'overview' : `${place.kind}/${place.id}`;
    const response = await readPage<NonNullable<Shown['page']>>(path, seen, signal);
    if (signal.aborted) return;
    if (response !== null) show({ page: response.page, seen: response.seen, problem: '' });
    else if (shown.problem !== '') show({ problem: '' });
    document.title = titleOf(shown);
  } catch (error) {
    if (!signal.aborted) show({ problem: (error as Error).message });
  }
}

/** Waits for the next poll, or until the page's visibility changes. */
function pause(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) {
      resolve();
      return;
    }
    const done = (): void => {
      clearTimeout(timer);
      document.removeEventListener('visibilitychange', done);
      signal.removeEventListener('abort', done);
      resolve();
    };
    const timer = setTimeout(done, POLL_MS);
    document.addEventListener('visibilitychange', done);
    signal.addEventListener('abort', done);
  });
}

/** Follows a service's logs while the page is visible, restarting from the tail each time it becomes visible. */
async function followLog(service: string, { signal }: AbortController): Promise<void> {
  while (!signal.aborted) {
    const hidden = new AbortController();
    const onChange = (): void => hidden.abort();
    document.addEventListener('visibilitychange', onChange);
    const either = AbortSignal.any([signal, hidden.signal]);
    const isWhole = document.hidden || (await showLog(service, either));
    await (isWhole ? aborted(either) : pause(either));
    document.removeEventListener('visibilitychange', onChange);
  }
}

function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });
}

/** Shows the log stream. Returns true if it ended without an error. */
async function showLog(service: string, signal: AbortSignal): Promise<boolean> {
  let log: readonly LogLine[] = [];
  let count = 0;
  try {
    for await (const { from, lines } of readLog(service, signal)) {
      const added = lines.map(({ atMs, isError, text }): LogLine => {
        return { id: count++, from, atMs: atMs || Date.now(), isError, text };
      });
      // Each task starts with its own tail, so lines arrive out of order.
      log = [...log, ...added].toSorted((a, b) => a.atMs - b.atMs).slice(-LINES);
      show({ log });
    }
    return true;
  } catch {
    // Polling the page reports the error.
    return false;
  }
}

function go(): void {
  navigation.abort();
  navigation = new AbortController();
  const route = routeOf(location.hash);
  // The overview and the stack pages share one response.
  const isSame = route.kind === 'overview' && shown.route.kind === 'overview';
  show({ ...fresh(route), ...(isSame ? { page: shown.page, seen: shown.seen } : {}) });
  scrollTo(0, 0);
  void follow(navigation);
  if (route.kind === 'service') void followLog(route.id, navigation);
}

takeToken();
addEventListener('hashchange', () => {
  // Opening a URL with a new token in an existing tab does not reload the page.
  takeToken();
  hasMoved = true;
  go();
});
go();
