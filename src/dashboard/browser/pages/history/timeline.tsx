/** What happened to a service or node, as chains of causes. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { useAt, useNow, useParameter } from '../../app/location.ts';
import { Choice } from '../../ui/form.tsx';
import { Card } from '../../ui/layout.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import type { Subject } from './feeds.ts';
import { Gaps, Lines } from './lines.tsx';
import { SPAN_OPTIONS, spanOf, steadyStart } from './moments.ts';
import { useTimeline } from './use-history.ts';

const PAGE_LINES = 30;

/** A card. */
export function Timeline({ kind, id }: Subject): JSX.Element {
  const { at } = useAt();
  const [spanText, setSpan] = useParameter('timeline', 'day');
  const span = spanOf(spanText, 'day');
  const [count, setCount] = useState(PAGE_LINES);
  const range = { sinceMs: steadyStart(useNow(60_000), span), ...(at !== undefined && { untilMs: at }) };
  const query = useTimeline({ kind, id }, range);
  const choice = (
    <Choice label="Period of the timeline" options={SPAN_OPTIONS} value={span} onChange={setSpan} />
  );
  return (
    <Card title="Timeline" actions={choice} flush>
      <Loaded query={query}>
        {({ lines, gaps, truncated }) => (
          <>
            <Gaps gaps={gaps} />
            {lines.length === 0 ? (
              <Empty title={`Nothing is recorded in this ${span}`} />
            ) : (
              <Lines lines={lines.slice(-count)} />
            )}
            {lines.length > count && (
              <div class="timeline-foot">
                <button type="button" class="button" onClick={() => setCount(2 * count)}>
                  Show older lines
                </button>
              </div>
            )}
            {lines.length <= count && truncated && (
              <p class="timeline-foot soft">For older lines, go to the moment of the last one.</p>
            )}
          </>
        )}
      </Loaded>
    </Card>
  );
}
