/** Modal dialogs, and the one through which every change is made. */
import { X } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type SwarmdError, toSwarmdError } from '../../../base/errors.ts';
import type { Operation } from '../../../model/access/permissions.ts';
import { useMay } from '../api/session.ts';
import { useAt } from '../app/location.ts';
import { Command } from './command.tsx';
import { Failure } from './states.tsx';

interface DialogProps {
  readonly title: string;
  readonly onClose: () => void;
  readonly children?: ComponentChildren;
}

/** Open while it is rendered. */
export function Dialog({ title, onClose, children }: DialogProps): JSX.Element {
  const dialog = useRef<HTMLDialogElement>(null);
  const id = useId();
  useLayoutEffect(() => {
    const [opener, element] = [document.activeElement, dialog.current];
    element?.showModal();
    element?.querySelector<HTMLElement>('input, textarea, select')?.focus();
    return () => {
      element?.close();
      if (opener instanceof HTMLElement) opener.focus();
    };
  }, []);
  // A dismissed file picker sends the same event.
  const cancel = ({ target }: Event): void => {
    if (target === dialog.current) onClose();
  };
  return (
    <dialog ref={dialog} class="dialog" aria-labelledby={id} onCancel={cancel}>
      <div class="card-head">
        <h2 id={id}>{title}</h2>
        <button type="button" class="icon-button" aria-label="Close" onClick={onClose}>
          <X aria-hidden="true" />
        </button>
      </div>
      <div class="card-body stack">{children}</div>
    </dialog>
  );
}

interface ActionDialogProps extends DialogProps {
  /** The words after `swarmd` of the equivalent command. */
  readonly command: readonly string[];
  /** The label of the button that applies it. */
  readonly confirm: string;
  readonly isDestructive?: boolean;
  /** Makes the change; null while it is not ready. The dialog closes if it succeeds. */
  readonly apply: (() => Promise<unknown>) | null;
}

/** A form with its forecast as children, and the equivalent command. A failure leaves it open with its input. */
export function ActionDialog(props: ActionDialogProps): JSX.Element {
  const { title, onClose, command, confirm, isDestructive = false, apply, children } = props;
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<SwarmdError | null>(null);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (apply === null || isBusy) return;
    setBusy(true);
    setError(null);
    try {
      await apply();
      onClose();
    } catch (cause) {
      setError(toSwarmdError(cause));
    }
    setBusy(false);
  };
  return (
    <Dialog title={title} onClose={onClose}>
      <form class="stack" onSubmit={(event) => void submit(event)}>
        {children}
        <div class="field">
          <span>Equivalent command</span>
          <Command args={command} />
        </div>
        {error !== null && <Failure error={error} />}
        <div class="row end">
          <button type="button" class="button" onClick={onClose}>
            Cancel
          </button>
          <button
            type="submit"
            class={isDestructive ? 'button danger' : 'button primary'}
            disabled={apply === null || isBusy}
          >
            {confirm}
          </button>
        </div>
      </form>
    </Dialog>
  );
}

/** Whether to offer a change: the role allows it, and the page shows the present. */
export function useMayChange(operation: Operation): boolean {
  const may = useMay(operation);
  return useAt().at === undefined && may;
}

interface ActionButtonProps {
  readonly label: string;
  readonly needs: Operation;
  readonly isPrimary?: boolean;
  /** Renders the dialog that it opens. */
  readonly children: (close: () => void) => ComponentChildren;
}

/** A button that opens a dialog. It is absent unless {@link useMayChange}. */
export function ActionButton({
  label,
  needs,
  isPrimary = false,
  children,
}: ActionButtonProps): JSX.Element | null {
  const [isOpen, setOpen] = useState(false);
  if (!useMayChange(needs)) return null;
  return (
    <>
      <button type="button" class={isPrimary ? 'button primary' : 'button'} onClick={() => setOpen(true)}>
        {label}
      </button>
      {isOpen && children(() => setOpen(false))}
    </>
  );
}
