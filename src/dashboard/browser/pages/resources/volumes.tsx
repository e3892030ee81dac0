/** The list of named volumes, and the page of one. */
import type { JSX } from 'preact';
import { counted } from '../../../../base/counted.ts';
import { hasCode } from '../../../../base/errors.ts';
import type { ApiResult } from '../../../../model/api.ts';
import type { NodeSummary } from '../../../../model/summary/api.ts';
import type { VolumeView } from '../../../../model/resource-api.ts';
import { transientWarning } from '../../../../model/volumes/hidden-paths.ts';
import { call } from '../../api/client.ts';
import { type Query, useQuery, useRead, useTopic } from '../../api/query.ts';
import { useServiceChanges } from './service-changes.ts';
import { useCluster } from '../../app/cluster.ts';
import { href, useNow, useParameter } from '../../app/location.ts';
import { bytesText, sentence } from '../../ui/format.ts';
import { Field } from '../../ui/form.tsx';
import { Card, Page } from '../../ui/layout.tsx';
import { Link } from '../../ui/links.tsx';
import { Empty, Loaded, NotFound, Notice } from '../../ui/states.tsx';
import { Age, Badge, Status } from '../../ui/status.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { useUnusedFilter } from './objects.tsx';
import { Names, UsersCard } from './users.tsx';
import { VolumeData, UnprotectedNotices } from './volume-data.tsx';
import {
  lastBackup,
  type NodeVolume,
  nodeVolumes,
  statusText,
  storageText,
  unprotectedOf,
} from '../../../../presentation/volumes.ts';

/** Conditions change without an event. */
const REFRESH_MS = 60_000;

function readVolumes(name: string | null, signal: AbortSignal): Promise<ApiResult<'volume.list'>> {
  return call('volume.list', { name, allNodes: true }, { signal }).catch((error: unknown) => {
    // `swarmd dashboard` may talk to a manager of 0.2.0, which lacks the parameter.
    if (!hasCode(error, 'INVALID_ARGUMENT')) throw error;
    return call('volume.list', { name }, { signal });
  });
}

function useVolumes(
  name: string | null,
  withSizes = true,
): { query: Query<ApiResult<'volume.list'>>; all: NodeVolume[] } {
  const period = Math.floor(useNow(REFRESH_MS) / REFRESH_MS);
  const changes = useServiceChanges(({ id, specVersion, running }): string =>
    query.data?.volumes.some(({ serviceIds }) => serviceIds.includes(id))
      ? `${specVersion} ${running}`
      : `${specVersion}`,
  );
  const query: Query<ApiResult<'volume.list'>> = useRead(
    `volumes ${name ?? ''}`,
    (signal) => readVolumes(name, signal),
    [useTopic('volume'), changes, period],
  );
  const { volumes = [] } = query.data ?? {};
  const places = volumes.map(({ nodeIds }) => nodeIds.join()).join();
  const sizes = useQuery('volume.measure', volumes.length === 0 || !withSizes ? null : { name }, [places]);
  const nodes = useCluster().data?.nodes;
  return { query, all: nodeVolumes(volumes, (id) => nodes?.get(id)?.name, sizes.data) };
}

/** The data of a stack that nothing protects. */
export function UnprotectedData({
  stack,
  services,
}: {
  readonly stack: string;
  readonly services: readonly { readonly id: string }[];
}): JSX.Element {
  const { query, all } = useVolumes(null, false);
  const transient =
    query.data?.transient?.filter(
      (one) => one.needsWarning && services.some(({ id }) => id === one.serviceId),
    ) ?? [];
  const { message, remedy } = transientWarning(transient);
  const isOwn = (one: NodeVolume): boolean =>
    unprotectedOf(one)?.stack === stack || services.some(({ id }) => one.volume.serviceIds.includes(id));
  return (
    <>
      <UnprotectedNotices all={all.filter(isOwn)} />
      {transient.length > 0 && (
        <Notice severity="troubled" title={counted(transient.length, 'unprotected anonymous volume')}>
          {sentence(message)} {sentence(remedy)}
        </Notice>
      )}
    </>
  );
}

const isUnused = ({ serviceIds }: VolumeView): boolean => serviceIds.length === 0;

function ageColumn(
  title: string,
  captureOf: (one: NodeVolume) => { at: number } | undefined,
): Column<NodeVolume> {
  const value = (one: NodeVolume): number => captureOf(one)?.at ?? 0;
  return { title, isMinor: true, value, cell: (one) => value(one) > 0 && <Age ms={value(one)} /> };
}

