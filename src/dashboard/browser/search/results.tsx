/** The list of the search's combobox. The focus stays in the field, whose keys move the selection. */
import type { JSX } from 'preact';
import { useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { counted } from '../../../base/counted.ts';
import { href } from '../app/location.ts';
import { Empty } from '../ui/states.tsx';
import { Status } from '../ui/status.tsx';
import { useEndedTask, useEntries } from './entries.ts';
import { type Entry, search } from './ranking.ts';

const SHOWN_MAX = 30;

interface ResultsProps {
  readonly text: string;
  readonly input: HTMLInputElement | null;
  readonly onChosen: () => void;
}

const keyOf = ({ kind, id, name }: Entry): string => `${kind} ${id ?? name}`;

export function Results({ text, input, onChosen }: ResultsProps): JSX.Element {
  const { entries, isLoading, isPartial } = useEntries();
  const found = useMemo(() => search(entries, text, SHOWN_MAX), [entries, text]);
  const ended = useEndedTask(found.total === 0 && !isLoading ? text : null);
  const [best, total] = [[...found.best, ...ended], found.total + ended.length];
  // The selection stays on its entry while lists arrive, and returns to the top with a new text.
  const [picked, setPicked] = useState({ text, key: '' });
  const index =
    picked.text === text
      ? Math.max(
          0,
          best.findIndex((entry) => keyOf(entry) === picked.key),
        )
      : 0;
  const pick = (entry: Entry | undefined): void => entry && setPicked({ text, key: keyOf(entry) });
  const choose = (entry: Entry | undefined): void => {
    if (entry === undefined) return;
    onChosen();
    location.hash = href(entry.path, entry.parameters);
  };
  useLayoutEffect(() => {
    const onKey = (event: KeyboardEvent): void => {
      if (event.isComposing || !['ArrowDown', 'ArrowUp', 'Enter'].includes(event.key)) return;
      event.preventDefault();
      if (event.key === 'Enter') choose(best[index]);
      else pick(best.at((index + (event.key === 'ArrowDown' ? 1 : -1)) % best.length));
    };
    input?.addEventListener('keydown', onKey);
    return () => input?.removeEventListener('keydown', onKey);
  });
  useLayoutEffect(() => {
    const option = document.getElementById(`search-result-${index}`);
    input?.setAttribute('aria-activedescendant', option?.id ?? '');
    option?.scrollIntoView({ block: 'nearest' });
  }, [index, text, best.length]);
  const count = total > best.length ? `${best.length} of ${total} results` : counted(total, 'result');
  return (
    <>
      <div
        id="search-results"
        class="search-results"
        role="listbox"
        aria-label="Results"
        aria-busy={isLoading}
        hidden={total === 0}
      >
        {best.map((entry, at) => (
          <div
            id={`search-result-${at}`}
            role="option"
            aria-selected={at === index}
            onPointerMove={() => at !== index && pick(entry)}
            onClick={() => choose(entry)}
          >
            <span class="search-kind">{entry.kind}</span>
            <span class="name">{entry.name}</span>
            <span class="soft search-detail">{entry.detail}</span>
            {(entry.severity === 'broken' || entry.severity === 'troubled') && (
              <Status severity={entry.severity}>
                <span class="visually-hidden">{entry.severity}</span>
              </Status>
            )}
          </div>
        ))}
      </div>
      {total === 0 && <Empty title={isLoading ? 'Searching…' : 'Nothing matches'} />}
      <div class="search-foot row soft small">
        <span class="spacer" role="status">
          {count}
          {isPartial && '; some lists could not be read'}
        </span>
        <span aria-hidden="true">
          <kbd>↑</kbd> <kbd>↓</kbd> select <kbd>Enter</kbd> open
        </span>
      </div>
    </>
  );
}
