/** The search box of the top bar, and the keys that open the search. The search itself is loaded then. */
import { Search } from 'lucide-preact';
import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { useRead } from '../api/query.ts';
import { Loaded } from '../ui/states.tsx';

/** Editors and terminals have their own uses for both keys. */
function opensSearch({ key, ctrlKey, metaKey, altKey, target, defaultPrevented }: KeyboardEvent): boolean {
  const isIn = (selector: string): boolean => target instanceof Element && target.closest(selector) !== null;
  if (
    defaultPrevented ||
    document.querySelector('dialog[open]') !== null ||
    isIn('textarea, [contenteditable]')
  )
    return false;
  if (ctrlKey !== metaKey && !altKey) return key === 'k';
  return key === '/' && !isIn('input, select');
}

export function SearchButton(): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  useEffect(() => {
    const onKey = (event: KeyboardEvent): void => {
      if (!opensSearch(event)) return;
      event.preventDefault();
      setOpen(true);
    };
    addEventListener('keydown', onKey);
    return () => removeEventListener('keydown', onKey);
  }, []);
  return (
    <>
      <button
        type="button"
        class="search-button"
        aria-label="Search"
        aria-keyshortcuts="/ Control+K Meta+K"
        onClick={() => setOpen(true)}
      >
        <Search aria-hidden="true" />
        <span>Search</span>
        <kbd aria-hidden="true">/</kbd>
      </button>
      {isOpen && <SearchDialog onClose={() => setOpen(false)} />}
    </>
  );
}

/** The field is here, so that it takes the keys that are typed while the rest loads. */
function SearchDialog({ onClose }: { readonly onClose: () => void }): JSX.Element {
  const [dialog, input] = [useRef<HTMLDialogElement>(null), useRef<HTMLInputElement>(null)];
  const [text, setText] = useState('');
  const module = useRead('search', () => import('./results.tsx'));
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const close = (): void => dialog.current?.close();
  return (
    <dialog
      ref={dialog}
      class="dialog search"
      aria-label="Search"
      onClose={onClose}
      onClick={({ target }) => target === dialog.current && close()}
    >
      <div class="search-field">
        <Search aria-hidden="true" />
        <input
          ref={input}
          type="text"
          role="combobox"
          aria-label="Search"
          aria-autocomplete="list"
          aria-expanded="true"
          aria-controls="search-results"
          placeholder="Search by name, id, image or host"
          autocomplete="off"
          autocapitalize="off"
          spellcheck={false}
          value={text}
          onInput={({ currentTarget }) => setText(currentTarget.value)}
        />
        <button type="button" class="button small" onClick={close}>
          Esc
        </button>
      </div>
      <Loaded query={module}>
        {({ Results }) => <Results text={text} input={input.current} onChosen={close} />}
      </Loaded>
    </dialog>
  );
}
