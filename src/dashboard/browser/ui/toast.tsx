/** Short confirmations that disappear by themselves. Errors stay where they happened instead. */
import type { JSX } from 'preact';
import { Store, useStore } from '../api/store.ts';

const SHOWN_MS = 4_000;
const WARNING_SHOWN_MS = 20_000;

const toasts = new Store<readonly { readonly text: string }[]>([]);

export function toast(text: string, warnings: readonly string[] = []): void {
  show(text, SHOWN_MS);
  for (const warning of warnings) show(`Warning: ${warning}`, WARNING_SHOWN_MS);
}

function show(text: string, shownMs: number): void {
  const added = { text };
  toasts.set([...toasts.value, added]);
  setTimeout(() => toasts.set(toasts.value.filter((other) => other !== added)), shownMs);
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