export function VolumesPage(): JSX.Element {
  const [{ query, all }, cluster] = [useVolumes(null), useCluster().data];
  const unused = all.filter(({ volume }) => isUnused(volume));
  const { isOn, tools } = useUnusedFilter(unused.length);
  const columns: readonly Column<NodeVolume>[] = [
    {
      title: 'Name',
      value: ({ volume }) => volume.name,
      cell: ({ volume }) => <Link kind="volume" name={volume.name} />,
    },
    { title: 'Storage', isMinor: true, value: ({ volume }) => storageText(volume) },
    {
      title: 'Node',
      value: ({ hostname }) => hostname,
      cell: ({ nodeId, hostname }) =>
        cluster?.nodes.has(nodeId) ? (
          <Link kind="node" id={nodeId} name={hostname} />
        ) : (
          <span class="soft">{hostname || 'none yet'}</span>
        ),
    },
    {
      title: 'Size',
      isNumeric: true,
      isMinor: true,
      value: ({ sizeBytes }) => sizeBytes ?? -1,
      cell: ({ sizeBytes }) => sizeBytes !== null && bytesText(sizeBytes),
    },
    {
      title: 'Used by',
      value: ({ volume }) => volume.serviceIds.map((id) => cluster?.services.get(id)?.name).join(' '),
      cell: ({ volume }) =>
        isUnused(volume) ? <Badge>unused</Badge> : <Names kind="service" ids={volume.serviceIds} />,
    },
    ageColumn('Last copy', ({ managed }) => managed?.copies[0]),
    ageColumn('Last backup', lastBackup),
    {
      title: 'Status',
      value: statusText,
      cell: (one) =>
        one.managed?.conditions.length || unprotectedOf(one)?.remedy ? (
          <Status severity="troubled">{statusText(one)}</Status>
        ) : (
          statusText(one)
        ),
    },
  ];
  const empty = isOn ? (
    <Empty title="No unused volumes" />
  ) : (
    <Empty title="No volumes">A node creates a volume when a task first mounts it.</Empty>
  );
  const { total = 0, volumes = [] } = query.data ?? {};
  return (
    <Page title="Volumes" subtitle="The data of a local volume stays on its node, and tasks return to it">
      {total > volumes.length && (
        <Notice severity="notice" title={`This list has ${volumes.length} of ${total} volumes`}>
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
                keyOf={({ volume, nodeId }) => `${volume.name} ${nodeId}`}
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

function VolumeDetails({
  volume,
  all,
}: {
  readonly volume: VolumeView;
  readonly all: readonly NodeVolume[];
}): JSX.Element {
  const cluster = useCluster();
  const [chosen, choose] = useParameter('node');
  const shown =
    all.find(({ nodeId }) => nodeId === chosen) ??
    all.find(({ managed }) => managed?.isRemoved === false) ??
    all[0];
  return (
    <>
      {volume.isLocal && volume.nodes > 1 && (
        <Notice severity="notice" title={`${volume.nodes} nodes have a volume of this name`}>
          Each has its own data.
        </Notice>
      )}
      {volume.keptFrom !== undefined && (
        <Notice severity="notice" title="This is data that was set aside">
          It was <Link kind="volume" name={volume.keptFrom} /> before a move, a restore or a failover, and
          stays until you remove it.
        </Notice>
      )}
      {all.length > 1 && (
        <Field label="Node">
          <select value={shown?.nodeId} onChange={({ currentTarget }) => choose(currentTarget.value)}>
            {all.map(({ nodeId, hostname }) => (
              <option key={nodeId} value={nodeId}>
                {hostname}
              </option>
            ))}
          </select>
        </Field>
      )}
      {shown !== undefined && shown.nodeId !== '' && <VolumeData key={shown.nodeId} one={shown} />}
      {volume.keptAs !== undefined && (
        <Card title="Kept data">
          {volume.keptAs.map((name) => (
            <p key={name}>
              <Link kind="volume" name={name} />
            </p>
          ))}
        </Card>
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
    </>
  );
}

export function VolumePage({ id }: { readonly id: string }): JSX.Element {
  const { query, all } = useVolumes(id);
  const volume = query.data?.volumes[0];
  return (
    <Page
      title={id}
      crumbs={[['Volumes', href(['volumes'])]]}
      status={
        volume && (
          <>
            <Badge>{storageText(volume)}</Badge>
            {isUnused(volume) && <Badge>unused</Badge>}
          </>
        )
      }
    >
      <Loaded query={query}>
        {() =>
          volume === undefined ? <NotFound kind="volume" /> : <VolumeDetails volume={volume} all={all} />
        }
      </Loaded>
    </Page>
  );
}
