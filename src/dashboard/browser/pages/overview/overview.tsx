/** The first page: how the cluster is, what is wrong, and what is changing. It needs no task and no full object. */
import { Rocket } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { counted } from '../../../../model/history/event.ts';
import { formatBytes } from '../../../../model/quantities.ts';
import type { ServiceSummary } from '../../../../model/summary/api.ts';
import { useRead } from '../../api/query.ts';
import { type Cluster, useCluster, useTasks } from '../../app/cluster.ts';
import { href, useAt } from '../../app/location.ts';
import { Command } from '../../ui/command.tsx';
import { useMayChange } from '../../ui/dialog.tsx';
import { Card, Page, Stat, Stats } from '../../ui/layout.tsx';
import { Link } from '../../ui/links.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import { Badge, Status } from '../../ui/status.tsx';
import { RecentEvents } from '../history/recent.tsx';
import { RolloutBar } from '../services/rollout-bar.tsx';
import { Findings } from './findings.tsx';
import {
  headline,
  isRollingOut,
  type StackHealth,
  stacksOf,
  type Totals,
  totalsOf,
  worstFirst,
} from './summary.ts';

/** Each rollout that is shown opens a stream. */
const SHOWN = { rollouts: 4, stacks: 8 };

export function OverviewPage(): JSX.Element {
  const cluster = useCluster();
  if (cluster.data !== undefined) return <Overview {...cluster.data} />;
  return (
    <Page title="Overview">
      <Loaded query={cluster}>{() => null}</Loaded>
    </Page>
  );
}

function Overview(cluster: Cluster): JSX.Element {
  const nodes = useMemo(() => [...cluster.nodes.values()], [cluster.nodes]);
  const services = useMemo(() => [...cluster.services.values()], [cluster.services]);
  const stacks = useMemo(() => stacksOf(services), [services]);
  const { severity, text } = headline(nodes, services);
  const { at } = useAt();
  const mayDeploy = useMayChange('service.create');
  const deploy = (
    <a class="button primary" href={href(['deploy'])}>
      <Rocket aria-hidden="true" />
      Deploy a stack
    </a>
  );
  return (
    <Page
      title={text}
      severity={severity}
      subtitle={at === undefined ? undefined : `As of ${new Date(at).toLocaleString()}`}
      actions={mayDeploy ? deploy : undefined}
    >
      <Findings nodes={nodes} services={services} isCluster />
      {services.length === 0 && at === undefined && <FirstSteps mayDeploy={mayDeploy} />}
      <Rollouts services={services.filter(isRollingOut).toSorted(worstFirst)} />
      <Figures
        totals={totalsOf(nodes, services)}
        nodes={nodes.length}
        services={services.length}
        stacks={stacks.length}
      />
      {services.length > 0 && <Charts />}
      <div class="grid">
        {stacks.length > 0 && <Stacks stacks={stacks} />}
        <RecentEvents />
      </div>
    </Page>
  );
}

function FirstSteps({ mayDeploy }: { readonly mayDeploy: boolean }): JSX.Element {
  return (
    <Card flush>
      <Empty title="No services yet">
        {mayDeploy ? (
          <>
            <a href={href(['deploy'])}>Paste a Compose, Kubernetes or Marathon file</a>,{' '}
            <a href={href(['install'])}>install a package</a>, or deploy from a shell.
          </>
        ) : (
          'Someone with the role deployer can deploy a stack.'
        )}
        <Command args={['stack', 'deploy', '-c', 'compose.yaml', 'shop']} />
      </Empty>
    </Card>
  );
}

function Charts(): JSX.Element {
  const charts = useRead('charts', () => import('../charts/usage.tsx'));
  return <Loaded query={charts}>{({ UsageCharts }) => <UsageCharts scope={{ kind: 'cluster' }} />}</Loaded>;
}

interface FiguresProps {
  readonly totals: Totals;
  readonly nodes: number;
  readonly services: number;
  readonly stacks: number;
}

