/** Connects a {@link LogReader} to the API and to a component. */
import { useEffect, useMemo } from 'preact/hooks';
import { SwarmdError } from '../../../../base/errors.ts';
import { LOGS_METHOD } from '../../../../http/wire.ts';
import type { ServiceLogBatch, ServiceLogsParams } from '../../../../model/api.ts';
import { openStream } from '../../api/client.ts';
import { live } from '../../api/query.ts';
import { session } from '../../api/session.ts';
import { Store, useStore } from '../../api/store.ts';
import { type LogQuery, LogReader, type LogState } from './log-reader.ts';

/** However fast lines arrive, the view is drawn at most this often. */
const DRAW_MS = 120;
/** A search reads whole logs, so it waits for a pause in typing, or in the time machine's slider. */
const FILTER_DELAY_MS = 300;

const STARTING: LogState = {
  lines: [],
  dropped: 0,
  added: 0,
  phase: 'reading',
  error: null,
  notices: [],
  completeFromMs: null,
};

/** Logs have no heartbeat. The app's watch has one, so they start over when that does. */
async function* open(params: ServiceLogsParams, signal: AbortSignal): AsyncGenerator<ServiceLogBatch> {
  const stale = new AbortController();
  const { epoch } = live.value;
  const unsubscribe = live.subscribe(() => {
    if (live.value.epoch !== epoch) stale.abort();
  });
  try {
    yield* openStream<ServiceLogBatch>(LOGS_METHOD, params, AbortSignal.any([signal, stale.signal]));
    if (stale.signal.aborted || params.follow)
      throw new SwarmdError('UNAVAILABLE', 'the connection was lost');
  } finally {
    unsubscribe();
  }
}

/** Reads the logs of a query, again whenever it is another object. */
export function useLogs(query: LogQuery): LogState {
  const store = useMemo(() => new Store(STARTING), [query]);
  const isActive = useStore(session).status === 'active';
  useEffect(() => {
    if (!isActive) return undefined;
    const stop = new AbortController();
    let isDue = false;
    const draw = (): void => {
      isDue = false;
      if (!stop.signal.aborted) store.set(reader.snapshot());
    };
    const reader = new LogReader(query, {
      open,
      sleep: (ms) => new Promise((resolve) => setTimeout(resolve, ms)),
      onChange: () => {
        if (!isDue) setTimeout(draw, DRAW_MS);
        isDue = true;
      },
    });
    setTimeout(() => void reader.run(stop.signal), query.tail === null ? FILTER_DELAY_MS : 0);
    return () => stop.abort();
  }, [store, isActive]);
  return useStore(store);
}
