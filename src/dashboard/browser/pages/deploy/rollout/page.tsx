/** `#/rollout/STACK?revision=N`: follows a deployment, service by service. */
import type { JSX } from 'preact';
import type { StackView } from '../../../../../model/stack/api.ts';
import { call } from '../../../api/client.ts';
import { useQuery, useRead, useTopic } from '../../../api/query.ts';
import { useMay } from '../../../api/session.ts';
import { useCluster, useTasks } from '../../../app/cluster.ts';
import { href, useParameter } from '../../../app/location.ts';
import { Card, Page } from '../../../ui/layout.tsx';
import { Link } from '../../../ui/links.tsx';
import { Loaded, Loading, Notice } from '../../../ui/states.tsx';
import { Age, Status } from '../../../ui/status.tsx';
import { type Column, Table } from '../../../ui/table.tsx';
import { RevisionChanges } from '../diff.tsx';
import { runJob } from '../loader/client.ts';
import { StackRollbackButton } from '../rollback.tsx';
import { type Progress, progressOf, verdictOf } from './progress.ts';

const SEVERITIES = { failing: 'broken', working: 'notice', done: 'fine' } as const;

const COLUMNS: readonly Column<Progress>[] = [
  {
    title: 'Service',
    value: ({ service }) => service.name,
    cell: ({ service }) => <Link kind="service" id={service.id} name={service.name} />,
  },
  {
    title: 'Up to date',
    cell: ({ ready, total }) => (
      <span class="deploy-progress">
        <span class="meter-bar" aria-hidden="true">
          <span style={{ width: `${total === 0 ? 0 : Math.min(100, (100 * ready) / total)}%` }} />
        </span>
        {ready} of {total}
      </span>
    ),
  },
  {
    title: 'State',
    value: ({ service }) => service.state,
    cell: ({ service, phase }) => (
      <>
        <Status severity={SEVERITIES[phase]}>{service.state}</Status>
        {phase !== 'done' &&
          service.problems.map(({ what, why, help, taskId }) => (
            <p class="soft small lines">
              {[what, why, help].filter(Boolean).join('\n')}{' '}
              {taskId !== undefined && <a href={href(['task', taskId])}>Open the task</a>}
            </p>
          ))}
      </>
    ),
  },
];

export function RolloutPage({ id: stack }: { readonly id: string }): JSX.Element {
  const [given] = useParameter('revision');
  const query = useQuery('stack.inspect', { stack }, [useTopic('stack'), given]);
  const revision = /^[1-9]\d{0,14}$/.test(given) ? Number(given) : (query.data?.revision ?? 0);
  const actions = (
    <>
      {revision > 1 && revision === query.data?.revision && <StackRollbackButton stack={stack} />}
      <a class="button" href={href(['stack', stack])}>
        Open the stack
      </a>
    </>
  );
  const crumbs = [['Stacks', href(['stacks'])] as const, [stack, href(['stack', stack])] as const];
  return (
    <Page title={`Rollout of ${stack}`} crumbs={crumbs} actions={actions}>
      <Loaded query={query}>{(view) => <Rollout view={view} revision={revision} />}</Loaded>
    </Page>
  );
}

function Rollout({ view, revision }: { readonly view: StackView; readonly revision: number }): JSX.Element {
  const { id: stack } = view;
  const [cluster, tasks] = [useCluster().data, useTasks({ stack }).data];
  const history = useQuery('stack.history', { stack }, [view.revision]).data;
  const mayRead = useMay('stack.revision');
  const notes = useRead(mayRead && view.package !== undefined ? `${revision}` : null, async (signal) => {
    const stored = (await call('stack.revision', { stack, revision }, { signal })).definition.package;
    return stored === undefined ? '' : await runJob('notes', { ...stored, stack });
  }).data;
  if (cluster === undefined || tasks === undefined) return <Loading />;
  const made = history?.find(({ number }) => number === revision);
  const services = [...cluster.services.values()].filter((service) => service.stack === stack);
  const rows = progressOf(services, tasks.values(), made?.at ?? 0);
  const { severity, title, detail } = verdictOf(view, revision, rows);
  const hasPrevious = revision === 1 || history?.some(({ number }) => number === revision - 1) === true;
  return (
    <>
      <Notice severity={severity} title={title}>
        <span class="lines">{detail}</span>
      </Notice>
      {Boolean(notes) && (
        <Card title="Notes of the package">
          <p class="lines">{notes}</p>
        </Card>
      )}
      <Card title="Services" flush>
        <Table noun="services" rows={rows} columns={COLUMNS} keyOf={({ service }) => service.id} />
      </Card>
      {mayRead && made !== undefined && hasPrevious && (
        <Card title={`Changes of revision ${revision}`} actions={<Age ms={made.at} />}>
          <RevisionChanges stack={stack} from={revision - 1} to={revision} />
        </Card>
      )}
    </>
  );
}
