/** The list of named volumes, and the page of one. */
import type { JSX } from 'preact';
import type { ApiResult } from '../../../../model/api.ts';
import type { NodeSummary } from '../../../../model/summary/api.ts';
import type { VolumeView } from '../../../../model/resource-api.ts';
import { type Query, useQuery, useTopic } from '../../api/query.ts';
import { useServiceChanges } from './service-changes.ts';
import { useCluster } from '../../app/cluster.ts';
import { href } from '../../app/location.ts';
import { shellWord } from '../../ui/command-line.ts';
import { Copyable } from '../../ui/command.tsx';
import { Card, Page } from '../../ui/layout.tsx';
import { Link } from '../../ui/links.tsx';
import { Empty, Loaded, NotFound, Notice } from '../../ui/states.tsx';
import { Badge, Status } from '../../ui/status.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { useUnusedFilter } from './objects.tsx';
import { Names, UsersCard } from './users.tsx';
import { naturalCompare } from '../../../../presentation/format.ts';

function useVolumes(name: string | null): Query<ApiResult<'volume.list'>> {
  const changes = useServiceChanges(({ id, specVersion, running }): string =>
    query.data?.volumes.some(({ serviceIds }) => serviceIds.includes(id))
      ? `${specVersion} ${running}`
      : `${specVersion}`,
  );
  const query: Query<ApiResult<'volume.list'>> = useQuery('volume.list', { name }, [
    useTopic('volume'),
    changes,
  ]);
  return query;
}

const isUnused = ({ serviceIds }: VolumeView): boolean => serviceIds.length === 0;

function storageOf({ isLocal, driver }: VolumeView): string {
  if (isLocal) return 'local';
  return driver === '' || driver === 'local' ? 'network or memory' : driver;
}

export function VolumesPage(): JSX.Element {
  const [query, cluster] = [useVolumes(null), useCluster().data];
  const all = (query.data?.volumes ?? []).toSorted((a, b) => naturalCompare(a.name, b.name));
  const unused = all.filter(isUnused);
  const { isOn, tools } = useUnusedFilter(unused.length);
  const columns: readonly Column<VolumeView>[] = [
    { title: 'Name', value: ({ name }) => name, cell: ({ name }) => <Link kind="volume" name={name} /> },
    { title: 'Storage', isMinor: true, value: storageOf },
    {
      title: 'Nodes',
      value: ({ nodeIds }) => nodeIds.map((id) => cluster?.nodes.get(id)?.name).join(' '),
      cell: ({ nodeIds, nodes }) =>
        nodes === 0 ? <span class="soft">none yet</span> : <Names kind="node" ids={nodeIds} total={nodes} />,
    },
    {
      title: 'Used by',
      value: ({ serviceIds }) => serviceIds.map((id) => cluster?.services.get(id)?.name).join(' '),
      cell: (volume) =>
        isUnused(volume) ? <Badge>unused</Badge> : <Names kind="service" ids={volume.serviceIds} />,
    },
  ];
  const empty = isOn ? (
    <Empty title="No unused volumes" />
  ) : (
    <Empty title="No volumes">A node creates a volume when a task first mounts it.</Empty>
  );
  const total = query.data?.total ?? 0;
  return (
    <Page title="Volumes" subtitle="The data of a local volume stays on its node, and tasks return to it">
      {total > all.length && (
        <Notice severity="notice" title={`This list has ${all.length} of ${total} volumes`}>
          Those that services use come first.
        </Notice>
      )}
      <Card flush>
        <div class="resource-table">
          <Loaded query={query}>
            {() => (
              <Table
                noun="volumes"
                rows={isOn ? unused : all}
                columns={columns}
                keyOf={({ name }) => name}
                tools={tools}
                empty={empty}
              />
            )}
          </Loaded>
        </div>
      </Card>
    </Page>
  );
}

const nodeColumns: readonly Column<NodeSummary>[] = [
  {
    title: 'Node',
    value: ({ name }) => name,
    cell: ({ id, name }) => <Link kind="node" id={id} name={name} />,
  },
  {
    title: 'State',
    value: ({ state }) => state,
    cell: ({ severity, state }) => <Status severity={severity}>{state}</Status>,
  },
  { title: 'Availability', value: ({ availability }) => availability },
];

function VolumeDetails({ volume }: { readonly volume: VolumeView }): JSX.Element {
  const cluster = useCluster();
  return (
    <>
      {volume.isLocal && volume.nodes > 1 && (
        <Notice severity="notice" title={`${volume.nodes} nodes have a volume of this name`}>
          Each has its own data. swarmd never copies it.
        </Notice>
      )}
      <UsersCard serviceIds={volume.serviceIds} />
      <Card title="Nodes that hold it" flush>
        <Loaded query={cluster}>
          {({ nodes }) => (
            <Table
              noun="nodes"
              rows={volume.nodeIds.flatMap((id) => nodes.get(id) ?? [])}
              columns={nodeColumns}
              keyOf={({ id }) => id}
              empty={<Empty title="No node has it yet" />}
            />
          )}
        </Loaded>
      </Card>
      {isUnused(volume) && (
        <Card title="Removing it">
          <div class="stack">
            <p>
              A volume belongs to its node's engine, where a standalone container may still use it. To delete
              it with its data, run this on each of these nodes:
            </p>
            <Copyable text={`docker volume rm ${shellWord(volume.name)}`} label="the command" />
          </div>
        </Card>
      )}
    </>
  );
}

export function VolumePage({ id }: { readonly id: string }): JSX.Element {
  const query = useVolumes(id);
  const volume = query.data?.volumes[0];
  return (
    <Page
      title={id}
      crumbs={[['Volumes', href(['volumes'])]]}
      status={
        volume && (
          <>
            <Badge>{storageOf(volume)}</Badge>
            {isUnused(volume) && <Badge>unused</Badge>}
          </>
        )
      }
    >
      <Loaded query={query}>
        {() => (volume === undefined ? <NotFound kind="volume" /> : <VolumeDetails volume={volume} />)}
      </Loaded>
    </Page>
  );
}
