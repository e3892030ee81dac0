/** The address of the current view, in the URL's fragment: `#/service/ID?tab=logs&at=1700000000000`. */
import { useEffect, useState } from 'preact/hooks';
import type { AtTime } from '../../../model/history/at-time.ts';
import { Store, useStore } from '../api/store.ts';

export interface Place {
  /** Decoded. */
  readonly segments: readonly string[];
  readonly query: URLSearchParams;
}

type Parameters = Readonly<Record<string, string | number | null>>;

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

function currentPlace(): Place {
  const [, path = '', query = ''] = /^#\/([^?]*)\??(.*)$/.exec(location.hash) ?? [];
  return { segments: path.split('/').filter(Boolean).map(decoded), query: new URLSearchParams(query) };
}

export const place: Store<Place> = new Store(currentPlace());
addEventListener('hashchange', () => place.set(currentPlace()));

/** The link to a view: `href(['service', id], { tab: 'logs' })`. It keeps the time machine's moment. */
export function href(segments: readonly string[], parameters: Parameters = {}): string {
  const given = Object.entries({ at: place.value.query.get('at'), ...parameters });
  const set = given.flatMap(([name, value]) => (value === null || value === '' ? [] : [[name, `${value}`]]));
  const query = new URLSearchParams(set).toString();
  return `#/${segments.map(encodeURIComponent).join('/')}${query === '' ? '' : `?${query}`}`;
}

/** The link to the current view with some parameters changed; null removes one. */
export function hrefWith(parameters: Parameters): string {
  return href(place.value.segments, { ...Object.fromEntries(place.value.query), ...parameters });
}

/** Changes parameters of the current view without adding to the browser's history. */
export function setParameters(parameters: Parameters): void {
  history.replaceState(null, '', hrefWith(parameters));
  place.set(currentPlace());
}

/** A parameter of the address as state. The default value is left out of the address. */
export function useParameter(name: string, fallback = ''): readonly [string, (value: string) => void] {
  const value = useStore(place).query.get(name) ?? fallback;
  return [value, (next) => setParameters({ [name]: next === fallback ? null : next })];
}

/** The time machine's moment, to spread into the parameters of a read. Empty for the present. */
export function useAt(): AtTime {
  const at = Number(useStore(place).query.get('at'));
  return Number.isSafeInteger(at) && at > 0 && at < 8.64e15 ? { at } : {};
}

/** The time from which ages count: the time machine's moment, or the clock, which renders again every `stepMs`. */
export function useNow(stepMs = 5_000): number {
  const { at } = useAt();
  const [, setTick] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => setTick((tick) => tick + 1), stepMs);
    return () => clearInterval(timer);
  }, [stepMs]);
  return at ?? Date.now();
}
