/** The logs of a service, a stack or a task, in the full height of the window. */
import type { JSX } from 'preact';
import type { ServiceSummary } from '../../../../model/summary/api.ts';
import { useQuery } from '../../api/query.ts';
import { type Cluster, useCluster } from '../../app/cluster.ts';
import { href, useParameter } from '../../app/location.ts';
import { Card, Page } from '../../ui/layout.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import { taskName } from '../tasks/task-rows.ts';
import { LogView } from './log-view.tsx';
import { naturalCompare } from '../../../../presentation/format.ts';

/** `services` are the stack's. */
export function StackLogs(props: {
  readonly stack: string;
  readonly services: readonly ServiceSummary[];
}): JSX.Element {
  // A selector service would repeat the lines of those that it selects.
  const own = props.services.filter(({ mode }) => mode !== 'selector');
  return <LogView stack={props.stack} sources={own.map(({ id, name }) => ({ ref: id, name }))} />;
}

function Picker({ services }: Pick<Cluster, 'services'>): JSX.Element {
  const all = [...services.values()].sort((a, b) => naturalCompare(a.name, b.name));
  const stacks = [...new Set(all.map(({ stack }) => stack))].filter(Boolean);
  return (
    <select
      aria-label="Stack or service"
      onChange={({ currentTarget }) => location.assign(currentTarget.value)}
    >
      <option value={href(['logs'])}>Choose…</option>
      <optgroup label="Stacks">
        {stacks.map((stack) => (
          <option value={href(['logs'], { stack })}>{stack}</option>
        ))}
      </optgroup>
      <optgroup label="Services">
        {all.map(({ id, name }) => (
          <option value={href(['logs'], { service: id })}>{name}</option>
        ))}
      </optgroup>
    </select>
  );
}

export function LogsPage(): JSX.Element {
  const [[serviceRef], [stack], [taskRef]] = [
    useParameter('service'),
    useParameter('stack'),
    useParameter('task'),
  ];
  const cluster = useCluster();
  const task = useQuery('task.inspect', taskRef === '' ? null : { ref: taskRef });
  const all = [...(cluster.data?.services.values() ?? [])];
  const service = all.find(({ id, name }) => id === serviceRef || name === serviceRef);
  const members = all.filter((one) => stack !== '' && one.stack === stack);
  const taskTitle = task.data === undefined ? taskRef : taskName(task.data, cluster.data);
  const owners = [
    [taskTitle, href(['task', task.data?.id ?? taskRef])],
    [stack, href(['stack', stack])],
    [service?.name ?? serviceRef, href(['service', service?.id ?? serviceRef])],
  ] as const;
  const owner = owners.find(([name]) => name !== '');
  const content = ({ services }: Cluster): JSX.Element => {
    if (taskRef !== '')
      return <Loaded query={task}>{({ id }) => <LogView sources={[{ ref: id, name: taskTitle }]} />}</Loaded>;
    if (members.length > 0) return <StackLogs stack={stack} services={members} />;
    if (service !== undefined) return <LogView sources={[{ ref: service.id, name: service.name }]} />;
    return (
      <Card>
        <Empty title={owner === undefined ? 'Choose a stack or a service' : `${owner[0]} was not found`}>
          <Picker services={services} />
        </Empty>
      </Card>
    );
  };
  return (
    <div class="log-page">
      <Page
        title={owner === undefined ? 'Logs' : `Logs of ${owner[0]}`}
        crumbs={owner === undefined ? [] : [owner]}
      >
        <Loaded query={cluster}>{content}</Loaded>
      </Page>
    </div>
  );
}
