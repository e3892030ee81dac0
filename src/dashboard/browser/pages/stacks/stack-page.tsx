/** The page of one stack. A stack that exists only as labels has one too. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { counted } from '../../../../base/counted.ts';
import { useQuery, useTopic } from '../../api/query.ts';
import { useCluster } from '../../app/cluster.ts';
import { href, useAt } from '../../app/location.ts';
import { ActionButton, useMayChange } from '../../ui/dialog.tsx';
import { Card, Page, Tabs } from '../../ui/layout.tsx';
import { Loaded, NotFound } from '../../ui/states.tsx';
import { Age, Badge } from '../../ui/status.tsx';
import { UsageCharts } from '../charts/usage.tsx';
import { StackRollbackButton } from '../deploy/rollback.tsx';
import { CommitsTab, SourceCard } from '../follow/source.tsx';
import { RecentEvents } from '../history/recent.tsx';
import { StackLogs } from '../logs/logs-page.tsx';
import { TaskMap } from '../nodes/map.tsx';
import { Findings } from '../overview/findings.tsx';
import { RouteTable } from '../routes/route-table.tsx';
import { ServiceTable } from '../services/service-table.tsx';
import { TaskTable } from '../tasks/task-table.tsx';
import { Graph } from './graph.tsx';
import { RemoveStackDialog } from './remove.tsx';
import { Revisions } from './revisions.tsx';
import { ObjectsCard, QuotaCards, StackNotices } from './stack-cards.tsx';
import { type StackRow, stackRow } from './stack-rows.ts';
import { useDeployments } from './use-deployments.ts';
import { UnprotectedData } from '../resources/volumes.tsx';

/** Changes when the stack's services are created, updated or removed. */
const specVersions = (services: StackRow['services']): string =>
  services
    .map(({ id, specVersion }) => `${id} ${specVersion}`)
    .sort()
    .join();

export function StackPage({ id: stack }: { readonly id: string }): JSX.Element {
  const cluster = useCluster();
  const at = useAt();
  const all = cluster.data?.services;
  const services = useMemo(
    () => [...(all?.values() ?? [])].filter((one) => stack !== '' && one.stack === stack),
    [all],
  );
  const topics = [useTopic('stack'), useTopic('network'), useTopic('config'), useTopic('secret')];
  const stored = useQuery('stack.inspect', { stack, ...at }, [...topics, specVersions(services)]);
  const events = useDeployments(stack);
  const mayDeploy = useMayChange('stack.apply');
  const isMissing = stored.error?.code === 'NOT_FOUND';
  const view = isMissing ? undefined : stored.data;
  const crumbs = [['Stacks', href(['stacks'])]] as const;
  if (cluster.data === undefined || (services.length === 0 && view === undefined)) {
    return (
      <Page title={stack || 'Stack'} crumbs={crumbs}>
        <Loaded query={cluster}>
          {() => (isMissing ? <NotFound kind="stack" /> : <Loaded query={stored}>{() => null}</Loaded>)}
        </Loaded>
      </Page>
    );
  }
  const row = stackRow(stack, services, view, events);
  // History has no commits.
  const source = at.at === undefined ? view?.source : undefined;
  const actions = view !== undefined && (
    <>
      {mayDeploy && (services.length > 0 || source === undefined) && (
        <a class="button primary" href={href(['deploy', stack])}>
          Edit
        </a>
      )}
      {view.revision > 1 && <StackRollbackButton stack={stack} />}
      <ActionButton label="Remove" needs="stack.remove">
        {(close) => <RemoveStackDialog row={row} view={view} onClose={close} />}
      </ActionButton>
    </>
  );
  return (
    <Page
      title={stack}
      crumbs={crumbs}
      status={<Badge severity={row.severity}>{row.state}</Badge>}
      subtitle={<Subtitle row={row} />}
      actions={actions}
    >
      <Tabs
        tabs={[
          ['overview', 'Overview', () => <Overview row={row} />],
          source !== undefined && ['commits', 'Commits', () => <CommitsTab stack={stack} source={source} />],
          [
            'tasks',
            'Tasks',
            () => (
              <Card flush>
                <TaskTable filter={{ stack }} />
              </Card>
            ),
          ],
          ['map', 'Map', () => <TaskMap filter={{ stack }} />],
          [
            'routes',
            'Routes',
            () => (
              <Card flush>
                <RouteTable stack={stack} />
              </Card>
            ),
          ],
          ['charts', 'Charts', () => <UsageCharts scope={{ kind: 'stack', name: stack }} />],
          ['logs', 'Logs', () => <StackLogs stack={stack} services={services} />],
          ['events', 'Events', () => <RecentEvents stack={stack} />],
          view !== undefined && ['revisions', 'Revisions', () => <Revisions stack={stack} events={events} />],
        ]}
      />
    </Page>
  );
}

function Subtitle({ row }: { readonly row: StackRow }): JSX.Element {
  const { services, running, desired, view, deployedAt, by } = row;
  const revision = view?.revision ?? 0;
  return (
    <>
      {counted(services.length, 'service')} · {running} of {counted(desired, 'task')} running
      {deployedAt !== undefined && (
        <>
          {revision > 0 ? ` · revision ${revision}, deployed ` : ' · changed '}
          <Age ms={deployedAt} />
          {by !== '' && ` by ${by}`}
        </>
      )}
    </>
  );
}

function Overview({ row: { name: stack, services, view } }: { readonly row: StackRow }): JSX.Element {
  // History has no volumes.
  const isPresent = useAt().at === undefined;
  return (
    <>
      <Findings shows={(subject) => subject.stack === stack} />
      {view !== undefined && <StackNotices view={view} />}
      {isPresent && <UnprotectedData stack={stack} services={services} />}
      {services.length > 0 && <Graph stack={stack} version={specVersions(services)} />}
      <Card title="Services" flush>
        <ServiceTable services={services} />
      </Card>
      <div class="grid">
        {view?.source !== undefined && <SourceCard stack={stack} source={view.source} />}
        <QuotaCards stack={stack} version={specVersions(services)} />
        {view !== undefined && <ObjectsCard view={view} />}
      </div>
    </>
  );
}
