/** The services that use a network, volume, config or secret. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import type { ReferenceKind, References } from '../../../../model/resource-api.ts';
import { type Query, useQuery } from '../../api/query.ts';
import { useServiceChanges } from './service-changes.ts';
import { useCluster } from '../../app/cluster.ts';
import { useAt } from '../../app/location.ts';
import { Card } from '../../ui/layout.tsx';
import { Link } from '../../ui/links.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import { ServiceTable } from '../services/service-table.tsx';
import { naturalCompare } from '../../../../presentation/format.ts';

const NAMES_SHOWN_MAX = 4;

/** By the id of the object. It is read again when a spec changes or a service leaves a state, such as waiting. */
export function useReferences(kind: ReferenceKind): Query<ReadonlyMap<string, References>> {
  const changes = useServiceChanges(({ specVersion, reason }) => `${specVersion} ${reason}`);
  const { data, error } = useQuery('reference.list', { kind, ...useAt() }, [changes]);
  return { data: useMemo(() => data && new Map(data.map((one) => [one.id, one])), [data]), error };
}

interface NamesProps {
  readonly kind: 'service' | 'node';
  readonly ids: readonly string[];
  /** How many there are, if `ids` are only some. */
  readonly total?: number;
}

/** The first few as links, and the number of the others. */
export function Names({ kind, ids, total = ids.length }: NamesProps): JSX.Element {
  const known = useCluster().data?.[`${kind}s`];
  const shown = ids
    .map((id) => ({ id, name: known?.get(id)?.name ?? id }))
    .sort((a, b) => naturalCompare(a.name, b.name))
    .slice(0, NAMES_SHOWN_MAX);
  return (
    <span class="resource-names">
      {shown.map((one) => (
        <Link key={one.id} kind={kind} id={one.id} name={one.name} />
      ))}
      {total > shown.length && <span class="soft">and {total - shown.length} more</span>}
    </span>
  );
}

export function UsersCard({ serviceIds, hasOthers }: Omit<References, 'id'>): JSX.Element {
  const cluster = useCluster();
  const others = 'Standalone containers, or services outside your stacks';
  return (
    <Card title="Used by" flush>
      {serviceIds.length === 0 ? (
        <Empty title={hasOthers === true ? others : 'No service'} />
      ) : (
        <>
          <Loaded query={cluster}>
            {({ services }) => <ServiceTable services={serviceIds.flatMap((id) => services.get(id) ?? [])} />}
          </Loaded>
          {hasOthers === true && <p class="table-foot soft">{others} use it too.</p>}
        </>
      )}
    </Card>
  );
}
