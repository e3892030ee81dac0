/** The repository that a stack follows, and what can be done with it. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { refText, shortCommit, type SourceView } from '../../../../model/follow/source.ts';
import { commitTitle } from '../../../../presentation/source.ts';
import { call } from '../../api/client.ts';
import { useMay } from '../../api/session.ts';
import { ActionButton, ActionDialog } from '../../ui/dialog.tsx';
import { Card, Facts } from '../../ui/layout.tsx';
import { Notice } from '../../ui/states.tsx';
import { Age, Status } from '../../ui/status.tsx';
import { toast } from '../../ui/toast.tsx';
import { sourceHealth } from '../stacks/stack-rows.ts';
import { Commits, showCommits } from './commits.tsx';
import { HookDialog } from './hook.tsx';
import { ValuesCard } from './values.tsx';

interface SourceProps {
  readonly stack: string;
  readonly source: SourceView;
}

function SyncDialog({ stack, source, onClose }: SourceProps & { readonly onClose: () => void }): JSX.Element {
  const [force, setForce] = useState(false);
  const apply = async (): Promise<void> => {
    // A build may take longer than anyone keeps a dialog open.
    const waiting = source.spec.project && ({ detach: true } as const);
    const { commit, changes, attempt } = await call('source.sync', { stack, force, ...waiting });
    if (waiting && attempt !== undefined) showCommits(stack);
    else toast(`Commit ${shortCommit(commit.id)} is ${changes === null ? 'already ' : ''}deployed`);
  };
  return (
    <ActionDialog
      title={`Sync ${stack}`}
      onClose={onClose}
      command={['stack', 'sync', ...(force ? ['--force'] : []), stack]}
      confirm="Sync"
      apply={apply}
    >
      <p>
        The leader fetches the {refText(source.spec)} now, and deploys its latest commit
        {force || source.applied.id === '' ? (
          ''
        ) : (
          <>
            {' '}
            unless that is still <code>{shortCommit(source.applied.id)}</code>
          </>
        )}
        .
      </p>
      <label class="row">
        <input type="checkbox" checked={force} onChange={() => setForce(!force)} />
        Also undo changes and rollbacks that were made by hand
      </label>
      {force && source.drift.length > 0 && (
        <Notice severity="troubled" title="These differences are undone">
          <span class="lines">{source.drift.join('\n')}</span>
        </Notice>
      )}
    </ActionDialog>
  );
}

export function SourceCard({ stack, source }: SourceProps): JSX.Element {
  const { spec, applied, problem, drift } = source;
  const { severity, state } = sourceHealth(source);
  const actions = (
    <>
      <ActionButton label="Push hook" needs="source.hook">
        {(close) => <HookDialog stack={stack} onClose={close} />}
      </ActionButton>
      <ActionButton label="Sync now" needs="source.sync">
        {(close) => <SyncDialog stack={stack} source={source} onClose={close} />}
      </ActionButton>
    </>
  );
  return (
    <Card title="Repository" actions={actions}>
      <Facts
        facts={[
          ['State', <Status severity={severity}>{state}</Status>],
          ['Follows', `${spec.url}, ${refText(spec)}`],
          [
            'Commit',
            applied.id !== '' && (
              <>
                <code>{shortCommit(applied.id)}</code> {commitTitle(applied)}
              </>
            ),
          ],
          ['Applied', applied.id !== '' && <Age ms={applied.at} />],
          ['Problem', problem?.commit === '' && problem.message],
          ['Differences', drift.join('\n')],
          ['Warnings', applied.warnings.join('\n')],
        ]}
      />
    </Card>
  );
}

export function CommitsTab({ stack, source }: SourceProps): JSX.Element {
  const hasValues = useMay('source.values') && source.spec.project !== undefined;
  return (
    <>
      <Commits stack={stack} />
      <div class="grid">
        <SourceCard stack={stack} source={source} />
        {hasValues && <ValuesCard stack={stack} />}
      </div>
    </>
  );
}
