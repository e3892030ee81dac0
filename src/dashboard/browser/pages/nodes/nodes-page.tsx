/** All nodes, as a map or a table. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { counted } from '../../../../base/counted.ts';
import type { NodeSummary } from '../../../../model/summary/api.ts';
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
import { CpuMeter, MemoryMeter, roleOf, sizeOf, stateOf } from './node-parts.tsx';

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
    value: stateOf,
    cell: (node) => <Status severity={node.severity}>{stateOf(node)}</Status>,
  },
  { title: 'Role', value: roleOf },
  { title: 'Tasks', value: ({ tasks }) => tasks, isNumeric: true },
  { title: 'Size', value: ({ nanoCpus }) => nanoCpus, cell: sizeOf, isMinor: true },
  {
    title: 'CPU reserved',
    value: (node) => node.reservedNanoCpus / node.nanoCpus || 0,
    cell: (node) => <CpuMeter node={node} />,
    isMinor: true,
  },
  {
    title: 'Memory reserved',
    value: (node) => node.reservedMemoryBytes / node.memoryBytes || 0,
    cell: (node) => <MemoryMeter node={node} />,
    isMinor: true,
  },
];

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
      <Findings nodes={nodes} services={[]} isCluster />
      {view === 'table' ? (
        <Loaded query={cluster}>
          {() => (
            <Card flush>
              <Table noun="nodes" rows={nodes} columns={COLUMNS} keyOf={({ id }) => id} />
            </Card>
          )}
        </Loaded>
      ) : (
        <TaskMap filter={{}} />
      )}
    </Page>
  );
}
