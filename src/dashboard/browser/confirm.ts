/** The confirmation dialog: previews the effects of an action before it is applied. */
import { h, type JSX, type TargetedEvent } from 'preact';
import type { ActionOffer, Plan, ActionRequest } from '../views.ts';
import { applyAction, planAction } from './api.ts';

/** The state of an open dialog. */
export interface Confirmation {
  readonly offer: ActionOffer;
  readonly action: ActionRequest;
  /** Null while the preview is loading or the action is being applied. */
  readonly plan: Plan | null;
  readonly problem: string;
}

/** Updates the dialog; null closes it. */
type SetDialog = (dialog: Confirmation | null) => void;

/** Opens the dialog for an action on the service or node `id`. */
export function open(offer: ActionOffer, id: string, setDialog: SetDialog): void {
  const { kind, count } = offer;
  preview(
    { offer, action: { kind, id, ...(count === undefined ? {} : { count }) }, plan: null, problem: '' },
    setDialog,
  );
}

/** The sequence number of the latest preview request. Responses to earlier ones are dropped. */
let latest = 0;

function preview(dialog: Confirmation, setDialog: SetDialog): void {
  const mine = ++latest;
  setDialog(dialog);
  planAction(dialog.action).then(
    (plan) => {
      if (mine === latest) setDialog({ ...dialog, plan });
    },
    (error: Error) => {
      if (mine === latest) setDialog({ ...dialog, problem: error.message });
    },
  );
}

function apply(dialog: Confirmation, plan: Plan, setDialog: SetDialog): void {
  latest++;
  setDialog({ ...dialog, plan: null });
  applyAction(plan.action).then(
    () => setDialog(null),
    (error: Error) => setDialog({ ...dialog, plan: null, problem: error.message }),
  );
}

export function confirmationDialog(dialog: Confirmation, setDialog: SetDialog): JSX.Element {
  const { offer, action, plan, problem } = dialog;
  const close = (): void => {
    latest++;
    setDialog(null);
  };
  const setCount = ({ currentTarget }: TargetedEvent<HTMLInputElement>): void =>
    preview(
      { ...dialog, action: { ...action, count: currentTarget.valueAsNumber || 0 }, plan: null, problem: '' },
      setDialog,
    );
  return h(
    'dialog',
    {
      'aria-labelledby': 'question',
      onClose: close,
      ref: (element: HTMLDialogElement | null) => {
        if (element?.open === false) element.showModal();
      },
    },
    h('h2', { id: 'question' }, plan?.title ?? offer.label),
    offer.count === undefined
      ? null
      : h(
          'label',
          null,
          'Tasks',
          h('input', { type: 'number', min: 0, value: action.count ?? 0, onInput: setCount }),
        ),
    problem !== ''
      ? h('p', { role: 'alert' }, problem)
      : plan === null
        ? h('p', null, 'One moment…')
        : h(
            'ul',
            { 'aria-live': 'polite' },
            plan.effects.map((effect) => h('li', null, effect)),
          ),
    h(
      'p',
      { class: 'actions' },
      h('button', { onClick: close }, 'Cancel'),
      h(
        'button',
        {
          class: 'chief',
          disabled: plan === null,
          onClick: () => plan !== null && apply(dialog, plan, setDialog),
        },
        plan?.confirm ?? offer.label,
      ),
    ),
  );
}
