/** The sign-in: a page at the start, and a dialog above the open page once a session has ended. */
import { LogIn } from 'lucide-preact';
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type SwarmdError, toSwarmdError } from '../../../base/errors.ts';
import { parseToken } from '../../../model/access/token.ts';
import { call } from '../api/client.ts';
import { useRead } from '../api/query.ts';
import { isServedByCommand, session } from '../api/session.ts';
import { useStore } from '../api/store.ts';
import { ThemeButton } from '../app/theme.tsx';
import { Command } from '../ui/command.tsx';
import { Dialog } from '../ui/dialog.tsx';
import { Field } from '../ui/form.tsx';
import { Failure, Notice } from '../ui/states.tsx';
import { signInWithToken, signOut } from './lifecycle.ts';
import { beginWithProvider, PROVIDER_TAB } from './provider.ts';

/** The managers' advice is worded for the command line. */
function forBrowser(message: string): string {
  return message.replace('run "swarmd login" again', 'sign in again');
}

function CommandHelp({ reason }: { readonly reason: string }): JSX.Element {
  return (
    <>
      <p>
        Open the address that <code>swarmd dashboard</code> printed. It holds a token, which changes each time
        the command starts.
      </p>
      <Command args={['dashboard']} />
      {reason !== '' && !reason.includes('swarmd dashboard') && <p class="soft small">{reason}</p>}
    </>
  );
}

function SignInForm({
  reason,
  keepsPage,
}: {
  readonly reason: string;
  readonly keepsPage: boolean;
}): JSX.Element {
  const status = useRead('provider', (signal) => call('oidc.status', {}, { signal, token: '' }));
  // If the managers cannot say, the button reports why.
  const provider = status.data?.hasProvider ?? status.error !== null;
  const [token, setToken] = useState('');
  const [error, setError] = useState<SwarmdError | null>(null);
  const [isBusy, setBusy] = useState(false);
  const attempt = async (signIn: () => Promise<void>): Promise<void> => {
    setBusy(true);
    try {
      await signIn();
    } catch (cause) {
      setError(toSwarmdError(cause));
    }
    setBusy(false);
  };
  const withToken = (event: Event): void => {
    event.preventDefault();
    void attempt(async () => {
      // Other text may be a password, or not fit into a header.
      parseToken(token.trim());
      await signInWithToken(token.trim());
    });
  };
  const withProvider = (): void => {
    if (keepsPage) open(`/${PROVIDER_TAB}`, '_blank', 'noopener');
    else void attempt(() => beginWithProvider(false));
  };
  return (
    <>
      {error === null && reason !== '' && (
        <Notice severity="troubled" title="You are not signed in">
          {forBrowser(reason)}
        </Notice>
      )}
      {error?.code === 'UNAUTHENTICATED' ? (
        <Notice severity="broken" title="The sign-in was refused">
          {error.message}
        </Notice>
      ) : (
        error !== null && <Failure error={error} />
      )}
      {provider && (
        <>
          <button
            type="button"
            class="button primary sign-in-button"
            disabled={isBusy}
            onClick={withProvider}
          >
            <LogIn aria-hidden="true" />
            Continue with your identity provider
          </button>
          <p class="sign-in-or">or</p>
        </>
      )}
      <form class="stack" onSubmit={withToken}>
        <Field label="Token">
          <input
            type="password"
            class="mono sign-in-token"
            placeholder="SWMAPI-1-…"
            autocomplete="current-password"
            required
            value={token}
            onInput={({ currentTarget }) => setToken(currentTarget.value)}
          />
        </Field>
        <button
          type="submit"
          class={provider ? 'button sign-in-button' : 'button primary sign-in-button'}
          disabled={isBusy}
        >
          Sign in
        </button>
      </form>
      <div class="field small">
        <p class="soft">No token yet? An admin creates one on a manager:</p>
        <Command args={['token', 'create', '--name', 'NAME', '--role', 'viewer']} />
      </div>
    </>
  );
}

export function SignInPage(): JSX.Element | null {
  const { status, reason } = useStore(session);
  const title = status === 'checking' ? 'Waiting for the cluster' : 'Sign in';
  const isBlank = status === 'checking' && reason === '';
  useEffect(() => {
    if (!isBlank) document.title = `${title} – swarmd`;
  }, [title, isBlank]);
  if (isBlank) return null;
  return (
    <main class="sign-in">
      <span class="sign-in-theme">
        <ThemeButton />
      </span>
      <p class="brand">
        <img src="/icon.svg" alt="" />
        swarmd
      </p>
      <div class="card stack">
        <div>
          <h1>{title}</h1>
          <p class="soft">{location.host}</p>
        </div>
        {status === 'checking' ? (
          <>
            <Notice severity="broken" title="Your sign-in cannot be checked">
              {reason}
            </Notice>
            <p class="soft">
              {isServedByCommand
                ? 'This needs swarmd dashboard and its daemon to be running.'
                : 'This needs a majority of the managers to be reachable.'}{' '}
              This page keeps trying.
            </p>
          </>
        ) : isServedByCommand ? (
          <CommandHelp reason={reason} />
        ) : (
          <SignInForm reason={reason} keepsPage={false} />
        )}
      </div>
    </main>
  );
}

/** The dialog can be closed, so that a person who cannot sign in again can still copy their text. */
export function EndedSession(): JSX.Element {
  const { caller, reason } = useStore(session);
  const [isOpen, setOpen] = useState(true);
  // Another open dialog covers the notice's button, so submitting any form asks again.
  useEffect(() => {
    const ask = (): void => setOpen(true);
    addEventListener('submit', ask);
    return () => removeEventListener('submit', ask);
  }, []);
  return (
    <>
      <Notice severity="broken" title="Your session has ended">
        <span class="row">
          This page shows the last known state.
          <button type="button" class="button" onClick={() => setOpen(true)}>
            Sign in again
          </button>
        </span>
      </Notice>
      {isOpen && (
        <Dialog title="Your session has ended" onClose={() => setOpen(false)}>
          <p>
            Sign in again as <strong>{caller?.name}</strong> to continue. What you have typed is kept.
          </p>
          {isServedByCommand ? <CommandHelp reason={reason} /> : <SignInForm reason={reason} keepsPage />}
          <div class="row end">
            <button type="button" class="button" onClick={() => void signOut(false)}>
              Discard and sign out
            </button>
          </div>
        </Dialog>
      )}
    </>
  );
}
