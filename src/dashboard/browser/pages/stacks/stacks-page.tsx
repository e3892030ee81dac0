/** The list of stacks, worst first. */
import { GitBranch, Package } from 'lucide-preact';
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { refText } from '../../../../model/follow/source.ts';
import type { StackView } from '../../../../model/stack/api.ts';
import { useQuery, useTopic } from '../../api/query.ts';
import { useCluster } from '../../app/cluster.ts';
import { href, useAt } from '../../app/location.ts';
import { Command } from '../../ui/command.tsx';
import { useMayChange } from '../../ui/dialog.tsx';
import { Card, Page } from '../../ui/layout.tsx';
import { Link } from '../../ui/links.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import { Age, Status } from '../../ui/status.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { type StackRow, stackRows } from './stack-rows.ts';
import { useDeployments } from './use-deployments.ts';

function sourceText(view: StackView | undefined): string {
  if (view === undefined) return '';
  if (view.source !== undefined) return `${view.source.spec.url}, ${refText(view.source.spec)}`;
  if (view.package !== undefined) return `${view.package.name} ${view.package.version}`;
  return view.revision === 0 ? 'Labels only' : 'Files';
}

const COLUMNS: readonly Column<StackRow>[] = [
  { title: 'Stack', value: ({ name }) => name, cell: ({ name }) => <Link kind="stack" name={name} /> },
  {
    title: 'Health',
    value: ({ state }) => state,
    cell: ({ severity, state }) => <Status severity={severity}>{state}</Status>,
  },
  { title: 'Services', isMinor: true, value: ({ services }) => services.length },
  {
    title: 'Tasks',
    value: ({ running }) => running,
    cell: ({ running, desired }) => `${running}/${desired}`,
  },
  { title: 'Revision', isMinor: true, value: ({ view }) => view?.revision || '' },
  {
    title: 'Last deployment',
    isMinor: true,
    value: ({ deployedAt }) => deployedAt ?? 0,
    cell: ({ deployedAt, by }) => (
      <>
        {deployedAt !== undefined && <Age ms={deployedAt} />}
        {by !== '' && <span class="soft"> by {by}</span>}
      </>
    ),
  },
  {
    title: 'Source',
    isMinor: true,
    value: ({ view }) => sourceText(view),
    cell: ({ view }) => (
      <span class="stack-source soft">
        {view?.source !== undefined && <GitBranch aria-hidden="true" />}
        {view?.package !== undefined && <Package aria-hidden="true" />}
        {sourceText(view)}
      </span>
    ),
  },
];

export function StacksPage(): JSX.Element {
  const cluster = useCluster();
  const { data: views } = useQuery('stack.list', useAt(), [useTopic('stack')]);
  const events = useDeployments();
  const services = cluster.data?.services;
  const rows = useMemo(
    () => stackRows(services?.values() ?? [], views ?? [], events),
    [services, views, events],
  );
  const actions = useMayChange('stack.apply') && (
    <>
      <a class="button" href={href(['install'])}>
        Install a package
      </a>
      <a class="button" href={href(['follow'])}>
        Deploy from git
      </a>
      <a class="button primary" href={href(['deploy'])}>
        Deploy a stack
      </a>
    </>
  );
  const empty = (
    <Empty title="No stacks">
      A stack is a set of services that are deployed together, from a compose file, Kubernetes manifests or a
      Marathon definition.
      <Command args={['stack', 'deploy', '-c', 'compose.yaml', 'NAME']} />
    </Empty>
  );
  return (
    <Page title="Stacks" actions={actions}>
      <Card flush>
        <Loaded query={cluster}>
          {() => (
            <Table noun="stacks" rows={rows} columns={COLUMNS} keyOf={({ name }) => name} empty={empty} />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}
