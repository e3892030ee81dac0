/** Tokens, client certificates and sign-ins: the list, and revocation. */
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { type IdentityView, isActiveAdmin } from '../../../../model/access/identity.ts';
import { useOnce } from '../../api/actions.ts';
import { call } from '../../api/client.ts';
import { useQuery, useTopic } from '../../api/query.ts';
import { session } from '../../api/session.ts';
import { useStore } from '../../api/store.ts';
import { href, useNow } from '../../app/location.ts';
import { ActionButton, ActionDialog } from '../../ui/dialog.tsx';
import { Card, Page } from '../../ui/layout.tsx';
import { Empty, Loaded, Notice } from '../../ui/states.tsx';
import { Age, Badge } from '../../ui/status.tsx';
import { type Column, Table } from '../../ui/table.tsx';
import { toast } from '../../ui/toast.tsx';
import { CreateTokenDialog } from './create-token.tsx';
import { naturalCompare } from '../../../../presentation/format.ts';

const KINDS = {
  token: 'token',
  certificate: 'certificate',
  oidc: 'sign-in',
  revocation: 'revocation',
} as const;

interface RevokeProps {
  readonly identity: IdentityView;
  readonly isLastAdmin: boolean;
  readonly onClose: () => void;
}

function RevokeDialog({ identity: { id, name, kind }, isLastAdmin, onClose }: RevokeProps): JSX.Element {
  const { caller } = useStore(session);
  const [force, setForce] = useState(false);
  const once = useOnce(force);
  const needsForce = isLastAdmin && caller?.via !== 'socket';
  const apply = async (): Promise<void> => {
    const revoked = await call('identity.remove', { ref: id, force, once });
    toast(`Revoked ${name}`, revoked?.warnings);
  };
  return (
    <ActionDialog
      title={`Revoke the ${KINDS[kind]} ${name}`}
      command={['token', 'rm', ...(force ? ['--force'] : []), id]}
      confirm="Revoke"
      isDestructive
      apply={needsForce && !force ? null : apply}
      onClose={onClose}
    >
      {caller?.identityId === id && (
        <Notice severity="troubled" title="You are signed in with it">
          Your session ends at once.
        </Notice>
      )}
      <p>
        Every manager refuses it from now on, and its open pages, logs and terminals end. What was deployed
        with it keeps running.
      </p>
      {needsForce && (
        <label>
          <input
            type="checkbox"
            checked={force}
            onChange={({ currentTarget }) => setForce(currentTarget.checked)}
          />{' '}
          Revoke the last admin. A new one can then be created only on a manager's socket.
        </label>
      )}
    </ActionDialog>
  );
}

function Expiry({ identity: { status, expiresAt } }: { readonly identity: IdentityView }): JSX.Element {
  const nowMs = useNow();
  if (status === 'revoked') return <Badge>revoked</Badge>;
  if (status === 'expired' || (expiresAt ?? Infinity) <= nowMs)
    return <Badge severity="troubled">expired</Badge>;
  return expiresAt === null ? <span class="soft">never</span> : <Age ms={expiresAt} />;
}

export function TokensPage(): JSX.Element {
  const query = useQuery('identity.list', {}, [useTopic('identity')]);
  const { caller } = useStore(session);
  const rows = useMemo(
    () => (query.data ?? []).toSorted((a, b) => naturalCompare(a.name, b.name)),
    [query.data],
  );
  const admins = rows.filter(isActiveAdmin);
  const columns: readonly Column<IdentityView>[] = [
    {
      title: 'Name',
      value: ({ name }) => name,
      cell: ({ id, name }) => (
        <span class="row">
          <a class="name lines" href={href(['audit'], { user: name })} title="Show it in the audit log">
            {name}
          </a>
          {id === caller?.identityId && <Badge severity="notice">you</Badge>}
        </span>
      ),
    },
    { title: 'Role', value: ({ role }) => role },
    { title: 'Stacks', isMinor: true, value: ({ stacks }) => stacks?.join(', ') ?? 'all' },
    { title: 'Kind', isMinor: true, value: ({ kind }) => KINDS[kind] },
    {
      title: 'Created',
      isMinor: true,
      value: ({ meta }) => meta.createdAt,
      cell: ({ meta }) => <Age ms={meta.createdAt} />,
    },
    {
      title: 'Expires',
      value: ({ expiresAt }) => expiresAt ?? Number.MAX_SAFE_INTEGER,
      cell: (one) => <Expiry identity={one} />,
    },
    {
      title: 'Action',
      isNumeric: true,
      cell: (one) =>
        one.kind !== 'revocation' && (
          <ActionButton label="Revoke" needs="identity.remove">
            {(close) => (
              <RevokeDialog
                identity={one}
                isLastAdmin={admins.length === 1 && admins[0] === one}
                onClose={close}
              />
            )}
          </ActionButton>
        ),
    },
  ];
  const create = (
    <ActionButton label="Create token" needs="identity.create" isPrimary>
      {(close) => <CreateTokenDialog onClose={close} />}
    </ActionButton>
  );
  const empty = <Empty title="No tokens">A token gives a person or a CI job a role.</Empty>;
  return (
    <Page
      title="Tokens"
      subtitle="The tokens, client certificates and sign-ins that can reach the cluster"
      actions={create}
    >
      <Card flush>
        <Loaded query={query}>
          {() => <Table noun="tokens" rows={rows} columns={columns} keyOf={({ id }) => id} empty={empty} />}
        </Loaded>
      </Card>
    </Page>
  );
}
