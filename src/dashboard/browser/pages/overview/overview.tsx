/** The first page: how the cluster is, what is wrong, and what is changing. It needs no task and no full object. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { counted } from '../../../../base/counted.ts';
import { type Amount, fullest } from '../../../../model/samples/host.ts';
import { percentText } from '../../../../presentation/host-usage.ts';
import { useQuery, useTopic } from '../../api/query.ts';
import { type Cluster, useCluster } from '../../app/cluster.ts';
import { href, useAt } from '../../app/location.ts';
import { Command } from '../../ui/command.tsx';
import { useMayChange } from '../../ui/dialog.tsx';
import { bytesText, cpusText, momentText, numberText } from '../../ui/format.ts';
import { Card, Page, Stat, Stats } from '../../ui/layout.tsx';
import { Link } from '../../ui/links.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import { Status } from '../../ui/status.tsx';
import { UsageCharts } from '../charts/usage.tsx';
import { RecentEvents } from '../history/recent.tsx';
import { useHostUsages } from '../nodes/host-usage.tsx';
import { Updates } from '../services/updates.tsx';
import { type StackRow, stackRows } from '../stacks/stack-rows.ts';
import { FindingList } from './findings.tsx';
import { headline } from '../../../../problems/report/headline.ts';
import { type Totals, totalsOf } from './summary.ts';
import { useProblems } from './use-problems.ts';

const STACKS_SHOWN = 8;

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
  const { data: views } = useQuery('stack.list', useAt(), [useTopic('stack')]);
  const stacks = useMemo(
    () => stackRows(services, views?.filter(({ source }) => source !== undefined) ?? [], []),
    [services, views],
  );
  const { at } = useAt();
  const problems = useProblems();
  const { severity, text } = headline(problems, services.length);
  const mayDeploy = useMayChange('service.create');
  const deploy = (
    <a class="button primary" href={href(['deploy'])}>
      Deploy a stack
    </a>
  );
  return (
    <Page
      title={text}
      severity={severity}
      subtitle={at === undefined ? undefined : `As of ${momentText(at)}`}
      actions={mayDeploy ? deploy : undefined}
    >
      <FindingList problems={problems} />
      {services.length === 0 && at === undefined && <FirstSteps mayDeploy={mayDeploy} />}
      <Updates services={services} />
      <KeyStats
        totals={totalsOf(nodes, services)}
        nodes={nodes.length}
        services={services.length}
        stacks={stacks.length}
      />
      {services.length > 0 && <UsageCharts scope={{ kind: 'cluster' }} />}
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
            <a href={href(['follow'])}>deploy from git</a>, <a href={href(['install'])}>install a package</a>,
            or deploy from a shell.
          </>
        ) : (
          'Someone with the role deployer can deploy a stack.'
        )}
        <Command args={['stack', 'deploy', '-c', 'compose.yaml', 'shop']} />
      </Empty>
    </Card>
  );
}

interface KeyStatsProps {
  readonly totals: Totals;
  readonly nodes: number;
  readonly services: number;
  readonly stacks: number;
}

function KeyStats({ totals, nodes, services, stacks }: KeyStatsProps): JSX.Element {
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
      {numberText(part)} <span class="overview-of">of {numberText(all)}</span>
    </>
  );
  const hosts = Object.values(useHostUsages());
  const disk = fullest({ disks: hosts.flatMap(({ disks }) => disks) }, 'bytes');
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
        value={numberText(services)}
        detail={counted(stacks, 'stack')}
        href={href(['services'])}
      />
      <Stat
        label="Tasks running"
        value={outOf(running, desired)}
        detail={running < desired ? `${desired - running} missing` : 'none missing'}
        href={href(['tasks'])}
      />
      <Resource
        name="CPU"
        used={sumOf(hosts.map(({ cpus }) => cpus))}
        reserved={{ used: reservedNanoCpus, total: nanoCpus }}
        size={cpusText(nanoCpus)}
      />
      <Resource
        name="Memory"
        used={sumOf(hosts.map((host) => host.memoryBytes))}
        reserved={{ used: reservedMemoryBytes, total: memoryBytes }}
        size={bytesText(memoryBytes)}
      />
      {disk && (
        <Stat
          label="Fullest disk"
          value={percentText(disk)}
          detail={`${bytesText(disk.total - disk.used)} free`}
          href={href(['nodes'], { view: 'table' })}
        />
      )}
    </Stats>
  );
}

function sumOf(amounts: readonly Amount[]): Amount {
  return amounts.reduce((a, b) => ({ used: a.used + b.used, total: a.total + b.total }), {
    used: 0,
    total: 0,
  });
}

interface ResourceProps {
  readonly name: string;
  readonly used: Amount;
  readonly reserved: Amount;
  readonly size: string;
}

function Resource({ name, used, reserved, size }: ResourceProps): JSX.Element {
  if (used.total === 0)
    return <Stat label={`${name} reserved`} value={percentText(reserved)} detail={`of ${size}`} />;
  return (
    <Stat
      label={`${name} used`}
      value={percentText(used)}
      detail={`${percentText(reserved)} of ${size} reserved`}
    />
  );
}

function Stacks({ stacks }: { readonly stacks: readonly StackRow[] }): JSX.Element {
  return (
    <Card title="Stacks" actions={<a href={href(['stacks'])}>All stacks</a>} flush>
      <ul class="card-list">
        {stacks.slice(0, STACKS_SHOWN).map(({ name, severity, state, running, desired }) => (
          <li key={name} class="overview-stack">
            <Link kind="stack" name={name} />
            <Status severity={severity}>{state}</Status>
            <span class="soft">
              {running}/{desired} tasks
            </span>
          </li>
        ))}
      </ul>
    </Card>
  );
}
