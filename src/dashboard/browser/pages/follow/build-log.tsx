/** The log of one commit. It grows while the commit is in progress. */
import type { JSX } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type Attempt, isOpen } from '../../../../model/follow/attempt.ts';
import { call } from '../../api/client.ts';
import { useRead } from '../../api/query.ts';
import { Loaded } from '../../ui/states.tsx';
import { withProgress } from './log-text.ts';

const POLL_MS = 500;
/** A reader who is this near to the end stays at the end. */
const END_PIXELS = 24;

/** Give it the attempt's number as its key. */
export function BuildLog({
  stack,
  attempt,
}: {
  readonly stack: string;
  readonly attempt: Attempt;
}): JSX.Element {
  const { number, state, endedAt } = attempt;
  const [tick, setTick] = useState(0);
  useEffect(() => {
    const timer = isOpen(attempt) ? setInterval(() => setTick((count) => count + 1), POLL_MS) : undefined;
    return () => clearInterval(timer);
  }, [state]);
  const seen = useRef({ text: '', offset: 0 });
  const read = async (signal: AbortSignal): Promise<string> => {
    const { text, offset } = seen.current;
    const progress = await call('source.attempt', { stack, number, offset }, { signal });
    seen.current = { text: withProgress(text, progress), offset: progress.offset };
    return seen.current.text;
  };
  const query = useRead('log', read, [tick, state, endedAt]);
  const [element, isAtEnd] = [useRef<HTMLPreElement>(null), useRef(true)];
  useLayoutEffect(() => {
    if (isAtEnd.current) element.current?.scrollTo(0, element.current.scrollHeight);
  }, [query.data]);
  const onScroll = ({ currentTarget: log }: { readonly currentTarget: HTMLElement }): void => {
    isAtEnd.current = log.scrollHeight - log.scrollTop - log.clientHeight < END_PIXELS;
  };
  return (
    <Loaded query={query}>
      {(text) => (
        <pre
          ref={element}
          class="follow-log lines"
          role="log"
          aria-live="off"
          aria-label="Build log"
          tabIndex={0}
          onScroll={onScroll}
        >
          {text || 'No output'}
        </pre>
      )}
    </Loaded>
  );
}
