/** The list and the page that networks, configs and secrets have in common. */
import type { ComponentChildren, JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { isInScope } from '../../../../model/access/caller.ts';
import { STACK_LABEL } from '../../../../model/meta.ts';
import type { Config, Network, Secret } from '../../../../model/objects.ts';
import type { ReferenceKind, References } from '../../../../model/resource-api.ts';
import { useOnce } from '../../api/actions.ts';
import { call } from '../../api/client.ts';
import type { Query } from '../../api/query.ts';
import { session } from '../../api/session.ts';
import { useStore } from '../../api/store.ts';
import { useCluster } from '../../app/cluster.ts';
import { href, place, useParameter } from '../../app/location.ts';
import { ActionButton, ActionDialog } from '../../ui/dialog.tsx';
import { Choice } from '../../ui/form.tsx';
import { Card, type Fact, Facts, Page } from '../../ui/layout.tsx';
import { Link } from '../../ui/links.tsx';
import { Empty, Failure, Loaded, NotFound } from '../../ui/states.tsx';
import { Age, Badge } from '../../ui/status.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { toast } from '../../ui/toast.tsx';
import { Names, UsersCard, useReferences } from './users.tsx';
import { naturalCompare } from '../../../../presentation/format.ts';

type Resource = Network | Config | Secret;

const TITLES = { network: 'Networks', config: 'Configs', secret: 'Secrets' } as const;
const LOSSES = {
  network: 'Its subnet becomes free.',
  config: 'Its content is deleted, unless a revision of a stack needs it.',
  secret: 'Its value is deleted, unless a revision of a stack needs it.',
} as const;

const stackOf = ({ spec }: Resource): string => spec.labels[STACK_LABEL] ?? '';

/** A scoped caller cannot know that about an object which is only shared with it. The ingress network always stays. */
function useIsUnused({ data }: Query<ReadonlyMap<string, References>>): (object: Resource) => boolean {
  const { caller } = useStore(session);
  return (object) =>
    data?.has(object.id) === false &&
    caller !== null &&
    isInScope(caller, stackOf(object)) &&
    !('ingress' in object.spec && object.spec.ingress);
}

interface RemovalProps {
  readonly kind: ReferenceKind;
  readonly object: Resource;
}

function RemoveDialog({
  kind,
  object,
  onClose,
}: RemovalProps & { readonly onClose: () => void }): JSX.Element {
  const [once, { name }, stack] = [useOnce(), object.spec, stackOf(object)];
  const apply = async (): Promise<void> => {
    await call(`${kind}.remove`, { ref: object.id, once });
    toast(`Removed ${name}`);
    if (place.value.segments[0] === kind) location.hash = href([`${kind}s`]);
  };
  return (
    <ActionDialog
      title={`Remove ${kind} ${name}`}
      command={[kind, 'rm', name]}
      confirm="Remove"
      isDestructive
      apply={apply}
      onClose={onClose}
    >
      <p>No service uses it, so no task is affected. {LOSSES[kind]}</p>
      {stack !== '' && (
        <p>
          It belongs to the stack {stack}. If that stack's file still has it, the next deployment creates it
          again.
        </p>
      )}
    </ActionDialog>
  );
}

function RemoveButton({ kind, object }: RemovalProps): JSX.Element {
  return (
    <ActionButton label="Remove" needs={`${kind}.remove`}>
      {(close) => <RemoveDialog kind={kind} object={object} onClose={close} />}
    </ActionButton>
  );
}

/** The choice between all rows and the unused ones, which is in the address. */
export function useUnusedFilter(count: number): {
  readonly isOn: boolean;
  readonly tools: JSX.Element | undefined;
} {
  const [show, setShow] = useParameter('show', 'all');
  const isOn = show === 'unused';
  const options = [
    ['all', 'All'],
    ['unused', `Unused (${count})`],
  ] as const;
  return {
    isOn,
    tools:
      count > 0 || isOn ? (
        <Choice label="Show" options={options} value={show} onChange={setShow} />
      ) : undefined,
  };
}

interface ListProps<T> {
  readonly kind: ReferenceKind;
  readonly query: Query<readonly T[]>;
  readonly subtitle: string;
  /** Those of this kind alone. */
  readonly columns?: readonly Column<T>[];
  readonly actions?: ComponentChildren;
}

export function ResourceList<T extends Resource>({
  kind,
  query,
  subtitle,
  columns = [],
  actions,
}: ListProps<T>): JSX.Element {
  const references = useReferences(kind);
  const isUnused = useIsUnused(references);
  const services = useCluster().data?.services;
  const all = useMemo(
    () => (query.data ?? []).toSorted((a, b) => naturalCompare(a.spec.name, b.spec.name)),
    [query.data],
  );
  const unused = all.filter(isUnused);
  const { isOn, tools } = useUnusedFilter(unused.length);
  const usersOf = ({ id }: T): readonly string[] => references.data?.get(id)?.serviceIds ?? [];
  const usersCell = (object: T): ComponentChildren => {
    if (isUnused(object))
      return (
        <span class="row">
          <Badge>unused</Badge>
          <span class="spacer" />
          <RemoveButton kind={kind} object={object} />
        </span>
      );
    if (usersOf(object).length > 0) return <Names kind="service" ids={usersOf(object)} />;
    return references.data?.has(object.id) === true && <span class="soft">containers or other stacks</span>;
  };
  const shown: readonly Column<T>[] = [
    {
      title: 'Name',
      value: ({ spec }) => spec.name,
      cell: ({ id, spec }) => <Link kind={kind} id={id} name={spec.name} />,
    },
    {
      title: 'Stack',
      isMinor: true,
      value: stackOf,
      cell: (one) => stackOf(one) !== '' && <Link kind="stack" name={stackOf(one)} />,
    },
    ...columns,
    {
      title: 'Created',
      isMinor: true,
      value: ({ meta }) => meta.createdAt,
      cell: ({ meta }) => <Age ms={meta.createdAt} />,
    },
    {
      title: 'Used by',
      value: (one) =>
        usersOf(one)
          .map((id) => services?.get(id)?.name)
          .join(' '),
      cell: usersCell,
    },
  ];
  const empty = isOn ? (
    <Empty title={`No unused ${kind}s`} />
  ) : (
    <Empty title={`No ${kind}s`}>Deploying a stack creates those that its file declares.</Empty>
  );
  return (
    <Page title={TITLES[kind]} subtitle={subtitle} actions={actions}>
      {query.error === null && references.error !== null && references.data === undefined && (
        <Failure error={references.error} />
      )}
      <Card flush>
        <div class="resource-table">
          <Loaded query={query}>
            {() => (
              <Table
                noun={`${kind}s`}
                rows={isOn ? unused : all}
                columns={shown}
                keyOf={({ id }) => id}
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

export function pairsText(pairs: Readonly<Record<string, string>>): string {
  return Object.entries(pairs)
    .filter(([key]) => key !== STACK_LABEL)
    .map(([key, value]) => `${key}=${value}`)
    .join('\n');
}

interface DetailProps<T> {
  readonly kind: ReferenceKind;
  /** An id or a name. */
  readonly id: string;
  /** The list of this kind: an object that is removed leaves it, without an error. */
  readonly query: Query<readonly T[]>;
  readonly facts: (object: T) => readonly Fact[];
  readonly children?: (object: T) => ComponentChildren;
}

export function ResourcePage<T extends Resource>({
  kind,
  id,
  query,
  facts,
  children,
}: DetailProps<T>): JSX.Element {
  const references = useReferences(kind);
  const object = query.data?.find((one) => one.id === id) ?? query.data?.find(({ spec }) => spec.name === id);
  const isUnused = useIsUnused(references);
  const unused = object !== undefined && isUnused(object);
  const details = (found: T): JSX.Element => (
    <>
      <Card title="Details">
        <Facts
          facts={[
            ['ID', <code>{found.id}</code>],
            ['Stack', stackOf(found) !== '' && <Link kind="stack" name={stackOf(found)} />],
            ['Created', <Age ms={found.meta.createdAt} />],
            ...facts(found),
            ['Labels', pairsText(found.spec.labels)],
          ]}
        />
      </Card>
      <Loaded query={references}>{(byId) => <UsersCard serviceIds={[]} {...byId.get(found.id)} />}</Loaded>
      {children?.(found)}
    </>
  );
  return (
    <Page
      title={object?.spec.name ?? id}
      crumbs={[[TITLES[kind], href([`${kind}s`])]]}
      status={unused && <Badge>unused</Badge>}
      actions={unused && <RemoveButton kind={kind} object={object} />}
    >
      <Loaded query={query}>
        {() => (object === undefined ? <NotFound kind={kind} /> : details(object))}
      </Loaded>
    </Page>
  );
}
