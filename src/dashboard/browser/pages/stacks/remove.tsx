/** Removes a stack. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { SwarmdError } from '../../../../base/errors.ts';
import type { StackView } from '../../../../model/stack/api.ts';
import { useOnce } from '../../api/actions.ts';
import { call } from '../../api/client.ts';
import { href } from '../../app/location.ts';
import { ActionDialog } from '../../ui/dialog.tsx';
import { Field } from '../../ui/form.tsx';
import { Facts } from '../../ui/layout.tsx';
import { Notice } from '../../ui/states.tsx';
import { toast } from '../../ui/toast.tsx';
import { useRoutes } from '../routes/use-routes.ts';
import type { StackRow } from './stack-rows.ts';

interface RemoveProps {
  readonly row: StackRow;
  readonly view: StackView;
  readonly onClose: () => void;
}

export function RemoveStackDialog({ row, view, onClose }: RemoveProps): JSX.Element {
  const { name: stack, services } = row;
  const { networks, configs, secrets } = view.objects;
  const [typed, setTyped] = useState('');
  const routes = useRoutes({ stack }).data ?? [];
  const once = useOnce();
  const apply = async (): Promise<void> => {
    // The method takes no version. A stack that is gone is left to it: an earlier try may have succeeded.
    const latest = await call('stack.inspect', { stack }).catch(() => view);
    if (latest.revision !== view.revision)
      throw new SwarmdError('CONFLICT', `revision ${latest.revision} was just deployed; check what it added`);
    const { warnings, notes = [] } = await call('stack.remove', { stack, once });
    toast(`Removed ${stack}`, [...warnings, ...notes]);
    location.hash = href(['stacks']);
  };
  return (
    <ActionDialog
      title={`Remove ${stack}`}
      onClose={onClose}
      command={['stack', 'rm', stack]}
      confirm="Remove"
      isDestructive
      apply={typed === stack ? apply : null}
    >
      <Notice severity="troubled" title="This cannot be rolled back">
        The stack's revisions and secrets are removed with it. Volumes and values outside git stay, as does
        whatever another stack uses.
      </Notice>
      <Facts
        facts={[
          [
            'Tasks that stop',
            services.reduce((sum, { mode, running }) => sum + (mode === 'selector' ? 0 : running), 0),
          ],
          ['Services', view.objects.services.join(', ')],
          ['Routes', routes.map(({ key }) => key).join(', ')],
          ['Networks', networks.join(', ')],
          ['Configs', configs.join(', ')],
          ['Secrets', secrets.join(', ')],
        ]}
      />
      <Field label={`Type ${stack} to confirm`}>
        <input
          value={typed}
          autocomplete="off"
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        />
      </Field>
    </ActionDialog>
  );
}
