/** The address and the secret of a stack's push hook. They are not in the page until this dialog opens. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { call } from '../../api/client.ts';
import { useRead } from '../../api/query.ts';
import { Command, Copyable } from '../../ui/command.tsx';
import { ActionButton, ActionDialog, Dialog } from '../../ui/dialog.tsx';
import { Loaded, Notice } from '../../ui/states.tsx';

export function HookDialog({
  stack,
  onClose,
}: {
  readonly stack: string;
  readonly onClose: () => void;
}): JSX.Element {
  const [round, setRound] = useState(0);
  const query = useRead(`${round}`, (signal) => call('source.hook', { stack, rotate: false }, { signal }));
  // A call that fails may have replaced the secret too.
  const rotate = (): Promise<unknown> =>
    call('source.hook', { stack, rotate: true }).finally(() => setRound(round + 1));
  return (
    <Dialog title={`Push hook of ${stack}`} onClose={onClose}>
      <p>
        Add this webhook to the repository in GitHub, GitLab, Bitbucket or Gitea. The cluster then notices a
        push at once.
      </p>
      <Loaded query={query}>
        {({ url, secret }) => (
          <>
            {url === '' ? (
              <Notice severity="troubled" title="The hook has no address yet">
                An admin can give the dashboard and the hook a host name:
                <Command args={['swarm', 'update', '--dashboard-host', 'HOST']} />
              </Notice>
            ) : (
              <div class="field">
                <span>URL</span>
                <Copyable text={url} label="the URL" />
              </div>
            )}
            <div class="field">
              <span>Secret</span>
              <Copyable text={secret} label="the secret" />
            </div>
          </>
        )}
      </Loaded>
      <div class="row end">
        <ActionButton label="Replace the secret" needs="source.hook">
          {(close) => (
            <ActionDialog
              title="Replace the hook's secret"
              command={['stack', 'hook', stack, '--rotate']}
              confirm="Replace"
              isDestructive
              apply={rotate}
              onClose={close}
            >
              <p>
                Until you enter the new secret in the repository's settings, a push waits for the next poll.
              </p>
            </ActionDialog>
          )}
        </ActionButton>
      </div>
    </Dialog>
  );
}