function Figures({ totals, nodes, services, stacks }: FiguresProps): JSX.Element {
  const {
    readyNodes,
    managers,
    running,
    desired,
    nanoCpus,
    memoryBytes,
    reservedNanoCpus,
    reservedMemoryBytes,
  } = totals;
  const outOf = (part: number, all: number): JSX.Element => (
    <>
      {part.toLocaleString('en')} <span class="overview-of">of {all.toLocaleString('en')}</span>
    </>
  );
  const percent = (part: number, all: number): string => `${all === 0 ? 0 : Math.round((100 * part) / all)}%`;
  const cpus = (amount: number): string => (amount / 1e9).toLocaleString('en', { maximumFractionDigits: 2 });
  return (
    <Stats>
      <Stat
        label="Nodes ready"
        value={outOf(readyNodes, nodes)}
        detail={counted(managers, 'manager')}
        href={href(['nodes'])}
      />
      <Stat
        label="Services"
        value={services.toLocaleString('en')}
        detail={counted(stacks, 'stack')}
        href={href(['services'])}
      />
      <Stat
        label="Tasks running"
        value={outOf(running, desired)}
        detail={running < desired ? `${desired - running} missing` : 'none missing'}
        href={href(['tasks'])}
      />
      <Stat
        label="CPU reserved"
        value={percent(reservedNanoCpus, nanoCpus)}
        detail={`${cpus(reservedNanoCpus)} of ${cpus(nanoCpus)} CPUs`}
      />
      <Stat
        label="Memory reserved"
        value={percent(reservedMemoryBytes, memoryBytes)}
        detail={`${formatBytes(reservedMemoryBytes)} of ${formatBytes(memoryBytes)}`}
      />
    </Stats>
  );
}

function Rollouts({ services }: { readonly services: readonly ServiceSummary[] }): JSX.Element | null {
  if (services.length === 0) return null;
  const all = <a href={href(['services'], { health: 'updating' })}>All {services.length}</a>;
  return (
    <Card title="Updates in progress" actions={services.length > SHOWN.rollouts ? all : undefined} flush>
      <ul class="overview-list">
        {services.slice(0, SHOWN.rollouts).map((service) => (
          <Rollout key={service.id} service={service} />
        ))}
      </ul>
    </Card>
  );
}

function Rollout({ service }: { readonly service: ServiceSummary }): JSX.Element {
  const { id, name, state, work, reason } = service;
  const tasks = useTasks({ service: id });
  const isPromotable = useMayChange('service.promote') && reason === 'AwaitingPromotion';
  return (
    <li class="overview-rollout">
      <div>
        <div class="row">
          <Link kind="service" id={id} name={name} />
          <Badge severity="notice">{state}</Badge>
        </div>
        <code class="soft lines">{work}</code>
      </div>
      <RolloutBar tasks={tasks.data} desired={service.desired} />
      <a class="button" href={href(['service', id], isPromotable ? { action: 'promote' } : {})}>
        {isPromotable ? 'Promote' : 'Follow'}
      </a>
    </li>
  );
}

function Stacks({ stacks }: { readonly stacks: readonly StackHealth[] }): JSX.Element {
  return (
    <Card title="Stacks" actions={<a href={href(['stacks'])}>All stacks</a>} flush>
      <ul class="overview-list">
        {stacks.slice(0, SHOWN.stacks).map(({ name, severity, services, running, desired }) => {
          const failing = services.filter(
            (one) => one.severity === 'broken' || one.severity === 'troubled',
          ).length;
          const all = counted(services.length, 'service');
          return (
            <li key={name} class="overview-stack">
              <Status severity={severity}>
                <Link kind="stack" name={name} />
              </Status>
              <span class={failing === 0 ? 'soft' : undefined}>
                {failing === 0 ? all : `${failing} of ${all} failing`}
              </span>
              <span class="soft">
                {running}/{desired} tasks
              </span>
            </li>
          );
        })}
      </ul>
    </Card>
  );
}
