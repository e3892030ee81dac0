/** The frame around every page. */
import { Menu } from 'lucide-preact';
import type { JSX } from 'preact';
import { useEffect, useErrorBoundary, useState } from 'preact/hooks';
import { toSwarmdError } from '../../../base/errors.ts';
import { denialOf } from '../../../model/access/permissions.ts';
import { AccountMenu } from '../account/menu.tsx';
import { EndedSession } from '../account/sign-in.tsx';
import { live, useRead } from '../api/query.ts';
import { session } from '../api/session.ts';
import { useStore } from '../api/store.ts';
import { SearchButton } from '../search/button.tsx';
import { Page } from '../ui/layout.tsx';
import { Empty, Failure, Loaded, Notice } from '../ui/states.tsx';
import { Toasts } from '../ui/toast.tsx';
import { useClusterSource } from './cluster.ts';
import { href, place, useAt } from './location.ts';
import { type PageEntry, pages } from './pages.ts';
import { Sidebar } from './sidebar.tsx';
import { ThemeButton } from './theme.tsx';
import { TimeMachine, TimeMachineButton } from './time-machine.tsx';

export function App(): JSX.Element {
  useClusterSource();
  const current = useStore(place);
  const [isMenuOpen, setMenuOpen] = useState(false);
  const [first = '', id = ''] = current.segments;
  useEffect(() => setMenuOpen(false), [current]);
  useEffect(() => scrollTo(0, 0), [first, id]);
  const entry = Object.hasOwn(pages, first) ? pages[first] : undefined;
  return (
    <div class={isMenuOpen ? 'app menu-open' : 'app'}>
      <header class="topbar">
        <button
          type="button"
          class="icon-button menu-button"
          aria-label="Menu"
          aria-controls="sidebar"
          aria-expanded={isMenuOpen}
          onClick={() => setMenuOpen(!isMenuOpen)}
        >
          <Menu aria-hidden="true" />
        </button>
        <a class="brand" href={href([])}>
          <img src="/icon.svg" alt="" />
          swarmd
        </a>
        <SearchButton />
        <span class="spacer" />
        <TimeMachineButton />
        <ThemeButton />
        <AccountMenu />
      </header>
      <Sidebar />
      <main>
        <TimeMachine />
        <ConnectionNotice />
        {entry === undefined ? <UnknownPage /> : <CurrentPage key={`${first}/${id}`} entry={entry} id={id} />}
      </main>
      <Toasts />
    </div>
  );
}

function ConnectionNotice(): JSX.Element | null {
  const { error, hasLeader, isLoaded } = useStore(live);
  if (useStore(session).status === 'ended') return <EndedSession />;
  if (error !== null && isLoaded)
    return (
      <Notice severity="broken" title="Disconnected">
        This page shows the last known state, and is trying to connect again: {error.message}
      </Notice>
    );
  if (hasLeader) return null;
  return (
    <Notice severity="broken" title="The cluster has no leader">
      Tasks keep running, but nothing can be changed until a majority of the managers is reachable. This page
      shows the last known state.
    </Notice>
  );
}

function UnknownPage(): JSX.Element {
  return (
    <Page title="Not found">
      <Empty title="There is no page at this address">
        <a href={href([])}>Go to the overview</a>
      </Empty>
    </Page>
  );
}

function CurrentPage({ entry, id }: { readonly entry: PageEntry; readonly id: string }): JSX.Element {
  const { caller } = useStore(session);
  const { at } = useAt();
  const [fault] = useErrorBoundary() as [unknown, unknown];
  const module = useRead('page', async () => ({ View: await entry.load() }));
  const denial = caller === null || entry.needs === undefined ? null : denialOf(caller, entry.needs);
  const failure = fault === undefined ? denial : toSwarmdError(fault);
  if (failure !== null)
    return (
      <Page title={denial === null ? 'This page failed' : 'Not allowed'}>
        <Failure error={failure} />
      </Page>
    );
  return (
    <>
      {at !== undefined && entry.hasPast !== true && (
        <Notice severity="notice" title="This page shows the present">
          The history does not record what it shows.
        </Notice>
      )}
      {module.data === undefined && module.error !== null ? (
        <Notice severity="broken" title="This page cannot be loaded">
          It appears when the connection is back. If swarmd was upgraded meanwhile, reload the page.
        </Notice>
      ) : (
        <Loaded query={module}>{({ View }) => <View id={id} />}</Loaded>
      )}
    </>
  );
}
