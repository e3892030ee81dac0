/** The navigation. It lists only the pages that the person's role may open. */
import {
  Boxes,
  CalendarClock,
  Container,
  Database,
  FileCog,
  Globe,
  History,
  KeyRound,
  Layers,
  LayoutDashboard,
  Lock,
  type LucideIcon,
  Network,
  ScrollText,
  Server,
  ShieldCheck,
} from 'lucide-preact';
import type { JSX } from 'preact';
import { isPermitted } from '../../../model/access/permissions.ts';
import { session } from '../api/session.ts';
import { useStore } from '../api/store.ts';
import { href, place } from './location.ts';
import { pages } from './pages.ts';

export interface Section {
  /** Its address. */
  readonly path: string;
  readonly title: string;
  readonly icon: LucideIcon;
  readonly group: string;
}

const sections: readonly Section[] = [
  { group: '', path: '', title: 'Overview', icon: LayoutDashboard },
  { group: '', path: 'nodes', title: 'Nodes', icon: Server },
  { group: '', path: 'events', title: 'Events', icon: History },
  { group: 'Workloads', path: 'stacks', title: 'Stacks', icon: Layers },
  { group: 'Workloads', path: 'services', title: 'Services', icon: Boxes },
  { group: 'Workloads', path: 'tasks', title: 'Tasks', icon: Container },
  { group: 'Workloads', path: 'jobs', title: 'Jobs', icon: CalendarClock },
  { group: 'Traffic', path: 'routes', title: 'Routes', icon: Globe },
  { group: 'Traffic', path: 'certificates', title: 'Certificates', icon: ShieldCheck },
  { group: 'Traffic', path: 'networks', title: 'Networks', icon: Network },
  { group: 'Data', path: 'volumes', title: 'Volumes', icon: Database },
  { group: 'Data', path: 'configs', title: 'Configs', icon: FileCog },
  { group: 'Data', path: 'secrets', title: 'Secrets', icon: Lock },
  { group: 'Access', path: 'tokens', title: 'Tokens', icon: KeyRound },
  { group: 'Access', path: 'audit', title: 'Audit log', icon: ScrollText },
];

/** The sections that the signed-in person may open. */
export function useSections(): readonly Section[] {
  const { caller } = useStore(session);
  return sections.filter(({ path }) => {
    const needs = pages[path]?.needs;
    return needs === undefined || (caller !== null && isPermitted(caller, needs));
  });
}

export function Sidebar(): JSX.Element {
  const [first = ''] = useStore(place).segments;
  const current = pages[first]?.section ?? first;
  const groups = Map.groupBy(useSections(), ({ group }) => group);
  return (
    <nav class="sidebar" id="sidebar" aria-label="Pages">
      {Array.from(groups, ([group, members]) => (
        <div key={group}>
          {group !== '' && <p class="sidebar-group">{group}</p>}
          {members.map(({ path, title, icon: Icon }) => (
            <a key={path} href={href([path])} aria-current={path === current ? 'page' : undefined}>
              <Icon aria-hidden="true" />
              {title}
            </a>
          ))}
        </div>
      ))}
    </nav>
  );
}
