/** The account menu of the top bar. */
import { ChevronDown, LogOut } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { errorMessage } from '../../../base/errors.ts';
import type { Caller } from '../../../model/access/caller.ts';
import { useQuery } from '../api/query.ts';
import { session } from '../api/session.ts';
import { useStore } from '../api/store.ts';
import { dateTimeText } from '../ui/format.ts';
import { Facts } from '../ui/layout.tsx';
import { Notice } from '../ui/states.tsx';
import { isRevocable, signOut } from './lifecycle.ts';

const WAYS: Readonly<Partial<Record<Caller['via'], string>>> = {
  socket: "the daemon's socket",
  token: 'a token',
  certificate: 'a client certificate',
  oidc: 'the identity provider',
};

function Account({ caller }: { readonly caller: Caller }): JSX.Element {
  const { name, role, stacks, via, expiresAt } = caller;
  const info = useQuery('info', {});
  const [failure, setFailure] = useState<string | null>(null);
  const leave = (): void =>
    void signOut(failure === null && isRevocable(caller)).catch((error: unknown) =>
      setFailure(errorMessage(error)),
    );
  return (
    <div class="stack">
      <div>
        <strong class="lines">{name}</strong>
        <p class="soft small">Signed in through {WAYS[via] ?? via}</p>
      </div>
      <Facts
        facts={[
          ['Role', role],
          ['Stacks', stacks?.join(', ') ?? 'all'],
          ['Expires', expiresAt === undefined ? 'never' : dateTimeText(expiresAt)],
          ['swarmd', info.data?.version ?? '…'],
        ]}
      />
      {failure !== null && (
        <Notice severity="troubled" title="Your token could not be revoked">
          It stays valid until it expires: {failure}
        </Notice>
      )}
      <button type="button" class="button" onClick={leave}>
        <LogOut aria-hidden="true" />
        {failure === null ? 'Sign out' : 'Sign out anyway'}
      </button>
    </div>
  );
}

export function AccountMenu(): JSX.Element | null {
  const { caller } = useStore(session);
  const [isOpen, setOpen] = useState(false);
  if (caller === null) return null;
  return (
    <>
      <button
        type="button"
        class="account-button"
        popovertarget="account"
        aria-label={`Account: ${caller.name}`}
      >
        <span class="account-initial" aria-hidden="true" data-initial={[...caller.name][0]?.toUpperCase()} />
        <span class="account-name">{caller.name}</span>
        <ChevronDown aria-hidden="true" />
      </button>
      <div
        id="account"
        class="account-menu"
        popover="auto"
        role="group"
        aria-label="Account"
        onToggle={({ currentTarget }) => setOpen(currentTarget.matches(':popover-open'))}
      >
        {isOpen && <Account caller={caller} />}
      </div>
    </>
  );
}
