/** Asks before input is thrown away. */
import type { JSX } from 'preact';
import { Dialog } from '../../ui/dialog.tsx';

interface ConfirmProps {
  readonly title: string;
  readonly confirm: string;
  readonly onConfirm: () => void;
  readonly onClose: () => void;
}

export function Confirm({ title, confirm, onConfirm, onClose }: ConfirmProps): JSX.Element {
  const accept = (): void => {
    onClose();
    onConfirm();
  };
  return (
    <Dialog title={title} onClose={onClose}>
      <p>What you entered is lost. Nothing changes in the cluster.</p>
      <div class="row end">
        <button type="button" class="button" onClick={onClose}>
          Cancel
        </button>
        <button type="button" class="button danger" onClick={accept}>
          {confirm}
        </button>
      </div>
    </Dialog>
  );
}
