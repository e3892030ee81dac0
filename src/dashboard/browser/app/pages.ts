/** The table of pages. Each is loaded when it is first opened, except the overview, which most visits begin with. */
import type { ComponentType } from 'preact';
import type { Operation } from '../../../model/access/permissions.ts';
import { OverviewPage } from '../pages/overview/overview.tsx';

interface PageProps {
  /** The second segment of the address: an id or a name. Empty for a list. */
  readonly id: string;
}

export interface PageEntry {
  readonly load: () => Promise<ComponentType<PageProps>>;
  /** The address of the sidebar's entry that it belongs to, if not its own. */
  readonly section?: string;
  /** What a role needs to open it. */
  readonly needs?: Operation;
  /** It shows the time machine's moment. Other pages say that they show the present. */
  readonly hasPast?: true;
}

/** By the first segment of the address. */
export const pages: Readonly<Record<string, PageEntry>> = {
  // The overview, services, tasks and jobs
  '': { load: () => Promise.resolve(OverviewPage), hasPast: true },
  services: {
    load: async () => (await import('../pages/services/services.tsx')).ServicesPage,
    hasPast: true,
  },
  service: {
    load: async () => (await import('../pages/services/service.tsx')).ServicePage,
    section: 'services',
    hasPast: true,
  },
  tasks: { load: async () => (await import('../pages/tasks/tasks.tsx')).TasksPage, hasPast: true },
  task: {
    load: async () => (await import('../pages/tasks/task.tsx')).TaskPage,
    section: 'tasks',
    hasPast: true,
  },
  jobs: { load: async () => (await import('../pages/jobs/jobs.tsx')).JobsPage, hasPast: true },

  // Nodes and events
  nodes: { load: async () => (await import('../pages/nodes/nodes-page.tsx')).NodesPage, hasPast: true },
  node: {
    load: async () => (await import('../pages/nodes/node-page.tsx')).NodePage,
    section: 'nodes',
    hasPast: true,
  },
  events: { load: async () => (await import('../pages/history/events-page.tsx')).EventsPage, hasPast: true },

  // Stacks
  stacks: { load: async () => (await import('../pages/stacks/stacks-page.tsx')).StacksPage, hasPast: true },
  stack: {
    load: async () => (await import('../pages/stacks/stack-page.tsx')).StackPage,
    section: 'stacks',
    hasPast: true,
  },
  deploy: {
    load: async () => (await import('../pages/deploy/editor/page.tsx')).DeployPage,
    section: 'stacks',
    needs: 'stack.apply',
  },
  follow: {
    load: async () => (await import('../pages/follow/page.tsx')).FollowPage,
    section: 'stacks',
    needs: 'source.follow',
  },
  install: {
    load: async () => (await import('../pages/deploy/package/page.tsx')).InstallPage,
    section: 'stacks',
    needs: 'stack.apply',
  },
  rollout: {
    load: async () => (await import('../pages/deploy/rollout/page.tsx')).RolloutPage,
    section: 'stacks',
  },

  // Logs and terminals
  logs: {
    load: async () => (await import('../pages/logs/logs-page.tsx')).LogsPage,
    section: 'services',
    hasPast: true,
  },
  terminal: {
    load: async () => (await import('../pages/terminal/terminal-page.tsx')).TerminalPage,
    section: 'tasks',
    needs: 'task.channel',
  },

  // Routes, networks and storage
  routes: { load: async () => (await import('../pages/routes/routes.tsx')).RoutesPage, hasPast: true },
  route: {
    load: async () => (await import('../pages/routes/routes.tsx')).RoutePage,
    section: 'routes',
    hasPast: true,
  },
  certificates: {
    load: async () => (await import('../pages/routes/certificates.tsx')).CertificatesPage,
    hasPast: true,
  },
  networks: {
    load: async () => (await import('../pages/resources/networks.tsx')).NetworksPage,
    hasPast: true,
  },
  network: {
    load: async () => (await import('../pages/resources/networks.tsx')).NetworkPage,
    section: 'networks',
    hasPast: true,
  },
  volumes: { load: async () => (await import('../pages/resources/volumes.tsx')).VolumesPage },
  volume: {
    load: async () => (await import('../pages/resources/volumes.tsx')).VolumePage,
    section: 'volumes',
  },
  configs: { load: async () => (await import('../pages/resources/files.tsx')).ConfigsPage },
  config: { load: async () => (await import('../pages/resources/files.tsx')).ConfigPage, section: 'configs' },
  secrets: {
    load: async () => (await import('../pages/resources/files.tsx')).SecretsPage,
    needs: 'secret.list',
  },
  secret: {
    load: async () => (await import('../pages/resources/files.tsx')).SecretPage,
    section: 'secrets',
    needs: 'secret.list',
  },

  // Access
  tokens: {
    load: async () => (await import('../pages/access/tokens.tsx')).TokensPage,
    needs: 'identity.list',
  },
  audit: { load: async () => (await import('../pages/access/audit.tsx')).AuditPage, needs: 'audit.list' },
};
