/** The time machine's button, and the place of its bar. The bar's code is loaded when it is first opened. */
import { History } from 'lucide-preact';
import type { JSX } from 'preact';
import { useRead } from '../api/query.ts';
import { Store, useStore } from '../api/store.ts';
import { momentText } from '../ui/format.ts';
import { Failure, Notice } from '../ui/states.tsx';
import { hrefWith, setParameters, useAt } from './location.ts';

/** The bar is also open whenever the address has a moment. */
const opened = new Store(false);

function close(): void {
  opened.set(false);
  setParameters({ at: null });
}

/** The present is a position of the slider too, so the bar stays. */
function goTo(at: number | null): void {
  opened.set(true);
  setParameters({ at });
}

export function TimeMachineButton(): JSX.Element {
  const { at } = useAt();
  const isOpen = useStore(opened) || at !== undefined;
  return (
    <button
      type="button"
      class="icon-button tm-button"
      aria-label="Time machine"
      title="Time machine"
      aria-expanded={isOpen}
      onClick={() => (isOpen ? close() : opened.set(true))}
    >
      <History aria-hidden="true" />
    </button>
  );
}

export function TimeMachine(): JSX.Element | null {
  const { at } = useAt();
  const isOpen = useStore(opened) || at !== undefined;
  const { data, error } = useRead(isOpen ? 'bar' : null, () => import('../pages/history/bar.tsx'));
  if (!isOpen) return null;
  if (data !== undefined) return <data.Bar goTo={goTo} close={close} />;
  if (at === undefined) return error === null ? null : <Failure error={error} />;
  return (
    <Notice severity="troubled" title={`Showing the past: ${momentText(at)}`}>
      <a href={hrefWith({ at: null })}>Back to now</a>
    </Notice>
  );
}
