/** Short confirmations that disappear by themselves. Errors stay where they happened instead. */
import type { JSX } from 'preact';
import { Store, useStore } from '../api/store.ts';

const SHOWN_MS = 4_000;

const toasts = new Store<readonly { readonly text: string }[]>([]);

export function toast(text: string): void {
  const added = { text };
  toasts.set([...toasts.value, added]);
  setTimeout(() => toasts.set(toasts.value.filter((other) => other !== added)), SHOWN_MS);
}

export function Toasts(): JSX.Element {
  return (
    <div class="toasts" role="status">
      {useStore(toasts).map(({ text }) => (
        <p>{text}</p>
      ))}
    </div>
  );
}
