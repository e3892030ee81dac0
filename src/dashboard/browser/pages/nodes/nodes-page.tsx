/** All nodes, as a map or a table. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { counted } from '../../../../base/counted.ts';
import type { NodeSummary } from '../../../../model/summary/api.ts';
import { type HostUsages, shareOf } from '../../../../model/samples/host.ts';
import { percentText } from '../../../../presentation/host-usage.ts';
import { useCluster } from '../../app/cluster.ts';
import { useParameter } from '../../app/location.ts';
import { Choice } from '../../ui/form.tsx';
import { Card, Page } from '../../ui/layout.tsx';
import { Link } from '../../ui/links.tsx';
import { Loaded } from '../../ui/states.tsx';
import { Status } from '../../ui/status.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { Findings } from '../overview/findings.tsx';
import { byName } from './map-layout.ts';
import { TaskMap } from './map.tsx';
import { RESOURCES, reservedOf, usedOf, useHostUsages } from './host-usage.tsx';
import { Conditions, roleOf, sizeOf, stateOf } from './node-parts.tsx';

const VIEWS = [
  ['map', 'Map'],
  ['table', 'Table'],
] as const;

const COLUMNS: readonly Column<NodeSummary>[] = [
  {
    title: 'Node',
    value: ({ name }) => name,
    cell: ({ id, name }) => <Link kind="node" id={id} name={name} />,
  },
  {
    title: 'State',
    value: (node) => [stateOf(node), ...(node.conditions ?? [])].join(' '),
    cell: (node) => (
      <div class="row">
        <Status severity={node.severity}>{stateOf(node)}</Status>
        <Conditions node={node} />
      </div>
    ),
  },
  { title: 'Role', value: roleOf },
  { title: 'Tasks', value: ({ tasks }) => tasks, isNumeric: true },
  {
    title: 'Size',
    value: ({ nanoCpus }) => nanoCpus,
    cell: (node) => <span class="nowrap">{sizeOf(node)}</span>,
    isMinor: true,
  },
];

function usageColumns(usages: HostUsages): Column<NodeSummary>[] {
  return RESOURCES.flatMap((resource): Column<NodeSummary>[] => {
    const used: Column<NodeSummary> = {
      title: resource,
      value: ({ id }) => shareOf(usedOf(usages[id], resource)) ?? -1,
      cell: ({ id }) => percentText(usedOf(usages[id], resource)),
      isNumeric: true,
      isMinor: true,
    };
    const reserved: Column<NodeSummary> = {
      title: `${resource} reserved`,
      value: (node) => shareOf(reservedOf(node, resource)) ?? 0,
      cell: (node) => percentText(reservedOf(node, resource)),
      isNumeric: true,
      isMinor: true,
    };
    return resource === 'CPU' || resource === 'Memory' ? [used, reserved] : [used];
  });
}

function NodeTable({ nodes }: { readonly nodes: readonly NodeSummary[] }): JSX.Element {
  const usages = useHostUsages();
  const columns = useMemo(() => [...COLUMNS, ...usageColumns(usages)], [usages]);
  return <Table noun="nodes" rows={nodes} columns={columns} keyOf={({ id }) => id} />;
}

export function NodesPage(): JSX.Element {
  const cluster = useCluster();
  const [view, setView] = useParameter('view', 'map');
  const nodes = useMemo(
    () => [...(cluster.data?.nodes.values() ?? [])].toSorted(byName),
    [cluster.data?.nodes],
  );
  const totals = [
    `${nodes.filter(({ state }) => state === 'ready').length} of ${counted(nodes.length, 'node')} ready`,
    counted(nodes.filter(({ role }) => role === 'manager').length, 'manager'),
    counted(
      nodes.reduce((sum, { tasks }) => sum + tasks, 0),
      'task',
    ),
  ];
  return (
    <Page
      title="Nodes"
      subtitle={cluster.data && totals.join(' · ')}
      actions={<Choice label="View" options={VIEWS} value={view} onChange={setView} />}
    >
      <Findings shows={({ kind, id }) => kind === 'node' || (kind === 'cluster' && id === '')} />
      {view === 'table' ? (
        <Loaded query={cluster}>
          {() => (
            <Card flush>
              <NodeTable nodes={nodes} />
            </Card>
          )}
        </Loaded>
      ) : (
        <TaskMap filter={{}} />
      )}
    </Page>
  );
}
